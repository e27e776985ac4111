// time limit: 1500 s
/**
 * Running signers, peers and sinks under retention: pruning without a signer that is down, the
 * return of that signer, and the stores that must not return without an acknowledgement.
 */
import { cpSync, mkdirSync, rmdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../until.js'
import { WebhookServer } from './replica/sinks/webhook-server.js'
import { recordsOf } from './replica/sinks/whole.js'
import { RetentionCluster } from './retention-fixture.js'
import { peerStatus, startPeer } from './signers-fixture.js'

const RETENTION_SECONDS = 10
const LIMIT_MS = 120_000
const ARCHIVE = 0
const ABSENT = 4

for (const deltaMs of [0, 100]) {
  const test = suite(`retention with Δ ${deltaMs}`)
  let cluster: RetentionCluster
  const pathOf = (name: string) => join(cluster.files.folder, name)
  const storeOf = (index: number) => cluster.files.configs[index]?.store ?? ''

  /** Waits until every running pruning signer has pruned batches that are not executed yet. */
  async function awaitPruning(signers = [0, 1, 2]): Promise<void> {
    const { executed } = await cluster.status(0)
    for (const index of signers) await cluster.until(index, 'prunes', ({ pruned }) => pruned > executed + 1)
  }

  /** Waits until the absent signer votes in the current epoch and has a transaction executed. */
  async function awaitReturn(): Promise<void> {
    const { epoch } = await cluster.status(0)
    await cluster.until(ABSENT, 'returns', (status) => status.health === 'ready' && status.epoch >= epoch)
    assert.is((await cluster.status(ABSENT)).lost, null)
    assert.is((await cluster.submit(ABSENT)).receipt?.ok, true)
  }

  async function assertAgreement(): Promise<void> {
    await cluster.stopLoad()
    await until('all signers agree', async () => {
      const all = await Promise.all([0, 1, 2, 3, 4].map((index) => cluster.status(index)))
      assert.equal(
        all.flatMap(({ evidence }) => evidence),
        [],
      )
      return new Set(all.map(({ orderDigest, machineDigest }) => orderDigest + machineDigest)).size === 1
    })
    cluster.startLoad()
  }

  test.before(async () => {
    cluster = await RetentionCluster.create(5, RETENTION_SECONDS, deltaMs)
    for (const index of [0, 1, 2, 3, 4]) await cluster.start(index)
    cluster.startLoad()
    await cluster.until(ABSENT, 'executes', ({ epoch }) => epoch > 0)
  })
  test.after(() => cluster.end())

  test('a subscription resumes from before a garbage collection, within the retention period', async () => {
    await awaitPruning()
    const seen: { txId: string; cursor?: string | undefined; atMs: number }[] = []
    const unsubscribe = await cluster.client.subscribe((one) => seen.push({ ...one, atMs: Date.now() }), { from: 1 })
    await awaitPruning([1])
    unsubscribe()
    const first = seen.findIndex(({ atMs }) => atMs > Date.now() - 500 * RETENTION_SECONDS)
    const again: string[] = []
    const stop = await cluster.client.subscribe(({ txId }) => again.push(txId), { from: 1, after: seen[first]?.cursor })
    const expected = seen.slice(first + 1).map(({ txId }) => txId)
    await until('the subscription catches up', () => again.length >= expected.length)
    stop()
    assert.equal(again.slice(0, expected.length), expected)
    assert.is((await cluster.client.show(seen[first]?.txId ?? '', { from: 1 })).receipt?.ok, true)
  })

  test('the others prune without a signer that is down, and it returns by itself and votes', async () => {
    await cluster.stop(ABSENT)
    await awaitPruning([0, 1, 2, 3])
    await cluster.start(ABSENT)
    await awaitReturn()
    assert.not.match(cluster.log.join(), /left behind: /)
    // The others now need its vote, also after it has restarted from the snapshot.
    await cluster.stop(ABSENT)
    await cluster.start(ABSENT)
    await awaitReturn()
    await cluster.stop(3)
    assert.is((await cluster.submit(0)).receipt?.ok, true)
    await cluster.start(3)
    await awaitPruning([ABSENT])
    await assertAgreement()
  })

  for (const damage of ['rolled back', 'emptied with its rollback-protection file'])
    test(`a store that was ${damage} returns only once the loss is acknowledged`, async () => {
      await cluster.stop(ABSENT)
      cpSync(storeOf(ABSENT), pathOf('copy'), { recursive: true })
      await cluster.start(ABSENT)
      await awaitReturn()
      await cluster.stop(ABSENT)
      rmSync(storeOf(ABSENT), { recursive: true })
      const { key = '' } = cluster.files.configs[ABSENT] ?? {}
      if (damage === 'rolled back') cpSync(pathOf('copy'), storeOf(ABSENT), { recursive: true })
      else rmSync(`${key}.${cluster.files.manifest.clusterId.slice(0, 8)}.history`)
      rmSync(pathOf('copy'), { recursive: true })
      await awaitPruning([0, 1, 2, 3])
      await cluster.start(ABSENT)
      const expected = damage === 'rolled back' ? 'left behind' : 'follows'
      await cluster.until(ABSENT, expected, ({ health, pruned }) => health === expected && pruned > 0)
      await awaitPruning([0])
      assert.is.not((await cluster.status(ABSENT)).lost, null)
      await cluster.stop(ABSENT)
      await cluster.start(ABSENT, { acceptLostHistory: true })
      await awaitReturn()
      await assertAgreement()
    })

  test.run()
}

const test = suite('retention with archives, sinks and peers')
let cluster: RetentionCluster
const pathOf = (name: string) => join(cluster.files.folder, name)
const indexesIn = (name: string) => recordsOf(pathOf(name)).map(({ index }) => index)

async function awaitPruning(...signers: number[]): Promise<void> {
  const { executed } = await cluster.status(0)
  for (const index of signers) await cluster.until(index, 'prunes', ({ pruned }) => pruned > executed + 1)
}

test.after.each(() => cluster.end())

test('sinks continue across garbage collections and restarts, and an archive keeps everything', async () => {
  cluster = await RetentionCluster.create(3, RETENTION_SECONDS)
  const receiver = await new WebhookServer().up()
  const sinks = [`jsonl:${pathOf('1.jsonl')}`, `webhook:${receiver.url}`]
  try {
    mkdirSync(pathOf('2.jsonl'))
    await cluster.start(1, { sinks })
    await cluster.start(2, { sinks: [`jsonl:${pathOf('2.jsonl')}`] })
    await cluster.start(ARCHIVE, { archive: true })
    cluster.startLoad()
    const { txId } = await cluster.submit(0)
    for (let round = 0; round < 2; round++) {
      await awaitPruning(1)
      await cluster.stop(1)
      await cluster.start(1, { sinks })
    }
    assert.is((await cluster.status(2)).pruned, 0, 'a sink that cannot be written holds pruning back')
    rmdirSync(pathOf('2.jsonl'))
    await cluster.stop(2)
    await cluster.start(2, { sinks: [`jsonl:${pathOf('2.jsonl')}`] })
    await awaitPruning(2)
    // Signer 1 takes over the file that signer 2 has filled.
    await cluster.stop(2)
    await cluster.stop(1)
    await cluster.start(2)
    await cluster.start(1, { sinks: [...sinks, `jsonl:${pathOf('2.jsonl')}`] })
    await awaitPruning(1)
    await cluster.stopLoad()
    await cluster.until(1, 'fills its sinks', (status) => status.sinks.every(({ behind }) => behind === 0))
    const { transactions, pruned } = await cluster.status(ARCHIVE)
    const all = Array.from({ length: transactions }, (_, index) => index)
    await until('the sinks are complete', () => indexesIn('1.jsonl').length >= transactions)
    for (const name of ['1.jsonl', '2.jsonl']) {
      assert.equal(indexesIn(name).slice(0, transactions), all)
      assert.is(new Set(recordsOf(pathOf(name)).map((record) => record.txId)).size, indexesIn(name).length)
    }
    assert.is(pruned, 0)
    const { batchId } = await cluster.client.show(txId, { from: ARCHIVE })
    await cluster.client.certificate(batchId ?? '', { from: ARCHIVE })
  } finally {
    await receiver.down()
  }
})

test('a signer that returns from a snapshot reports the gap in its sink, and prunes again', async () => {
  cluster = await RetentionCluster.create(5, RETENTION_SECONDS)
  const sinks = [`jsonl:${pathOf('4.jsonl')}`]
  for (const index of [0, 1, 2, 3]) await cluster.start(index)
  await cluster.start(ABSENT, { sinks })
  cluster.startLoad()
  await awaitPruning(ABSENT)
  await cluster.stop(ABSENT)
  const delivered = indexesIn('4.jsonl').length
  await awaitPruning(0, 1, 2, 3)
  await cluster.start(ABSENT, { sinks })
  await cluster.until(ABSENT, 'reports the gap', (status) => status.sinks[0]?.state === 'stopped')
  assert.match((await cluster.status(ABSENT)).sinks[0]?.lastError ?? '', `the sink lacks transaction ${delivered},`)
  await awaitPruning(ABSENT)
  assert.is(indexesIn('4.jsonl').length, delivered)
})

for (const confirm of [0, 1])
  test(`a peer with --confirm ${confirm} prunes, and returns by itself after a long absence`, async () => {
    cluster = await RetentionCluster.create(1, RETENTION_SECONDS)
    await cluster.start(0)
    let peer = await startPeer(cluster.files, 'peer', { confirm })
    try {
      cluster.startLoad()
      await until('the peer has entered an epoch', async () => (await peerStatus(peer)).executed > 1, LIMIT_MS, 500)
      const { batchId } = await cluster.submit(0)
      const url = new URL(`/api/batches/${batchId}`, peer.url)
      const isKnown = async () => (await fetch(url, { signal: AbortSignal.timeout(5000) })).ok
      await until('the peer has the batch', isKnown)
      await until('the peer deletes the batch', async () => !(await isKnown()), LIMIT_MS, 200)
      await peer.stop()
      await awaitPruning(0)
      peer = await startPeer(cluster.files, 'peer', { confirm })
      await awaitPruning(0)
      await cluster.stopLoad()
      const agrees = async () => {
        const [own, signer] = [await peerStatus(peer), await cluster.status(0)]
        return own.machineDigest === signer.machineDigest && own.transactions === signer.transactions
      }
      await until('the peer agrees with the signers', agrees, LIMIT_MS, 200)
    } finally {
      await peer.stop()
    }
  })

test.run()
