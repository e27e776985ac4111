import { fake, fakeEd25519 } from '../../src/lib/base/bls/fake-signatures.js'
import type { Effect, Event } from '../../src/lib/protocol/core/events-and-effects.js'
import type { Journal } from '../../src/lib/protocol/core/journal/journal.js'
import type { Rules } from '../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { Signer, type SignerOptions } from '../../src/lib/protocol/core/signer.js'
import { isReconfiguration } from '../../src/lib/protocol/model/dependency-keys.js'
import type { Message } from '../../src/lib/protocol/model/message.js'
import { decodeReconfiguration, makeReconfigurationTransaction } from '../../src/lib/protocol/model/reconfiguration.js'
import { makeBatch, type Transaction, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, startRun } from '../../src/lib/simulator/set-up-simulation.js'

const FAKE = { bls: fake, ed25519: fakeEd25519 }
/** The wall clock at the start of every simulated run. */
export const START = 1_700_000_000
/** The retention period of the runs, in seconds. */
export const PERIOD = 10
const BASE: Scenario = { ...DEFAULT_SCENARIO, n: 5, txs: 30, windowMs: 60_000, retentionSeconds: PERIOD }

/** A run that the test advances, with the cut-off time and the start of each new epoch. */
export function watch(scenario: Partial<Scenario>, options: RunOptions = {}) {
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

/** Returns the same transaction for the same arguments. */
export function transactionWith(expiry: number | null, deps = ['key']): Transaction {
  return { deps, payload: Uint8Array.of(7), client: null, nonce: Uint8Array.of(1), expiry, signature: null }
}

/** The shortest interval between two consecutive times. */
export function shortestGap(times: readonly number[]): number {
  return Math.min(...times.slice(1).map((time, i) => time - (times[i] ?? 0)))
}

/** Handles an event in place of a signer. `honest` is the signer's own handler. */
export type Step = (event: Event, honest: (event: Event) => Effect[]) => Effect[]

/** Options under which the signer of host 0 handles each event with `behave`, anew in each epoch. */
export function tampered(
  behave: (signer: Signer, options: SignerOptions) => Step,
  rules: Partial<Rules> = {},
): RunOptions {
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
export function requesting(choose: (time: number, renewedAt: number) => number, rules: Partial<Rules>, submits = true) {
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

/** Makes host 0 propose a batch with this transaction, which it would reject as an honest signer. */
export function proposing(next: () => Transaction | undefined, rules: Partial<Rules> = {}): RunOptions {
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
