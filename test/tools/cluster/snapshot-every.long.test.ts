// time limit: 600 s
/**
 * A local cluster whose signers prune, through the built command line. The setting survives
 * restarts, and peers that join later or lost their stores start from snapshots.
 */
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { ClusterRecord } from '../../../src/lib/tools/cluster/cluster-folder.js'
import type { ClusterStatus } from '../../../src/lib/tools/cluster/status/collect-status.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'
import { fetchWithToken } from './fetch-with-token.js'

const EVERY = 5
const ACCOUNTS = ['alice', 'bob', 'carol']
const cluster = new LiveCluster()
const folder = join(cluster.home, 'clusters', 'default')

test.after(() => cluster.end())

function record(): ClusterRecord {
  return JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8'))
}

async function status(): Promise<ClusterStatus> {
  return (await cluster.document(['cluster', 'status'])) as unknown as ClusterStatus
}

/** The snapshot interval with which each signer is configured. */
function told(): number[] {
  return record().signers.map(
    ({ index }) => JSON.parse(readFileSync(join(folder, 'processes', `${index}.json`), 'utf8'))[0].snapshotEvery,
  )
}

async function pruned(): Promise<number[]> {
  return Promise.all(
    record().signers.map(
      async ({ url }) =>
        ((await (await fetchWithToken(cluster.home, `${url}/api/status`)).json()) as SignerStatusResponse).pruned,
    ),
  )
}

/** Sends transfers until each signer has pruned enough, which takes time as well as batches. */
async function transfersUntil(isEnough: (batches: number, signer: number) => boolean): Promise<void> {
  await until('all have pruned', async () => {
    await transfers()
    return (await pruned()).every(isEnough)
  })
}

function isLevel({ signers, peers }: ClusterStatus): boolean {
  const [first] = signers
  return peers.every(
    ({ state, orderDigest, machineDigest }) =>
      state === 'level' && orderDigest === first?.orderDigest && machineDigest === first?.machineDigest,
  )
}

function hasBegun(peer: number): boolean {
  return readFileSync(join(folder, 'logs', `peer-${peer}.log`), 'utf8').includes(
    'starting from a snapshot that enough signers have confirmed',
  )
}

/** Submits through all signers at once, so that each proposes a batch. */
async function transfers(): Promise<void> {
  const lines = [0, 1, 2, 3].map((i) => ({
    op: 'transfer',
    from: ACCOUNTS[i % 3],
    to: ACCOUNTS[(i + 1) % 3],
    amount: 1,
  }))
  await cluster.good(['tx', 'submit', '--batch', '-', '--again'], lines.map((line) => JSON.stringify(line)).join('\n'))
}

let opened = ''

test('signers of a new cluster prune', async () => {
  await cluster.document([
    'cluster',
    'up',
    '-n',
    '4',
    '--tolerance',
    '1/2',
    '--pack',
    '1',
    '--machine',
    'ledger',
    '--snapshot-every',
    String(EVERY),
  ])
  assert.equal(told(), [EVERY, EVERY, EVERY, EVERY])
  for (const account of ACCOUNTS) opened = (await cluster.tx(['open', account, '100'])).txId
  await transfersUntil((batches) => batches >= EVERY)
})

test('peers that join after the first batches were pruned reach the signers’ state and serve receipts', async () => {
  await cluster.document(['cluster', 'up', '--peers', '2'])
  assert.ok(hasBegun(0) && hasBegun(1))
  await until('both have it', async () => isLevel(await status()))
  // The peer has no proof for this receipt, so a verifying command would show a signer's reply.
  const shown = await cluster.tx(['show', opened, '--from', 'peer:1', '--no-verify'])
  assert.equal([shown.status, shown.receipt?.ok, shown.path], ['executed', true, null])
  await transfers()
  await until('both have what came after', async () => isLevel(await status()))
})

test('a peer whose store is deleted repeats state sync', async () => {
  await cluster.document(['cluster', 'kill', 'peer:0'])
  rmSync(join(folder, 'peers', '0'), { recursive: true })
  rmSync(join(folder, 'logs', 'peer-0.log'))
  await cluster.good(['cluster', 'restart', 'peer:0'])
  assert.ok(hasBegun(0))
  await until('both have it', async () => isLevel(await status()))
})

test('pruning survives a restart; the interval can be changed while the cluster is down, but not turned off', async () => {
  await cluster.refused(
    ['cluster', 'up', '--snapshot-every', '7'],
    2,
    'BAD_INPUT',
    /runs with --snapshot-every 5; stop it first/,
  )
  await cluster.good(['cluster', 'down'])
  await cluster.refused(
    ['cluster', 'up', '--snapshot-every', '0'],
    2,
    'BAD_INPUT',
    /have pruned, with --snapshot-every 5, so pruning cannot be turned off/,
  )
  await cluster.document(['cluster', 'up'])
  assert.equal(told(), [EVERY, EVERY, EVERY, EVERY])
  // Pruned batches stay pruned. No signer still keeps a snapshot for a peer, which would delay
  // pruning.
  const before = await pruned()
  await transfersUntil((batches, signer) => batches > (before[signer] ?? 0))
  await until('the peers have it', async () => isLevel(await status()))
  await cluster.good(['cluster', 'down'])
  await cluster.document(['cluster', 'up', '--snapshot-every', '7'])
  assert.equal([record().snapshotEvery, ...told()], [7, 7, 7, 7, 7])
  await until('the peers have it', async () => isLevel(await status()))
})

test.run()
