/**
 * Tests automatic garbage-collection epochs and expiries in the simulator (protocol/retention.md).
 * Each safety rule is shown to matter by a run without it.
 */
// not a unit test: it simulates minutes of several clusters
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fake, fakeEd25519 } from '../../src/lib/bls/fake-signatures.js'
import type { Effect, Event } from '../../src/lib/core/events-and-effects.js'
import type { Journal } from '../../src/lib/core/journal/journal.js'
import { isReconfiguration } from '../../src/lib/core/model/dependency-keys.js'
import type { Message } from '../../src/lib/core/model/message.js'
import { decodeReconfiguration, makeReconfigurationTransaction } from '../../src/lib/core/model/reconfiguration.js'
import { makeBatch, type Transaction, transactionId } from '../../src/lib/core/model/transaction.js'
import type { Rules } from '../../src/lib/core/rules-that-tests-can-disable.js'
import { Signer, type SignerOptions } from '../../src/lib/core/signer.js'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { historyOf, type RunOptions, startRun } from '../../src/lib/simulator/set-up-simulation.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const FAKE = { bls: fake, ed25519: fakeEd25519 }
/** The wall clock at the start of every simulated run. */
const START = 1_700_000_000
const PERIOD = 10
const BASE: Scenario = { ...DEFAULT_SCENARIO, n: 5, txs: 30, windowMs: 60_000, retentionSeconds: PERIOD }

/** A run that the test advances, with the cut-off time and the start of each new epoch. */
function watch(scenario: Partial<Scenario>, options: RunOptions = {}) {
  const renewals = new Map<number, { cutOff: number; at: number }>()
  const proposed = new Set<string>()
  const sent: string[] = []
  const replies: Extract<Effect, { type: 'reply' }>[] = []
  const onEffect = (_: number, effect: Effect) => {
    if (effect.type === 'send') sent.push(effect.message.type)
    if (effect.type === 'reply') replies.push(effect)
    if (effect.type === 'persist' && effect.record.type === 'batch' && isReconfiguration(effect.record.batch.keys))
      proposed.add(effect.record.batch.id)
    if (effect.type !== 'execute' || !isReconfiguration(effect.executed.batch.keys)) return
    const { epoch, step } = decodeReconfiguration(effect.executed.batch.transactions[0] as Transaction)
    if (step.type === 'renew' && !renewals.has(epoch)) renewals.set(epoch, { cutOff: step.time, at: time() })
  }
  const run = startRun({ ...BASE, ...scenario }, { countBytes: false, viewer: { sent() {}, onEffect }, ...options })
  const { timeline, hosts } = run.world
  const time = () => START + timeline.now / 1000
  return {
    run,
    proposed,
    sent,
    replies,
    time,
    journal: (host: number) => hosts[host]?.journal as Journal,
    submit(host: number, transaction: Transaction): string {
      hosts[host]?.deliver({ type: 'submit', requests: [{ requestId: -1, transaction }], time: Math.floor(time()) })
      return transactionId(run.manifest.clusterId, transaction)
    },
    /** Runs until this many seconds after the start, and returns the renewals so far. */
    until(seconds: number) {
      timeline.at(seconds * 1000, () => {})
      while (timeline.nextAt <= seconds * 1000) timeline.step()
      return [...renewals.values()]
    },
  }
}

function transactionWith(expiry: number | null, deps = ['key']): Transaction {
  return { deps, payload: Uint8Array.of(7), client: null, nonce: Uint8Array.of(1), expiry, signature: null }
}

/** The shortest interval between two consecutive times. */
function shortestGap(times: readonly number[]): number {
  return Math.min(...times.slice(1).map((time, i) => time - (times[i] ?? 0)))
}

type Step = (event: Event, honest: (event: Event) => Effect[]) => Effect[]

/** Options under which the signer of host 0 handles each event with `behave`, anew in each epoch. */
function tampered(behave: (signer: Signer, options: SignerOptions) => Step, rules: Partial<Rules> = {}): RunOptions {
  const make = (options: SignerOptions) => {
    const signer = new Signer(options)
    if (options.self !== 0) return signer
    const [honest, step] = [signer.step.bind(signer), behave(signer, options)]
    signer.step = (event) => step(event, honest)
    return signer
  }
  return { make, rules, byzantineSigners: new Set([0]) }
}

/**
 * A Byzantine signer that asks for approvals of the cut-off time that `choose` returns at every
 * tick, and submits what a quorum approves if `submits` is set.
 */
function requesting(choose: (time: number, renewedAt: number) => number, rules: Partial<Rules>, submits = true) {
  return tampered(({ journal }) => {
    const approvals = new Map<number, Map<number, Uint8Array>>()
    let isSubmitted = !submits
    return (event, honest) => {
      const { manifest, epochs } = journal
      if (event.type === 'message' && event.message.type === 'renewal-approval') {
        const { time, signature } = event.message
        const held = (approvals.get(time) ?? new Map()).set(event.from, signature)
        approvals.set(time, held)
        if (held.size < manifest.quorum || isSubmitted) return []
        isSubmitted = true
        const step = { type: 'renew', time } as const
        const transaction = makeReconfigurationTransaction(FAKE, manifest, step, held, Uint8Array.of(1), 2)
        const requests = transaction ? [{ requestId: -1, transaction }] : []
        return honest({ type: 'submit', now: event.now, requests, time })
      }
      const effects = honest(event).filter((one) => one.type !== 'send' || !one.message.type.startsWith('renewal'))
      if (event.type !== 'tick' || event.time === undefined) return effects
      const time = choose(event.time, epochs.renewedAt)
      const message = { type: 'renewal-request', epoch: manifest.epoch, time } as const
      return [...[1, 2, 3, 4].map((to): Effect => ({ type: 'send', to, message })), ...effects]
    }
  }, rules)
}

test('under load, one signer starts an epoch per period, and an idle cluster stops', () => {
  const { until, proposed, run } = watch({})
  const renewals = until(75)
  assert.ok(renewals.length >= 6, `${renewals.length} renewals`)
  assert.ok(shortestGap(renewals.map(({ cutOff }) => cutOff)) >= PERIOD)
  assert.ok(renewals.every(({ cutOff, at }) => cutOff < at))
  assert.is(proposed.size, renewals.length)
  assert.is(until(130).length, renewals.length)
  assert.ok(run.world.isDone)
  assert.equal(findViolations(historyOf(run)), [])
})

test('a cluster without retention never sends the messages, and a new idle one starts no epoch', () => {
  for (const scenario of [{ retentionSeconds: 0, txs: 3 }, { txs: 0 }]) {
    const { until, sent } = watch(scenario)
    assert.equal([until(40), sent.filter((type) => type.startsWith('renewal'))], [[], []])
  }
})

test('epochs continue while n − q signers are down and the others restart in turn', () => {
  const { until, run } = watch({})
  const { faultInjector, hosts } = run.world
  faultInjector.plan([{ type: 'crash', signer: 0, atMs: 1, backAfterMs: null }])
  for (let second = 2; second < 60; second += 2) {
    until(second)
    const host = hosts[1 + ((second / 2) % 4)]
    // This restarts the signer from its records at once.
    if (host) faultInjector.nextEpoch(host.index)
  }
  assert.ok(until(62).length >= 4)
})

for (const offset of [-1_000_000, 1_000_000])
  test(`a clock that is wrong by ${offset} s neither moves nor prevents the cut-offs`, () => {
    const wrong: Step = (event, honest) =>
      honest('time' in event ? { ...event, time: (event.time ?? 0) + offset } : event)
    const renewals = watch(
      {},
      tampered(() => wrong),
    ).until(62)
    assert.ok(renewals.length >= 4 && renewals.length <= 7, `${renewals.length} renewals`)
    assert.ok(renewals.every(({ cutOff, at }) => cutOff < at && cutOff > at - PERIOD))
  })

test('cutOffPassed: a Byzantine signer cannot move the cut-off into the future', () => {
  const isAhead = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((time) => time + 3600, rules),
    )
      .until(5)
      .some(({ cutOff, at }) => cutOff > at)
  assert.equal([isAhead({}), isAhead({ cutOffPassed: false })], [false, true])
})

test('cutOffsApart: a Byzantine signer cannot start epochs more often than once per period', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((time) => time - 4, rules),
    ).until(25).length
  assert.is(count({}), 3)
  assert.ok(count({ cutOffsApart: false }) > 5)
})

test('cutOffRecent: a Byzantine signer cannot make up for the epochs of an idle time', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      { txs: 0 },
      requesting((_, renewedAt) => renewedAt + PERIOD, rules),
    ).until(PERIOD).length
  assert.is(count({}), 0)
  assert.ok(count({ cutOffRecent: false }) > 2)
})

test('yieldsOnce: a Byzantine signer that collects approvals and never submits prevents nothing', () => {
  const count = (rules: Partial<Rules>) =>
    watch(
      {},
      requesting((time) => time - 4, rules, false),
    ).until(62).length
  assert.ok(count({}) >= 3)
  assert.ok(count({ yieldsOnce: false }) <= 1)
})

test('a transaction that expires late or never is rejected with the reason', () => {
  const { submit, replies, until } = watch({ txs: 0 })
  for (const expiry of [null, START + 3600]) submit(1, transactionWith(expiry))
  until(1)
  const [never = '', late = ''] = replies.map((reply) => (reply.status === 'rejected' ? reply.reason : ''))
  assert.match(never, /needs an expiry; give it one at most 60 s from now/)
  assert.match(late, /too far ahead/)
})

/** Makes host 0 propose a batch with this transaction, which it would reject as an honest signer. */
function proposing(next: () => Transaction | undefined, rules: Partial<Rules> = {}): RunOptions {
  return tampered(
    ({ journal }, { linkSecretKey }) =>
      (event, honest) => {
        const transaction = event.type === 'tick' ? next() : undefined
        if (!transaction) return honest(event)
        const { clusterId, epoch } = journal.manifest
        // The timestamp is the signer's own choice, so it is no protection.
        const time = (transaction.expiry ?? START) - 1
        const body = { epoch, initiator: 0, sequence: journal.nextSequence(0), time, transactions: [transaction] }
        const batch = makeBatch(fakeEd25519, clusterId, linkSecretKey, body)
        const message: Message = { type: 'propose', batch, reference: { heights: new Map(), pending: [] } }
        return [...[1, 2, 3, 4].map((to): Effect => ({ type: 'send', to, message })), ...honest(event)]
      },
    rules,
  )
}

for (const expiry of [null, START + 3600])
  test(`expiriesBounded: a Byzantine root signer cannot order a transaction with the expiry ${expiry}`, () => {
    const isExecuted = (rules: Partial<Rules>) => {
      const left = [transactionWith(expiry)]
      const txId = (clusterId: string) => transactionId(clusterId, transactionWith(expiry))
      const { until, journal, run } = watch(
        { txs: 0 },
        proposing(() => left.pop(), rules),
      )
      until(15)
      return journal(1).hasExecuted(txId(run.manifest.clusterId))
    }
    assert.equal([isExecuted({}), isExecuted({ expiriesBounded: false })], [false, true])
  })

test('ids and old epochs are discarded, and a replay after that is not executed', () => {
  const replays: Transaction[] = []
  const { until, submit, journal, run } = watch(
    { txs: 40, windowMs: 90_000, snapshotEvery: 2 },
    proposing(() => replays.pop()),
  )
  const transactions = [transactionWith(START + 20), transactionWith(START + 20, [])]
  const txIds = transactions.map((transaction) => submit(1, transaction))
  const held = () => txIds.map((txId) => journal(1).hasExecuted(txId))
  until(10)
  assert.equal(held(), [true, true])
  until(95)
  assert.equal(held(), [false, false])
  const { manifest, epochs } = journal(1)
  assert.ok(manifest.epoch >= 8 && epochs.reconfigurations.length <= 4, `${epochs.reconfigurations.length} are listed`)
  assert.is(epochs.chain.length, 1)
  for (const [i, transaction] of transactions.entries()) {
    replays.push(transaction)
    until(115 + 20 * i)
  }
  const { batches, signers } = run.world.recorder
  for (const txId of txIds) {
    const executions = signers[1]?.executed.filter(({ batchId }) => batches.get(batchId)?.transactions.includes(txId))
    assert.equal(
      executions?.map(({ applied }) => applied.includes(txId)),
      [true, false],
    )
  }
})

const FAULTS: readonly Partial<Scenario>[] = [
  { crashes: 1, restarts: 2, loss: 0.05, bytes: true },
  { liars: 1, deltaMs: 50, peers: 1 },
  { evicts: 1, admits: 1, renews: 1, jumps: 1 },
]

test('runs with faults and with operators’ reconfigurations keep all invariants', () => {
  for (const [i, faults] of FAULTS.entries()) {
    const scenario = { ...BASE, txs: 12, windowMs: 15_000, retentionSeconds: 3, seed: i + 1, ...faults }
    const { verdict, violations, command } = simulate(scenario, { countBytes: false })
    assert.equal([verdict, violations], ['ok', []], command)
  }
})

test.run()
