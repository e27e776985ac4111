// runs in CI
/**
 * Tests the read barrier. A linearizable read waits for every batch that was committed before it,
 * and for nothing else: neither for batches that Byzantine signers invent nor for batches on other
 * keys. Random runs are in `test/simulator/reads.test.ts`.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CompactedJournal,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../../../../src/lib/protocol/core/journal/garbage-collection.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { ReconfigurationStep } from '../../../../src/lib/protocol/model/reconfiguration.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { change } from '../membership/eviction.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const NOWHERE = 'ff'.repeat(32)
/** Signer 3 receives no message that reports a decision. */
const untold = ({ to, message }: Sent) =>
  to === 3 && ['certificate', 'have', 'page'].includes(message.type) ? undefined : HOP_MS

for (const keys of [['k'], null])
  test(`with no batch in flight a signer passes the read barrier after one round trip, without writing a record: ${keys ?? 'all keys'}`, () => {
    const cluster = new SmallCluster({ n: 4 })
    cluster.settle(cluster.propose(0, ['k']).id)
    cluster.forget()
    const isLevel = cluster.read(1, keys)
    assert.not(isLevel())
    assert.ok(cluster.runUntil(isLevel, 2 * HOP_MS))
    assert.equal(
      cluster.done.filter(({ effect }) => effect.type === 'persist'),
      [],
    )
    assert.equal(cluster.sentOf('news-request').length, 3)
  })

for (const keys of [['k'], null])
  test(`a signer that has not learned of a decision waits for it: ${keys ?? 'all keys'}`, () => {
    const cluster = new SmallCluster({ n: 4, delay: untold })
    const { id } = cluster.propose(0, ['k'])
    assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id), 1000))
    const [isLevel, isLevelElsewhere] = [cluster.read(3, keys), cluster.read(3, ['other'])]
    cluster.run(20 * HOP_MS)
    assert.ok(isLevelElsewhere(), 'it concerns another key')
    assert.not(isLevel())
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(isLevel, 20_000))
    assert.equal(cluster.orderAt(3), [id])
  })

test('a batch that too few signers list was not committed, so Byzantine signers cannot stall a read', () => {
  const cluster = new SmallCluster({ n: 7, deltaMs: 50 })
  // Two signers fewer than a quorum may respond, and three may be Byzantine: a batch that at most
  // three of seven responses list does not count.
  const lie = (sent: Sent) => {
    if (sent.message.type === 'news' && sent.from < 2) sent.message.ids.push(NOWHERE)
    return HOP_MS
  }
  cluster.delay = lie
  const isLevel = cluster.read(6, ['k'])
  assert.ok(cluster.runUntil(isLevel, 3 * HOP_MS))
  cluster.run(2000)
  assert.not(
    cluster.sentOf('fetch').some(({ message }) => message.ids.includes(NOWHERE)),
    'nor is it looked for',
  )
})

test('if f_s signers hide the batches that they hold, the other signers’ responses are enough', () => {
  const cluster = new SmallCluster({
    n: 7,
    deltaMs: 50,
    delay: (sent) => (sent.to === 6 && sent.message.type === 'certificate' ? undefined : HOP_MS),
  })
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id), 1000))
  cluster.delay = (sent) => {
    if (sent.message.type === 'news' && sent.from < 3) sent.message.ids.length = 0
    return sent.message.type === 'certificate' || sent.message.type === 'have' || sent.message.type === 'page'
      ? undefined
      : HOP_MS
  }
  const isLevel = cluster.read(6, ['k'])
  cluster.run(500)
  assert.not(isLevel())
})

test('a signer that reaches too few signers does not pass the read barrier; it passes once it reaches them, if a reader still waits', () => {
  const cluster = new SmallCluster({ n: 7 })
  // The signer needs n − q + f_a + 1 = 3 signers, including itself.
  for (const other of [0, 1, 2, 3, 4]) cluster.cut(6, other)
  const [first, patient, later] = [cluster.read(6, ['k'], 300), cluster.read(6, ['k']), cluster.read(6, null)]
  cluster.run(1000)
  assert.equal([first(), patient(), later()], [false, false, false])
  cluster.join(6, 0)
  cluster.run(1000)
  assert.equal([first(), patient(), later()], [false, true, true])
})

test('a signer that is far behind catches up first', () => {
  const cluster = new SmallCluster({ n: 4 })
  cluster.crash(3)
  // With one of four signers down no batch is decided, so the test simulates the missed batches
  // with the other signers' responses.
  cluster.restart(3)
  cluster.run(10 * HOP_MS)
  cluster.forget()
  const isLevel = cluster.read(3, ['k'])
  cluster.delay = ({ message }) => (message.type === 'news' ? undefined : HOP_MS)
  cluster.inject(0, 3, { type: 'news', number: cluster.lastReadNumber, ids: [], isAll: false })
  assert.ok(cluster.sentOf('sync').some(({ from, to }) => from === 3 && to === 0))
  cluster.run(10 * HOP_MS)
  assert.not(isLevel())
  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(isLevel, 1000), 'asked again')
})

for (const keys of [['k'], null])
  test(`READ-3: a read of ${keys ?? 'all keys'} ends once a signer that was far behind has caught up`, () => {
    const { idsPerPage } = LIMITS
    Object.assign(LIMITS, { idsPerPage: 4 })
    try {
      const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
      cluster.crash(3)
      for (let i = 0; i <= LIMITS.idsPerPage; i++) cluster.settle(cluster.propose(0, ['k']).id)
      cluster.restart(3)
      assert.ok(cluster.runUntil(cluster.read(3, keys)))
      assert.equal(cluster.orderAt(3), cluster.orderAt(0))
    } finally {
      Object.assign(LIMITS, { idsPerPage })
    }
  })

test('READ-24: the response to a request from before a restart does not count', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
  cluster.delay = ({ to }) => (to === 3 ? undefined : HOP_MS)
  const { id } = cluster.propose(0, ['k'])
  assert.ok(cluster.runUntil(() => [0, 1, 2].every((signer) => cluster.orderAt(signer).includes(id))))
  // The others handle this request only when the reader has connected again.
  cluster.read(3, ['other'])
  cluster.crash(3)
  cluster.run(HOP_MS / 2)
  cluster.delay = () => HOP_MS
  cluster.restart(3)
  assert.ok(cluster.runUntil(cluster.read(3, ['k'])))
  assert.equal(cluster.orderAt(3), [id])
})

for (const holders of [
  [0, 1, 2, 3],
  [1, 2, 3],
])
  test(`READ-23: a read does not wait for a batch that the last epoch left behind at signers ${holders}`, () => {
    const cluster = new SmallCluster({ n: 4, tolerance: '1/3', entersEpochs: true })
    const { manifest, signers, keys } = cluster
    const isClosing = (message: Message) => message.type === 'closed' || (message.type === 'executed' && message.fence)
    cluster.submit(1, change(cluster, { type: 'renew', time: 0 }, manifest, 2).transaction)
    cluster.runUntil(() => signers.every((signer) => signer?.journal.fences.length))
    const body = { epoch: 0, initiator: 3, sequence: 0, time: 1, transactions: [cluster.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, manifest.clusterId, keys[3]?.link ?? new Uint8Array(), body)
    cluster.delay = ({ to, message }) => (to !== 0 && isClosing(message) ? undefined : HOP_MS)
    for (const signer of holders) cluster.inject(3, signer, { type: 'have', batch, certificate: null })
    cluster.runUntil(() => signers[0]?.journal.manifest.epoch === 1)
    const isLevel = cluster.read(0, ['k'])
    cluster.run(3 * HOP_MS)
    assert.ok(cluster.sentOf('news').some(({ message }) => message.ids.includes(batch.id)))
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(isLevel))
  })

for (const [name, earlier] of [
  ['repeats a sequence number', [0]],
  ['fills the oldest of 65 gaps', Array.from({ length: 65 }, (_, i) => 2 * i + 1)],
] as const)
  test(`if a root signer ${name}, reads with and without keys wait for that batch`, () => {
    const cluster = new SmallCluster({ n: 9 })
    const [others, reader, initiator] = [[0, 1, 2, 3, 4, 5, 6], 7, 8]
    cluster.crash(initiator)
    const commit = (sequence: number, signers: number[]) => {
      const body = { epoch: 0, initiator, sequence, time: 0, transactions: [cluster.transaction(['k'])] }
      const key = cluster.keys[initiator]?.link ?? new Uint8Array()
      const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, key, body)
      for (const to of signers) cluster.inject(initiator, to, { type: 'have', batch, certificate: null })
      assert.ok(cluster.runUntil(() => signers.every((signer) => cluster.orderAt(signer).includes(batch.id))))
      return batch.id
    }
    for (const sequence of earlier) commit(sequence, [...others, reader])
    cluster.delay = ({ to, message }) => (to === reader && message.type !== 'news' ? undefined : HOP_MS)
    const hidden = commit(0, others)
    const [withKeys, withoutKeys] = [cluster.read(reader, ['k']), cluster.read(reader, null)]
    cluster.run(20 * HOP_MS)
    assert.not(cluster.orderAt(reader).includes(hidden))
    assert.equal([withKeys(), withoutKeys()], [false, false])
    cluster.delay = () => HOP_MS
    assert.ok(cluster.runUntil(withKeys))
    assert.ok(cluster.orderAt(reader).includes(hidden))
  })

const RENEW: ReconfigurationStep = { type: 'renew', time: 1 }

for (const [name, steps] of [
  ['without retention', [RENEW]],
  ['under retention', [{ type: 'retention', seconds: 60 }, RENEW]],
] satisfies [string, ReconfigurationStep[]][])
  test(`a signer does not pass the read barrier if the others have garbage-collected what it missed: ${name}`, () => {
    const cluster = new SmallCluster({ n: 5 })
    const running = [0, 1, 2, 3]
    cluster.crash(4)
    assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
    for (const [i, step] of steps.entries()) {
      cluster.submit(0, change(cluster, step, cluster.signers[0]?.journal.manifest, 2).transaction)
      assert.ok(cluster.runUntil(() => running.every((signer) => cluster.recordsOf(signer, 'epoch').length > i)))
      for (const signer of running) cluster.crash(signer)
      for (const signer of running) cluster.restart(signer)
    }
    for (const { journal } of cluster.signers.filter((signer) => signer !== undefined)) {
      const horizon = { change: journal.logs.executed.at(-1) ?? '', time: 1 }
      const collected = new CompactedJournal(cluster.manifest.clusterId, undefined, journal.epochs)
      for (const entry of [...keyEntriesAtHorizon(journal.logs, horizon), horizonEntryOf(journal.logs, horizon, 0)])
        collected.addEntry(entry)
      journal.garbageCollect(collected)
    }
    cluster.restart(4)
    const reads = [4, 1].flatMap((signer) => [cluster.read(signer, ['k']), cluster.read(signer, null)])
    cluster.run(1000)
    assert.equal(cluster.orderAt(4), [])
    assert.equal(
      reads.map((isLevel) => isLevel()),
      [false, false, true, true],
    )
  })

test.run()
