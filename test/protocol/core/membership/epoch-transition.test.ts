// runs in CI
/**
 * Tests the end of an epoch. With the guard on, a signer moves to the next epoch when a quorum
 * reports the reconfiguration as final, because until then other signers may need it. A signer does
 * not wait indefinitely if it alone held its certificate, was offline for long, or was evicted.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import {
  CompactedJournal,
  horizonEntryOf,
  keyEntriesAtHorizon,
} from '../../../../src/lib/protocol/core/journal/garbage-collection.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { type ExecutedBatchSummary, summarizeBatch } from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { Signer } from '../../../../src/lib/protocol/core/signer.js'
import type { Manifest } from '../../../../src/lib/protocol/model/manifest.js'
import { valueDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { PruningPolicy } from '../../../../src/lib/protocol/pruning/pruning-policy.js'
import { batchOf, FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'
import { eviction } from './eviction.js'

const N = 5
const DELTA_MS = 50

/** Evicts the last signer of a manifest; returns the next manifest. */
function evict(small: SmallCluster, manifest?: Manifest): Manifest {
  const { transaction, next } = eviction(small, manifest)
  small.submit(0, transaction)
  return next
}

/** A signer's replies, in order. */
function repliesOf(small: SmallCluster, of: number): string[] {
  return small.done.flatMap(({ signer, effect }) => (signer === of && effect.type === 'reply' ? [effect.status] : []))
}

/**
 * Returns a cluster in which all signers have executed a reconfiguration, and only the `speaking`
 * signers report it.
 */
function changed(speaking: Set<number>, deltaMs: number) {
  const small = new SmallCluster({ n: N, deltaMs })
  small.run(3 * deltaMs)
  small.delay = ({ from, message }) => (message.type === 'finals' && !speaking.has(from) ? undefined : HOP_MS)
  evict(small)
  const isExecuted = () => small.executed.every((executed) => executed.length === 1)
  assert.ok(small.runUntil(isExecuted))
  return {
    small,
    goneOn: () => goneOn(small),
    quorum: small.manifest.quorum,
    wait: 3 * small.manifest.timing.hopTimeoutMs,
  }
}

/** The signers that ended their epoch and did not begin the next one. */
function goneOn(small: SmallCluster): number[] {
  return small.done.flatMap(({ signer, effect }) => (effect.type === 'next-epoch' ? [signer] : [])).sort()
}

/** Waits until these signers have ended their epoch, and starts the next epoch for them. */
function goOn(small: SmallCluster, signers: readonly number[]): void {
  assert.ok(
    small.runUntil(() => signers.every((signer) => goneOn(small).includes(signer))),
    `${goneOn(small)} of ${signers} have gone on`,
  )
  small.forget()
  for (const signer of signers) {
    small.crash(signer)
    small.restart(signer)
  }
}

test('without the guard a signer that executed the reconfiguration moves to the next epoch; with the guard all must report it', () => {
  // Signer 4 is evicted, and waits for reports.
  assert.equal(changed(new Set(), 0).goneOn(), [0, 1, 2, 3])
  const guarded = changed(new Set([0, 1, 2, 3, 4]), DELTA_MS)
  guarded.small.run(guarded.wait)
  assert.equal(guarded.goneOn(), [0, 1, 2, 3, 4])
})

test('with the guard a signer moves to the next epoch when it knows that a quorum, itself included, has executed the reconfiguration', () => {
  const speaking = new Set<number>()
  const { small, goneOn, quorum, wait } = changed(speaking, DELTA_MS)
  // Each signer counts itself and the signers that report.
  for (let signer = 0; signer < quorum; signer++) {
    small.run(wait)
    assert.equal(goneOn(), [], `${speaking.size} of ${quorum} speak`)
    if (speaking.size === quorum - 2) break
    speaking.add(signer)
  }
  speaking.add(quorum)
  small.run(wait)
  const silent = [...Array(N).keys()].filter((signer) => !speaking.has(signer))
  assert.equal(goneOn(), silent, 'who hears of all that speak, and is one more')
})

for (const replacementsTaken of [true, false])
  test(`a signer that alone held the reconfiguration’s certificate moves on by ${replacementsTaken ? 'adopting another' : 'a rollback'}`, () => {
    const small = new SmallCluster({ n: N, deltaMs: DELTA_MS, rules: { replacementsTaken } })
    small.run(3 * DELTA_MS)
    // The root signer's messages are delivered until it has all votes, and then not until the other
    // signers have moved to the next epoch.
    small.delay = ({ from, message }) => (from === 0 && message.type !== 'propose' ? undefined : HOP_MS)
    evict(small)
    assert.ok(small.runUntil(() => goneOn(small).filter((signer) => signer !== 0).length === N - 1))
    assert.is(small.recordsOf(0, 'certificate')[0]?.certificate.type, 'fast')
    assert.is(small.recordsOf(1, 'certificate')[0]?.certificate.type, 'slow')
    assert.is(goneOn(small).includes(0), replacementsTaken)
    small.delay = () => HOP_MS
    for (const signers of replacementsTaken ? [[0, 1, 2, 3]] : [[1, 2, 3], [0]]) goOn(small, signers)
    assert.is(small.recordsOf(0, 'certificate').at(-1)?.certificate.type, 'slow')
    assert.is(small.recordsOf(0, 'forget').length, replacementsTaken ? 0 : 1)
  })

test('a signer that waits for reports of the reconfiguration gets them from signers in the next epoch, however much they prune', () => {
  const small = new SmallCluster({ n: 7, deltaMs: DELTA_MS, snapshotEvery: () => 1 })
  const [late, others] = [3, [0, 1, 2, 4, 5]]
  small.run(3 * DELTA_MS)
  small.delay = ({ to, message }) => (to === late && message.type === 'finals' ? undefined : HOP_MS)
  evict(small)
  goOn(small, others)
  // The other signers first compare logs, and see that this signer has executed the same batches.
  small.run(8 * DELTA_MS)
  for (const key of ['a', 'b', 'c']) {
    const { id } = small.propose(0, [key])
    assert.ok(small.runUntil(() => others.every((signer) => small.signers[signer]?.journal.isExecuted(id))))
  }
  assert.not.ok(goneOn(small).includes(late))
  small.delay = () => HOP_MS
  goOn(small, [late])
})

test('a signer in the next epoch responds to another signer’s reports at most once per hop timeout', () => {
  const small = new SmallCluster({ n: N, deltaMs: DELTA_MS })
  small.run(3 * DELTA_MS)
  evict(small)
  goOn(small, [0, 1, 2, 3])
  small.run(8 * DELTA_MS)
  const signer = small.signers[0] as Signer
  const items = signer.journal.epochs.reconfigurations.map(({ batchId }) => ({ batchId, valueDigest: '00'.repeat(32) }))
  const { hopTimeoutMs } = small.manifest.timing
  const isAnswered = (hops: number, from: number) =>
    signer
      .step({ type: 'message', now: small.now + hops * hopTimeoutMs, from, message: { type: 'finals', items } })
      .some((effect) => effect.type === 'send' && effect.message.type === 'finals')
  assert.equal([isAnswered(2, 1), isAnswered(2.5, 1), isAnswered(2.5, 2), isAnswered(3, 1)], [true, false, true, true])
})

test('a non-voting signer that lost records still follows the other signers into the next epoch', () => {
  const small = new SmallCluster({ n: 7, deltaMs: DELTA_MS })
  const [late, others] = [3, [0, 1, 2, 4, 5]]
  small.run(3 * DELTA_MS)
  const { id } = small.propose(0, ['a'])
  assert.ok(small.settle(id))
  small.delay = ({ to, message }) => (to === late && message.type === 'finals' ? undefined : HOP_MS)
  evict(small)
  goOn(small, others)
  small.delay = () => HOP_MS
  small.crash(late)
  // The certificate contains this signer's signature.
  small.records[late] = small.records[late]?.filter((record) => record.type !== 'vote' || record.batchId !== id) ?? []
  small.restart(late)
  assert.ok(small.signers[late]?.hasLostRecords)
  goOn(small, [late])
})

test('a batch left undecided in an epoch is not executed in the next epoch, whatever other signers report', () => {
  const small = new SmallCluster({ n: N, deltaMs: DELTA_MS, rules: { pauses: false } })
  // Runs long enough that a re-established link counts as a reconnection.
  small.run(20 * small.manifest.timing.recoveryTimeoutMs)
  let id = ''
  small.delay = ({ to, message }) =>
    message.type === 'finals' || (to === 0 && message.type === 'certificate' && batchOf(message) === id)
      ? undefined
      : HOP_MS
  evict(small)
  // All signers have received the reconfiguration first.
  small.run(2 * HOP_MS)
  id = small.propose(1, ['a']).id
  const journal = () => small.signers[0]?.journal
  assert.ok(
    small.runUntil(
      () => journal()?.closingReconfiguration !== undefined && small.signers[1]?.journal.isDecided(id) === true,
    ),
  )
  // For a while no batch becomes final. All signers report again that the reconfiguration is final,
  // and report nothing about the other batch.
  small.delay = ({ message }) =>
    message.type === 'finals' && message.items.some(({ batchId }) => batchId === id) ? undefined : HOP_MS
  for (const other of [1, 2, 3]) {
    small.cut(0, other)
    small.join(0, other)
  }
  for (const { certificate } of small.recordsOf(1, 'certificate'))
    small.inject(1, 0, { type: 'certificate', certificate })
  goOn(small, [0])
  assert.ok(small.recordsOf(0, 'lock').some(({ certificate }) => certificate.batchId === id))
  assert.not.ok(journal()?.isDecided(id))
  small.run(8 * DELTA_MS)
  small.inject(1, 0, { type: 'finals', items: [{ batchId: id, valueDigest: '00'.repeat(32) }] })
  assert.not.ok(journal()?.isExecuted(id))
})

/**
 * Sets up a signer that has pruned all executed batches and has not restarted. A batch was left
 * undecided in the first epoch, and its transaction is now in another batch.
 */
function leftOpen() {
  const small = new SmallCluster({ n: N })
  let stuck = ''
  small.delay = ({ message }) => (batchOf(message) === stuck && stuck !== '' ? undefined : HOP_MS)
  const settled = (signer: number, key: string) => assert.ok(small.settle(small.propose(signer, [key]).id))
  settled(0, 'a')
  small.delay = ({ from, message }) =>
    from === 0 && message.type === 'propose' ? undefined : batchOf(message) === stuck ? undefined : HOP_MS
  stuck = small.propose(0, ['lonely']).id
  settled(1, 'b')
  const { transaction } = eviction(small)
  small.submit(1, transaction)
  goOn(small, [0, 1, 2, 3])
  small.delay = () => HOP_MS
  small.submit(1, small.transaction(['c']))
  assert.ok(small.runUntil(() => small.signers[0]?.journal.logs.executed.length === 5))
  const journal = new Journal(small.manifest)
  const signer = { journal, hasLostRecords: false, isVerifyingLog: false, isHeldByAll: () => true }
  const pruning = new PruningPolicy(signer, { every: 1, isReady: () => true })
  const past: ExecutedBatchSummary[] = []
  for (const [i, record] of (small.records[0] ?? []).entries()) {
    for (const executed of journal.apply(record)) {
      past.push(summarizeBatch(executed))
    }
    pruning.poll(1000 * i, i + 1)
  }
  assert.is(journal.abandonedBatches()[0]?.batch.id, stuck)
  const records = small.records[0]?.length ?? 0
  for (let i = 0; i < 3; i++) pruning.poll(1000 * (records + i), records)
  return { journal, past }
}

test('a batch left undecided in an earlier epoch does not block pruning indefinitely', () => {
  assert.is(leftOpen().journal.pruned, 5)
})

test('a batch left undecided is garbage-collected with its epoch, but only after its transactions were executed in another one', () => {
  for (const isExecuted of [true, false]) {
    const { journal, past } = leftOpen()
    const [change = ''] = journal.epochs.reconfigurations.map(({ batchId }) => batchId)
    const renewal = { change, time: 0 }
    const renewed = new CompactedJournal(journal.manifest.clusterId)
    for (const entry of [...keyEntriesAtHorizon(journal.logs, renewal), horizonEntryOf(journal.logs, renewal, 0)])
      renewed.addEntry(entry)
    for (const batch of past.slice(renewed.logs.count))
      renewed.addEntry(isExecuted ? batch : { ...batch, transactions: { txIds: new Uint8Array() } })
    journal.garbageCollect(renewed)
    assert.is(journal.abandonedBatches().length, isExecuted ? 0 : 1)
  }
})

test('an evicted signer is not waited for, even if it takes a quorum of a small cluster', () => {
  for (const n of [2, 3, 4])
    for (const restarts of [false, true]) {
      const small = new SmallCluster({ n, deltaMs: DELTA_MS })
      small.run(3 * DELTA_MS)
      small.delay = ({ to, message }) => (to === 0 && message.type === 'finals' ? undefined : HOP_MS)
      evict(small)
      const others = [...Array(n).keys()].slice(1)
      assert.ok(small.runUntil(() => others.every((signer) => goneOn(small).includes(signer))))
      small.crash(n - 1)
      goOn(small, others.slice(0, -1))
      small.delay = () => HOP_MS
      if (restarts) {
        small.crash(0)
        small.restart(0)
      }
      // A signer that sends a message about a batch of the next epoch has moved to that epoch.
      if (n > 2) small.submit(1, small.transaction(['a']))
      assert.ok(
        small.runUntil(() => small.recordsOf(0, 'epoch').length === 1),
        `${n} signers, ${restarts ? 'started again' : 'not told'}`,
      )
    }
})

test('a node outside the signer set keeps requesting a batch that arrived without its certificate', () => {
  const small = new SmallCluster({ n: N, deltaMs: DELTA_MS })
  const { id } = small.propose(0, ['a'])
  assert.ok(small.settle(id))
  const batch = small.recordsOf(0, 'batch').find((record) => record.batch.id === id)?.batch
  assert.ok(batch)
  if (!batch) return
  const certificate =
    small.recordsOf(1, 'certificate').find((record) => record.certificate.batchId === id)?.certificate ?? null
  const { manifest } = small
  const keys = { blsSecretKey: new Uint8Array(32).fill(1), linkSecretKey: new Uint8Array(32).fill(2) }
  const newcomer = new Signer({ self: -1, manifest, crypto: FAKE, ...keys, check: () => undefined })
  newcomer.step({ type: 'start', now: 0 })
  for (const signer of [0, 1]) newcomer.step({ type: 'connected', now: 0, signer })
  newcomer.step({ type: 'message', now: 1, from: 0, message: { type: 'have', batch, certificate: null } })
  assert.not.ok(newcomer.journal.hasArrived(id))
  newcomer.step({ type: 'message', now: 2, from: 1, message: { type: 'have', batch, certificate } })
  assert.is(newcomer.journal.get(id)?.provisional?.certificate.batchId, id)
})

test('a node outside the signer set that sent its request during log verification repeats it until it learns what is final', () => {
  const small = new SmallCluster({ n: N, deltaMs: DELTA_MS })
  small.run(3 * DELTA_MS)
  const { id } = small.propose(0, ['a'])
  assert.ok(small.settle(id))
  const { manifest } = small
  // Runs long enough that the reconfiguration refers to the batch by its height.
  small.run(2 * manifest.timing.reachBackMs)
  // The decision falls in a later ballot, because a signer with an empty log can read the value
  // from such a certificate.
  small.delay = ({ from, message }) => (from === 0 && message.type !== 'propose' ? undefined : HOP_MS)
  evict(small)
  assert.ok(small.runUntil(() => small.executed[1]?.length === 2))
  const batches = small.recordsOf(1, 'batch').map((record) => record.batch)
  const certificates = small.recordsOf(1, 'certificate').map((record) => record.certificate)
  const keys = { blsSecretKey: new Uint8Array(32).fill(1), linkSecretKey: new Uint8Array(32).fill(2) }
  const newcomer = new Signer({ self: -1, manifest, crypto: FAKE, ...keys, check: () => undefined })
  /** Returns the batches that the node asks about until the given time. */
  const asked = (until: number) => {
    const effects = newcomer.step({ type: 'tick', now: until })
    for (let at = newcomer.wakeAt; at !== undefined && at <= until; at = newcomer.wakeAt)
      effects.push(...newcomer.step({ type: 'tick', now: at }))
    return effects.flatMap((effect) =>
      effect.type === 'send' && effect.message.type === 'inquire' ? effect.message.items : [],
    )
  }
  newcomer.step({ type: 'start', now: 0 })
  for (const signer of manifest.signers.keys()) newcomer.step({ type: 'connected', now: 0, signer })
  // The reconfiguration is delivered first. Until the earlier batch is executed, nothing at this
  // node shows that it precedes the reconfiguration.
  for (const batch of batches.reverse()) {
    const certificate = certificates.find(({ batchId }) => batchId === batch.id) ?? null
    newcomer.step({ type: 'message', now: 1, from: 1, message: { type: 'have', batch, certificate } })
  }
  asked(20 * DELTA_MS)
  assert.equal(newcomer.journal.logs.executed, [])
  const later = 20 * DELTA_MS + 4 * manifest.timing.recoveryTimeoutMs
  assert.ok(asked(later).some(({ batchId }) => batchId === id))
  const items =
    small.executed[1]?.map(({ batch, value }) => ({
      batchId: batch.id,
      valueDigest: valueDigest(manifest.clusterId, value),
    })) ?? []
  for (const from of manifest.signers.keys())
    newcomer.step({ type: 'message', now: later, from, message: { type: 'finals', items } })
  assert.is(newcomer.journal.closingReconfiguration, batches[0]?.id)
})

test('a signer that was offline reaches the last epoch, although signers that were evicted meanwhile no longer respond', () => {
  const small = new SmallCluster({ n: 7, deltaMs: DELTA_MS })
  const away = 3
  small.run(3 * DELTA_MS)
  small.crash(away)
  const second = evict(small)
  goOn(small, [0, 1, 2, 4, 5])
  small.crash(6)
  evict(small, second)
  goOn(small, [0, 1, 2, 4])
  small.crash(5)
  assert.is(small.manifest.quorum, 6)
  small.restart(away)
  goOn(small, [away])
  goOn(small, [away])
  assert.is(small.signers[away]?.journal.manifest.epoch, 2)
})

test('a reconfiguration that was already applied, or belongs to a later epoch, is not rejected when it is submitted again', () => {
  const small = new SmallCluster({ n: N })
  const { transaction, next } = eviction(small)
  small.submit(1, eviction(small, next).transaction)
  assert.equal(repliesOf(small, 1), ['busy'])
  small.submit(0, transaction)
  goOn(small, [1])
  small.submit(1, transaction)
  assert.equal(repliesOf(small, 1), ['known'])
})

test('an evicted signer reports its eviction when a transaction that it had admitted is submitted again', () => {
  const small = new SmallCluster({ n: N })
  const evicted = N - 1
  const transaction = small.transaction(['k'])
  // The signer's batch reaches no other signer before the epoch ends.
  small.delay = ({ from, message }) =>
    from === evicted && 'batch' in message && message.batch.initiator === evicted ? undefined : HOP_MS
  small.submit(evicted, transaction)
  assert.equal(repliesOf(small, evicted), ['taken'])
  evict(small)
  goOn(small, [evicted])
  assert.is(small.signers[evicted]?.self, -1)
  small.submit(evicted, transaction)
  assert.equal(repliesOf(small, evicted), ['busy'])
})

test.run()
