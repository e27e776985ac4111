// runs in CI
/**
 * When a start counts as complete: not before submitted transactions can commit, and without a long
 * wait if something blocks them permanently.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { RESTORING } from '../../../../src/lib/node/replica/checkpoints/restore-progress.js'
import { ClusterFolder, type ClusterRecord } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import { awaitReady } from '../../../../src/lib/tools/cluster/local/await-ready.js'

/** Starts a fake signer that reports these statuses in turn, and then repeats the last one. */
async function answersUntilReady(
  said: readonly { health: string; undecided: number; executed: number; connected?: number[] }[],
  { n = 1, stallMs = 60_000, loadingPolls = 0, percents = [] as (number | undefined)[], requests = { count: 0 } } = {},
): Promise<number> {
  const home = mkdtempSync(join(tmpdir(), 'musig-ready-'))
  const folder = new ClusterFolder(home, 'default')
  mkdirSync(folder.path, { recursive: true })
  writeFileSync(folder.resolve('0.log'), '')
  writeFileSync(folder.resolve('token'), 'f'.repeat(64))
  copyFileSync(
    new URL('../../../fixtures/version-1-history/manifest.json', import.meta.url),
    folder.resolve('manifest.json'),
  )
  const publicKey = new Uint8Array(48)
  let answers = 0
  const server = createServer((_, response) => {
    requests.count++
    if (percents.length < loadingPolls) {
      writeFileSync(folder.resolve('0.log'), JSON.stringify({ genesisPercent: percents.length, msg: RESTORING }))
      return void response.end('{}')
    }
    const status = said[Math.min(answers++, said.length - 1)]
    response.end(JSON.stringify({ publicKey: toHex(publicKey), connected: [], epoch: 0, ...status }))
  }).listen(0, '127.0.0.1')
  await new Promise((resolve) => server.once('listening', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const signer = { index: 0, url, publicKey, log: '0.log', joinedIn: null, evictedIn: null }
  const record = {
    signers: Array.from({ length: n }, (_, index) => ({ ...signer, index })),
    peers: [],
    tokenFile: 'token',
    manifest: 'manifest.json',
    epochs: [],
    n,
    pack: n,
    apart: [],
    liars: [],
  } as unknown as ClusterRecord
  const name = n === 1 ? '0' : `0-${n - 1}`
  const child = spawn(process.execPath, [
    '-e',
    'console.log("started"); setInterval(() => {}, 1000)',
    '--',
    '--pack',
    join(folder.processesFolder, `${name}.json`),
  ])
  try {
    // The signer counts as running only once its command line is visible to other processes.
    await once(child.stdout, 'data')
    const started = [{ pid: process.pid, name, ended: false, logBegin: 0 }]
    assert.is(
      await awaitReady(folder, record, {
        started,
        quorum: n,
        stallMs,
        signal: new AbortController().signal,
        onProgress: (_, percent) => percents.push(percent),
      }),
      0,
    )
    return answers
  } finally {
    child.kill()
    server.close()
    server.closeAllConnections()
    rmSync(home, { recursive: true })
  }
}

const ready = { health: 'ready', undecided: 0, executed: 7 }

test('a signer is not ready while it verifies its log or has earlier batches in flight', async () => {
  assert.is(
    await answersUntilReady([
      { ...ready, health: 'compares' },
      { ...ready, undecided: 3 },
      { ...ready, undecided: 3 },
      ready,
    ]),
    4,
  )
})

test('a signer is ready once a batch is decided, however many others are in flight by then', async () => {
  assert.is(
    await answersUntilReady([
      { ...ready, undecided: 3 },
      { ...ready, undecided: 9 },
      { ...ready, undecided: 5, executed: 8 },
    ]),
    3,
  )
})

test('the start does not wait for a signer that is non-voting for other reasons', async () => {
  assert.is(await answersUntilReady([{ ...ready, health: 'follows', undecided: 3 }]), 1)
})

test('a new signer without a quorum of links is awaited for as long as it executes the history', async () => {
  const joining = Array.from({ length: 40 }, (_, executed) => ({ health: 'joining', undecided: 0, executed }))
  const options = { n: 2, stallMs: 200 }
  assert.is(await answersUntilReady([...joining, { ...ready, connected: [1] }], options), 42)
  assert.match(await answersUntilReady(joining.slice(0, 4), options).then(String, String), /has made no progress/)
})

test('after a garbage-collection epoch, the links are awaited as in the first epoch', async () => {
  const renewed = { ...ready, epoch: 1, n: 2 }
  assert.is(await answersUntilReady([renewed, renewed, { ...renewed, connected: [1] }], { n: 2 }), 4)
})

test('a signer is awaited for as long as it loads the genesis state, and its progress is reported', async () => {
  const percents: (number | undefined)[] = []
  await answersUntilReady([ready], { stallMs: 500, loadingPolls: 20, percents })
  assert.equal(percents, [...Array(20).keys(), undefined])
})

test('a wide cluster is asked only a few times while it starts, and then once for each signer', async () => {
  const [n, requests] = [100, { count: 0 }]
  const connected = Array.from({ length: n - 1 }, (_, i) => i + 1)
  assert.is(await answersUntilReady([{ ...ready, connected }], { n, loadingPolls: 2, requests }), n)
  assert.ok(requests.count <= n + 2 * 8, `${requests.count} requests`)
})

test.run()
