// time limit: 600 s
/** `cluster status`, the log and the metrics warn about real conditions in running clusters. */
import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ClusterStatus } from '../../src/lib/tools/cluster/status/collect-status.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'

const LIMIT_MS = 180_000
let cluster: LiveCluster
let opened = 0

const up = (...flags: string[]) =>
  cluster.good(['cluster', 'up', '-n', '5', '--tolerance', '1/2', '--machine', 'ledger', ...flags])
const submit = () => cluster.tx(['open', `account-${opened++}`, '1', '--to', '0'])

/** The warnings about one limit. The disk of the machine that runs the tests may be full. */
async function warningsAbout(limit: string): Promise<ClusterStatus['limitWarnings']> {
  const { limitWarnings } = (await cluster.document(['cluster', 'status'])) as unknown as ClusterStatus
  return limitWarnings.filter(({ name }) => name === limit)
}

/** Waits until `cluster status` warns about a limit, and returns its text. */
async function warned(limit: string): Promise<string> {
  await until(`a warning about ${limit}`, async () => (await warningsAbout(limit)).length > 0, LIMIT_MS, 2000)
  return (await cluster.good(['cluster', 'status'])).stdout
}

function ended(limit: string): Promise<unknown> {
  return until(`no warning about ${limit}`, async () => (await warningsAbout(limit)).length === 0, LIMIT_MS, 2000)
}

test.before.each(() => {
  cluster = new LiveCluster()
})
test.after.each(() => cluster.end())

test('a stopped signer that blocks pruning is named until it returns', async () => {
  await up('--snapshot-every', '2')
  await cluster.good(['cluster', 'kill', '4'])
  for (let i = 0; i < 4; i++) await submit()
  assert.match(
    await warned('pruning-blocked'),
    /warning from signer \d: signer “signer-4” has blocked pruning for .*since/,
  )
  const isLogged = async () => (await cluster.good(['cluster', 'logs', '0'])).stdout.includes('has blocked pruning')
  await until('the warning in the log', isLogged, LIMIT_MS, 2000)
  await cluster.good(['cluster', 'restart', '4'])
  await ended('pruning-blocked')
})

test('a stuck sink that blocks pruning is named until it accepts transactions', async () => {
  let status = 503
  const webhook = createServer((request, response) =>
    request.resume().on('end', () => response.writeHead(status).end()),
  )
  await new Promise<void>((resolve) => webhook.listen(0, '127.0.0.1', resolve))
  try {
    const sink = `webhook:http://127.0.0.1:${(webhook.address() as AddressInfo).port}/,name=audit`
    await up('--retention', '2s', '--peers', '1', '--sink', sink)
    await submit()
    assert.match(await warned('pruning-blocked'), /warning from peer 0: sink “audit” has blocked pruning/)
    assert.equal(await warningsAbout('garbage-collection-overdue'), [], 'an idle cluster needs no epoch')
    status = 200
    await ended('pruning-blocked')
  } finally {
    webhook.close().closeAllConnections()
  }
})

test('a garbage-collection epoch is overdue while too few signers run', async () => {
  await up('--retention', '20s')
  await submit()
  await cluster.good(['cluster', 'kill', '3', '4'])
  assert.match(await warned('garbage-collection-overdue'), /the next garbage-collection epoch is overdue by/)
  await cluster.good(['cluster', 'restart', '3', '4'])
  await ended('garbage-collection-overdue')
})

test('a disk that fills up is reported until space is freed', async () => {
  mkdirSync(cluster.home)
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=32m,mode=700', 'tmpfs', cluster.home]).status !== 0)
    return skipped(1, 'this user cannot mount a tmpfs')
  try {
    await up()
    await submit()
    assert.not.match((await cluster.good(['cluster', 'status'])).stdout, 'warning')
    writeFileSync(join(cluster.home, 'other'), Buffer.alloc(27 * 2 ** 20))
    assert.match(await warned('disk-space'), /the disk of the store has 27.* MiB in use \(8\d% of 32 MiB\)/)
    rmSync(join(cluster.home, 'other'))
    await ended('disk-space')
  } finally {
    await cluster.musig(['cluster', 'rm'])
    spawnSync('umount', ['--lazy', cluster.home])
  }
})

test.run()
