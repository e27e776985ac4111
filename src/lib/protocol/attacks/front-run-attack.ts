/**
 * The attack `front-run`. For each transaction that the attacker sees, it submits a rival
 * (`rival-transactions.ts`) ahead of that transaction. It sends its own batches straight to all
 * signers instead of down the tree, and holds back the batches that contain a victim. With fair
 * order, it also relays only the rival, and falsifies and selects reports (`biased-reports.ts`).
 */
import type { Id } from '../../base/bytes.js'
import type { Effect, Event, ExecutedBatch } from '../core/events-and-effects.js'
import type { Journal } from '../core/journal/journal.js'
import type { Signer, SignerOptions } from '../core/signer.js'
import { type Transaction, transactionId } from '../model/transaction.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'
import { BiasedReports } from './biased-reports.js'
import type { CorruptibleSigner } from './byzantine-signer.js'
import { Rivals } from './rival-transactions.js'

export const FRONT_RUN = 'front-run'

/** How long the attacker holds back a victim's batch. A longer delay would make it a suspect. */
const HOLD_MS = 100
/** The request id of all rivals. No client waits for their replies. */
const RIVAL_REQUEST = -1

type MessageEvent = Extract<Event, { type: 'message' }>
type TimedEvent = Extract<Event, { type: 'message' | 'submit' | 'tick' }>

export class FrontRunner implements CorruptibleSigner {
  readonly #rivals: Rivals
  readonly #reports: BiasedReports | undefined
  /** The PROPOSE messages that are held back, oldest first. */
  readonly #held: (Pick<MessageEvent, 'from' | 'message'> & { until: number })[] = []
  #hasStopped = false

  constructor(
    private readonly signer: Signer,
    options: SignerOptions,
  ) {
    const { fairProposer } = signer.components
    this.#rivals = new Rivals(options.crypto.ed25519, options.manifest.clusterId)
    this.#reports = fairProposer && new BiasedReports(signer, options, fairProposer.pool, this.#rivals)
  }

  get journal(): Journal {
    return this.signer.journal
  }

  get connected(): ReadonlySet<number> {
    return this.signer.connected
  }

  get wakeAt(): number | undefined {
    const times = [this.signer.wakeAt, this.#held[0]?.until, this.#reports?.wakeAt].filter((at) => at !== undefined)
    return this.#hasStopped || times.length === 0 ? undefined : Math.min(...times)
  }

  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    return this.signer.restore(records)
  }

  step(event: Event): Effect[] {
    const isTimed = event.type === 'message' || event.type === 'submit' || event.type === 'tick'
    const mayAttack = isTimed && this.signer.isInSignerSet && !this.#hasStopped
    const effects = mayAttack ? this.#attack(event) : this.signer.step(event)
    const last = effects.findIndex(({ type }) => type === 'next-epoch' || type === 'start-over')
    if (last < 0) return effects
    this.#hasStopped = true
    return effects.slice(0, last + 1)
  }

  #attack(event: TimedEvent): Effect[] {
    const { now, time } = event
    const clock = time === undefined ? { now } : { now, time }
    // A tick sets the signer's clock, and returns the effects of direct calls to its components.
    const tick = () => this.#step({ type: 'tick', ...clock })
    const effects = tick()
    const victims = this.#victimsAmong(transactionsOf(event))
    if (victims.length > 0) {
      const { fairProposer, proposer } = this.signer.components
      const rivals = victims.map((victim) => ({ requestId: RIVAL_REQUEST, transaction: this.#rivals.rivalOf(victim) }))
      ;(fairProposer ?? proposer).submit(rivals)
    }
    effects.push(...this.#deliver(event, victims.length > 0))
    while (this.#held[0] && this.#held[0].until <= now) {
      const { from, message } = this.#held[0]
      this.#held.shift()
      effects.push(...this.#step({ type: 'message', from, message, ...clock }))
    }
    return [...effects, ...(this.#reports?.poll(now, effects) ?? []), ...tick()]
  }

  /** Passes an event to the honest signer, unless the attack holds it back or handles it. */
  #deliver(event: TimedEvent, hasVictims: boolean): Effect[] {
    // The signer does not relay a transaction of which it believes that all signers have it.
    if (event.type !== 'message') return this.#step(event.type === 'submit' ? { ...event, isSentToAll: true } : event)
    const { from, message, now } = event
    if (message.type !== 'propose' || !hasVictims) return this.#reports?.receive(event) ?? this.#step(event)
    this.#held.push({ from, message, until: now + HOLD_MS })
    return []
  }

  /** Returns the unexecuted victims that do not follow their rivals in this list. */
  #victimsAmong(transactions: readonly Transaction[]): Transaction[] {
    const overtaken = new Set<Id | undefined>()
    return transactions.filter((transaction) => {
      overtaken.add(this.#rivals.victimIdOf(transaction))
      const txId = transactionId(this.journal.manifest.clusterId, transaction)
      return this.#rivals.isVictim(transaction) && !overtaken.has(txId) && !this.journal.hasExecuted(txId)
    })
  }

  /** Steps the honest signer, and sends each of its new batches to all signers. */
  #step(event: Event): Effect[] {
    const { self, connected } = this.signer
    const effects = this.signer.step(event)
    const unsent = new Set(
      effects.flatMap((effect) =>
        effect.type === 'persist' && effect.record.type === 'batch' && effect.record.batch.initiator === self
          ? [effect.record.batch.id]
          : [],
      ),
    )
    const created = new Set(unsent)
    return effects.flatMap((effect): Effect[] => {
      if (effect.type === 'reply' && effect.requestId === RIVAL_REQUEST) return []
      if (effect.type !== 'send') return [effect]
      const { message } = effect
      // `BiasedReports` builds the batches instead of the honest signer.
      if (message.type === 'report-request') return []
      if (message.type !== 'propose' || !created.has(message.batch.id)) return [effect]
      return unsent.delete(message.batch.id) ? [...connected].map((to) => ({ ...effect, to })) : []
    })
  }
}

/** Returns the transactions that an event shows to a signer. */
function transactionsOf(event: TimedEvent): readonly Transaction[] {
  if (event.type === 'submit') return event.requests.map(({ transaction }) => transaction)
  if (event.type === 'tick') return []
  const { message } = event
  return message.type === 'propose' ? message.batch.transactions : message.type === 'relay' ? message.transactions : []
}
