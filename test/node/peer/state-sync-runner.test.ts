// time limit: 240 s
// runs in CI
/**
 * State sync on real sockets and disks, for a peer and for a signer that lost its store, when every
 * signer has pruned the batches that they would otherwise need. Also covers following new batches
 * and restarting afterwards.
 */
import { rmSync } from 'node:fs'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import type { NodeSupervisor } from '../../../src/lib/node/process/node-supervisor.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { isLongRun, longTestOf } from '../../long-run.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { peerStatus, type StartedPeer, startLives, startPeer, startSigner } from '../signers-fixture.js'

/** The long tests need a quorum without one signer. */
const N = isLongRun ? 5 : 3
const EVERY = 10
const test = suite('state sync of peers')
const longTest = longTestOf(test)

let files: ClusterFiles
let client: Client
let first = ''
let made = 0
const signers: RunningSigner[] = []
const peers: StartedPeer[] = []
/** The signer that has lost its store, across all its incarnations. */
const LOST = N - 1
let lives: NodeSupervisor | undefined

async function put(to: number): Promise<string> {
  const transaction = putDocument(files.manifest, `d${made++ % 7}`, { made })
  assert.is((await client.submit(transaction, { to, timeoutMs: 60_000 })).receipt?.ok, true)
  return transactionId(files.manifest.clusterId, transaction)
}

/**
 * Waits until a peer has executed all transactions, and checks that its state equals the state of
 * signer 0.
 */
async function level(peer: StartedPeer): Promise<void> {
  // The node does not respond between its two incarnations.
  const status = () => peerStatus(peer).catch(() => undefined)
  await until(
    'the peer is level',
    async () => {
      // Each lost store ends an epoch, which takes one more transaction.
      const { transactions, epoch } = await client.status({ from: 0 })
      return transactions === made + epoch && (await status())?.transactions === transactions
    },
    60_000,
  )
  const [own, signer] = [await peerStatus(peer), await client.status({ from: 0 })]
  for (const field of ['orderDigest', 'machineDigest', 'executed', 'transactions'] as const)
    assert.is(own[field], signer[field], field)
}

async function start(name: string, options: Parameters<typeof startPeer>[2]): Promise<StartedPeer> {
  const peer = await startPeer(files, name, options)
  peers.push(peer)
  return peer
}

test.before(async () => {
  files = await clusterFiles(N, 'peer-snapshot')
  files.configs = files.configs.map((config) => ({ ...config, snapshotEvery: EVERY }))
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  for (let i = 0; i < N; i++) signers.push(await startSigner(files, i))
  await until('all are connected', async () => (await client.status({ from: 0 })).connected.length === N - 1)
  first = await put(0)
  const havePruned = async () =>
    (await Promise.all(signers.map(({ index }) => client.status({ from: index })))).every(
      ({ pruned }) => pruned >= EVERY,
    )
  for (let i = 0; i < 500 && !(await havePruned()); i++) await put(i % N)
  assert.ok(await havePruned())
})

test.after(async () => {
  client?.close()
  for (const each of [...peers, ...signers]) await each.stop()
  await lives?.end()
  files?.remove()
})

test('a peer cannot sync from an empty store, but can sync from a snapshot and then follow', async () => {
  const left = await start('left', { fromSnapshot: false })
  await until('it says so', async () => (await peerStatus(left)).health === 'left behind')
  const peer = await start('peer', { fromSnapshot: true })
  await level(peer)
  await put(1)
  await level(peer)
  const status = await peerStatus(peer)
  assert.equal([status.health, status.beginning, status.suspicion], ['level', null, []])
})

test('the peer serves reads for the contents of the snapshot', async () => {
  const [, peer] = peers
  const reader = new Client({ addresses: [peer?.url ?? ''], token: TOKEN, verify: false })
  const { latencyMs: _, ...shown } = await reader.show(first)
  const { receipt, position, index, batchId } = await client.show(first, { from: 0 })
  assert.equal(shown, { ...shown, receipt, position, index, batchId, path: null, status: 'executed' })
  assert.equal(await reader.query('doc:d0'), await client.query('doc:d0', { from: 0 }))
  reader.close()
})

test('after a restart the peer continues from its store, with or without the flag', async () => {
  await peers[1]?.stop()
  for (const fromSnapshot of [true, false]) {
    await put(2)
    const peer = await startPeer(files, 'peer', { fromSnapshot })
    await level(peer)
    await put(3 % N)
    await level(peer)
    await peer.stop()
  }
})

longTest(
  'a signer that lost its store also uses state sync: it follows, and signs again once the loss is accepted',
  async () => {
    const said = async () => client.status({ from: LOST }).catch(() => undefined)
    await signers.pop()?.stop()
    rmSync(files.configs[LOST]?.store ?? '', { recursive: true })
    const follower = await startLives(files, LOST)
    const isLevel = async () => (await said())?.orderDigest === (await client.status({ from: 0 })).orderDigest
    await until('it has what the others have', isLevel, 60_000)
    assert.is((await said())?.health, 'follows')
    await follower.end()

    lives = await startLives(files, LOST, true)
    await until('it signs again', async () => (await said())?.health === 'ready', 60_000)
    for (let i = 0; i < 5; i++) await put(LOST)
    await until('it has what the others have', isLevel, 60_000)
    const pruned = (await said())?.pruned ?? 0
    for (let i = 0; i < 500 && ((await said())?.pruned ?? 0) <= pruned; i++) await put(i % N)
    assert.ok(((await said())?.pruned ?? 0) > pruned, 'and prunes')
    await lives.end()
    lives = await startLives(files, LOST)
    await until('it is who it was', async () => (await said())?.health === 'ready' && isLevel(), 60_000)
    await put(LOST)
  },
)

longTest('a signer that also lost its rollback-protection file returns as soon as the loss is accepted', async () => {
  await lives?.end()
  const { key = '', store = '' } = files.configs[LOST] ?? {}
  rmSync(store, { recursive: true })
  rmSync(`${key}.${files.manifest.clusterId.slice(0, 8)}.history`)
  lives = await startLives(files, LOST, true)
  const health = async () => (await client.status({ from: LOST })).health
  await until('it signs again', async () => (await health()) === 'ready')
  await put(LOST)
})

longTest('state sync also works with confirm', async () => {
  const peer = await start('confirming', { fromSnapshot: true, confirm: 4 })
  await level(peer)
  await put(3)
  await level(peer)
})

test.run()
