/** Signers with fair order make progress whichever of them a client reaches, and whoever fails. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../../../src/lib/base/bytes.js'
import { hasOutcome } from '../../../../src/lib/protocol/core/events-and-effects.js'
import { relayWindowOf } from '../../../../src/lib/protocol/core/fair/arrival-pool.js'
import { ownerOfTurn } from '../../../../src/lib/protocol/core/fair/turns.js'
import { arrivalsPerReport, RUN_BYTES, signReport } from '../../../../src/lib/protocol/model/arrival-report.js'
import { signTransaction, type Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { longTest } from '../../../long-run.js'
import { FAKE, HOP_MS, SmallCluster, type SmallClusterOptions, START_MS } from '../small-cluster.js'

const FAIR_MESSAGES = ['report-request', 'report', 'bodies-request', 'bodies', 'relay']
const RECOVERY_MS = 5000
const TURN_MS = 2 * RECOVERY_MS

function fairCluster(more: Partial<SmallClusterOptions> = {}) {
  const cluster = new SmallCluster({ n: 7, timeBoundMs: 10_000, order: 'fair', ...more })
  /** Advances to shortly after the start of a signer's next turn. */
  const runToTurnOf = (signer: number) => {
    do cluster.run(TURN_MS - (cluster.now % TURN_MS) + 1000)
    while (ownerOfTurn(cluster.manifest, START_MS + cluster.now) !== signer)
    cluster.forget()
  }
  runToTurnOf(0)
  const orderAt = (signer: number) =>
    (cluster.executed[signer] ?? []).flatMap(({ batch, skipped }) =>
      batch.txIds.filter((_, index) => hasOutcome(skipped.get(index))),
    )
  const make = (count: number) => Array.from({ length: count }, () => cluster.transaction(['book']))
  /** Returns how long it takes until signer 3 has executed these transactions. */
  const waitFor = (txIds: string[]) => {
    const [since, { journal }] = [cluster.now, cluster.signers[3] as NonNullable<(typeof cluster.signers)[3]>]
    assert.ok(cluster.runUntil(() => txIds.every((txId) => journal.hasExecuted(txId))))
    return cluster.now - since
  }
  const poolOf = (signer: number) => cluster.signers[signer]?.arrivals ?? []
  return { cluster, orderAt, make, waitFor, poolOf, runToTurnOf }
}

test('transactions are executed in arrival order with their majority times, and then nothing is sent', () => {
  const { cluster, orderAt, make, waitFor } = fairCluster()
  const [late, early] = [make(1), make(1)]
  const startMs = START_MS + cluster.now
  const lateIds = cluster.broadcast(late, [0, 1])
  cluster.run(1)
  const earlyIds = cluster.broadcast(early)
  cluster.run(3)
  cluster.broadcast(late, [2, 3, 4, 5, 6])
  waitFor(lateIds)
  cluster.run(100)
  for (const signer of cluster.signers.keys()) assert.equal(orderAt(signer), [...earlyIds, ...lateIds])
  assert.equal(cluster.executed[3]?.[0]?.timesMs, [startMs + 1, startMs + 4])
  assert.equal(cluster.sentOf('relay'), [])
  cluster.forget()
  cluster.run(30_000)
  assert.not.ok(cluster.sent.some(({ message }) => FAIR_MESSAGES.includes(message.type)))
})

test('a transaction that reaches one signer is relayed, later if its client claims to reach all', () => {
  const { cluster, make, waitFor } = fairCluster()
  const alone = waitFor([cluster.submit(5, cluster.transaction(['book']))])
  const claimed = waitFor(cluster.broadcast(make(1), [5]))
  assert.ok(alone < claimed && claimed < RECOVERY_MS / 5, `${alone} and ${claimed} virtual ms`)
})

test('a root fetches the transactions that it lacks, also past a signer that withholds them', () => {
  const { cluster, orderAt, make, waitFor } = fairCluster()
  const withheld = new Set<number>()
  cluster.delay = ({ from, message }) => {
    // Only signer 0 can become root, so no other signer hides a failure by taking over.
    if (message.type === 'report-request' && from > 0) return undefined
    if (message.type === 'bodies' && withheld.size === 0) withheld.add(from)
    return message.type === 'relay' || (message.type === 'bodies' && withheld.has(from)) ? undefined : HOP_MS
  }
  const txIds = [...cluster.broadcast(make(3), [1, 2, 3, 4, 5, 6]), ...cluster.broadcast(make(1))]
  waitFor(txIds)
  assert.equal(orderAt(3), txIds)
  assert.is(withheld.size, 1)
})

test('the next signer takes over at once from a crashed root, and in time from a silent one', () => {
  const crashed = fairCluster()
  crashed.cluster.crash(0)
  assert.ok(crashed.waitFor(crashed.cluster.broadcast(crashed.make(1))) < RECOVERY_MS / 5)

  const { cluster, make, waitFor } = fairCluster()
  cluster.delay = ({ from, message }) => (from === 0 && message.type === 'report-request' ? undefined : HOP_MS)
  const first = waitFor(cluster.broadcast(make(1)))
  assert.ok(first > RECOVERY_MS / 5 && first < RECOVERY_MS, `${first} virtual ms`)
  assert.ok(waitFor(cluster.broadcast(make(1))) < RECOVERY_MS / 5, 'the new root goes on')
  assert.equal(new Set(cluster.executed[3]?.map(({ batch }) => batch.initiator)), new Set([1]))
})

test('a root that stalls its batch delays a transaction by less than the recovery timeout, and loses its turn', () => {
  const { cluster, make, waitFor } = fairCluster()
  cluster.delay = ({ to, message }) => (to === 0 && message.type === 'vote' ? undefined : HOP_MS)
  const stalled = waitFor(cluster.broadcast(make(1)))
  assert.ok(stalled > 1000 && stalled < RECOVERY_MS / 2, `${stalled} virtual ms`)
  cluster.delay = () => HOP_MS
  cluster.run(100)
  assert.ok(waitFor(cluster.broadcast(make(1))) < 1000)
  assert.equal(
    cluster.executed[3]?.map(({ batch }) => batch.initiator),
    [0, 1],
  )
})

longTest('the root changes with each turn, without delay', () => {
  const { cluster, make, waitFor } = fairCluster()
  for (let ms = 0; ms < 3 * TURN_MS; ms += 250) {
    const waitedMs = waitFor(cluster.broadcast(make(1)))
    assert.ok(waitedMs < 250, `${waitedMs} virtual ms`)
    cluster.run(250 - waitedMs)
  }
  const roots = cluster.executed[3]?.map(({ batch }) => batch.initiator) ?? []
  assert.equal(roots, roots.toSorted())
  assert.equal([...new Set(roots)], [0, 1, 2, 3])
})

test('a signer that is out of turn gets no report about a transaction until its takeover is due', () => {
  const { cluster, make, runToTurnOf } = fairCluster()
  const listsAny = () => cluster.sentOf('report').some(({ to, message }) => to === 6 && message.report.txIds.length > 0)
  const ask = () => cluster.inject(6, 2, { type: 'report-request', epoch: 0, attempt: 1, after: null })
  cluster.broadcast(make(1))
  ask()
  cluster.run(1000)
  assert.not.ok(listsAny())
  runToTurnOf(0)
  cluster.delay = ({ message }) => (message.type === 'report-request' ? undefined : HOP_MS)
  cluster.broadcast(make(1))
  ask()
  assert.ok(cluster.runUntil(listsAny, RECOVERY_MS))
})

test('a quick report that holds the watermark back does not exclude a slow honest signer', () => {
  const { cluster, make, waitFor } = fairCluster()
  cluster.delay = ({ from, message }) => {
    if (message.type === 'report-request' && from > 0) return undefined
    if (message.type !== 'report') return HOP_MS
    if (from !== 6) return from === 5 ? 20 * HOP_MS : HOP_MS
    const empty = { ...message.report, upToUs: 0, txIds: [], timesUs: [] }
    message.report = signReport(FAKE.ed25519, cluster.manifest, cluster.keys[6]?.link ?? new Uint8Array(), empty)
    return HOP_MS
  }
  waitFor(cluster.broadcast(make(1)))
})

test('a signer that holds the watermark back and disconnects does not exclude the last honest report', () => {
  const { cluster, make } = fairCluster({ n: 4, tolerance: '1/3' })
  const [liar, honest] = [3, [0, 1, 2]]
  const link = cluster.keys[liar]?.link ?? new Uint8Array()
  cluster.delay = ({ from, to }) => (from === liar || to === liar ? undefined : HOP_MS)
  const [txId = ''] = cluster.broadcast(make(1), honest)
  let seen = 0
  const attack = () => {
    for (const { from: root, to, message } of cluster.sent.slice(seen)) {
      seen++
      if (message.type !== 'report-request' || to !== liar) continue
      const number = { signer: liar, run: new Uint8Array(RUN_BYTES), sequence: seen }
      const empty = { ...number, root, upToUs: 0, txIds: [], timesUs: [] }
      const report = signReport(FAKE.ed25519, cluster.manifest, link, empty)
      cluster.inject(liar, root, { type: 'report', epoch: 0, attempt: message.attempt, report })
      cluster.cut(liar, root)
    }
    // The liar is back in time for the root's next attempt.
    for (const root of honest) {
      const signer = cluster.signers[root]
      if (!signer?.connected.has(liar) && !signer?.components.fairProposer?.collector.isActive) cluster.join(liar, root)
    }
    return cluster.signers[0]?.journal.hasExecuted(txId) === true
  }
  assert.ok(cluster.runUntil(attack, 2 * TURN_MS))
})

for (const [rootHolds, holders] of [
  ['holds', [0, 1, 2, 3, 4, 5]],
  ['lacks', [1, 2, 3, 4, 5]],
] as const)
  test(`a silent signer cannot use up the timeout of a distant root that ${rootHolds} the first transaction`, () => {
    const { cluster, make } = fairCluster()
    cluster.delay = ({ from, to, message }) => {
      if (from === 6 || message.type === 'relay' || (message.type === 'report-request' && from > 0)) return undefined
      return from === 0 || to === 0 ? 0.3 * cluster.manifest.timing.hopTimeoutMs : HOP_MS
    }
    const [txId = ''] = cluster.broadcast(make(1), holders)
    cluster.broadcast(make(1))
    assert.ok(cluster.runUntil(() => cluster.signers[3]?.journal.hasExecuted(txId) === true, TURN_MS))
  })

test('a round trip above the hop timeout does not stall fair order', () => {
  const { cluster, make, waitFor } = fairCluster({ n: 4 })
  cluster.delay = () => 0.6 * cluster.manifest.timing.hopTimeoutMs
  assert.ok(waitFor(cluster.broadcast(make(1))) < TURN_MS)
})

longTest('signers whose pools are full of different transactions execute them all', () => {
  const { cluster, make, waitFor, poolOf } = fairCluster({ n: 4 })
  for (const signer of cluster.signers.keys()) cluster.broadcast(make(2100), [signer])
  const replies = cluster.done.flatMap(({ effect }) => (effect.type === 'reply' ? [effect] : []))
  const taken = replies.filter(({ status }) => status === 'taken').map(({ txId }) => txId)
  assert.equal([taken.length, replies.filter(({ status }) => status === 'busy').length], [4 * 2048, 4 * 52])
  waitFor(taken)
  cluster.run(100)
  assert.equal([0, 1, 2, 3].flatMap(poolOf), [])
})

test('a signer that floods another with relays fills only its own quota', () => {
  const { cluster, make, poolOf } = fairCluster()
  for (let i = 0; i < 5; i++) cluster.inject(6, 1, { type: 'relay', transactions: make(1000) })
  assert.is(poolOf(1).length, 2 * relayWindowOf(7).count)
  cluster.inject(5, 1, { type: 'relay', transactions: make(1) })
  cluster.broadcast(make(1), [1])
  assert.is(poolOf(1).length, 2 * relayWindowOf(7).count + 2)
  for (let n = 1; n <= 128; n++) assert.ok(2 * n * relayWindowOf(n).count < arrivalsPerReport(n), `${n} signers`)
})

test('a relayed transaction that no batch may contain is not held', () => {
  const { cluster, poolOf } = fairCluster({ check: ({ payload }) => (payload.length > 0 ? 'not empty' : undefined) })
  cluster.inject(6, 1, { type: 'relay', transactions: [cluster.transaction(['book'], 'invalid')] })
  cluster.inject(6, 1, { type: 'relay', transactions: [cluster.transaction(['musig:epoch'])] })
  assert.equal(poolOf(1), [])
})

test('a client’s signature is verified once by each signer, but another signature for the same id is not trusted', () => {
  const secretKey = new Uint8Array(32).fill(7)
  const client = toHex(FAKE.ed25519.publicKey(secretKey))
  let verifications = 0
  const verify: typeof FAKE.ed25519.verify = (publicKey, message, signature) => {
    if (toHex(publicKey) === client) verifications++
    return FAKE.ed25519.verify(publicKey, message, signature)
  }
  const { cluster, waitFor } = fairCluster({ crypto: { ...FAKE, ed25519: { ...FAKE.ed25519, verify } } })
  const signed = () =>
    signTransaction(FAKE.ed25519, cluster.manifest.clusterId, secretKey, cluster.transaction(['book']))
  waitFor(cluster.broadcast([signed()]))
  assert.is(verifications, 7)

  const transaction = signed()
  cluster.broadcast([transaction])
  const atRoot = cluster.signers[0]?.arrivals.at(-1) as { transaction: Transaction }
  atRoot.transaction = { ...transaction, signature: new Uint8Array(64) }
  cluster.run(500)
  assert.ok(cluster.suspicions.some(({ signer, reason }) => signer === 0 && reason.includes('signature is invalid')))
})

test('a clock that was years ahead moves no time, and counts again once it is corrected', () => {
  const { cluster, make, waitFor, poolOf } = fairCluster()
  cluster.clockErrorsMs.set(0, 1e12)
  const startMs = START_MS + cluster.now
  waitFor(cluster.broadcast(make(1)))
  assert.equal(cluster.executed[3]?.[0]?.timesMs, [startMs])
  cluster.run(100)
  cluster.clockErrorsMs.delete(0)
  cluster.broadcast(make(1), [0])
  assert.is(Math.floor((poolOf(0)[0]?.timeUs ?? 0) / 1000), START_MS + cluster.now)
})

test('a restarted signer derives the same times, and numbers its reports in a new run', () => {
  const { cluster, make, waitFor } = fairCluster()
  waitFor(cluster.broadcast(make(2)))
  cluster.run(100)
  const { timesMs } = cluster.executed[2]?.[0] ?? {}
  assert.is(timesMs?.length, 2)
  const replayed = new SmallCluster({ n: 7, timeBoundMs: 10_000, order: 'fair' }).signers[2]
  assert.equal(replayed?.restore(cluster.records[2] ?? [])[0]?.timesMs, timesMs)
  cluster.crash(2)
  cluster.restart(2)
  waitFor(cluster.broadcast(make(1)))
  const numbers = cluster.sentOf('report').filter(({ from }) => from === 2)
  const named = numbers.map(({ message: { report } }) => `${toHex(report.run)} ${report.sequence}`)
  assert.ok(named.filter((name) => name.endsWith(' 0')).length === 2 && new Set(named).size === named.length)
})

test.run()
