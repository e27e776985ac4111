/**
 * The twins attack: two instances of one signer run with the same keys, and each talks to half of
 * the other signers. Both instances follow the protocol; the Byzantine behaviour is that there are
 * two. After a restart, both start from the records of the first.
 */
import type { Id } from '../../base/bytes.js'
import type { Effect, Event, ExecutedBatch } from '../core/events-and-effects.js'
import type { Journal } from '../core/journal/journal.js'
import type { DurableRecord } from '../model/write-ahead-log-records.js'
import type { CorruptibleSigner } from './byzantine-signer.js'

/** The name of this attack. It is not in `STRATEGIES`, because it does not rewrite messages. */
export const TWIN = 'twin'

/** Two honest signers with one identity. */
export class Twins implements CorruptibleSigner {
  /** The signers to which at least one twin is connected. */
  readonly connected = new Set<number>()
  readonly #first: CorruptibleSigner
  readonly #second: CorruptibleSigner
  readonly #executed = new Set<Id>()

  constructor(first: CorruptibleSigner, second: CorruptibleSigner) {
    this.#first = first
    this.#second = second
  }

  get journal(): Journal {
    return this.#first.journal
  }

  get wakeAt(): number | undefined {
    const both = [this.#first.wakeAt, this.#second.wakeAt].filter((at) => at !== undefined)
    return both.length === 0 ? undefined : Math.min(...both)
  }

  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    const all = [...records]
    this.#second.restore(all)
    const executed = this.#first.restore(all)
    for (const { batch } of executed) this.#executed.add(batch.id)
    return executed
  }

  step(event: Event): Effect[] {
    if (event.type === 'connected') this.connected.add(event.signer)
    if (event.type === 'disconnected') this.connected.delete(event.signer)
    return [this.#first, this.#second].flatMap((twin) => {
      const isFirst = twin === this.#first
      const received = eventFor(isFirst, event)
      return received ? twin.step(received).filter((effect) => this.#shouldPerform(isFirst, effect)) : []
    })
  }

  /**
   * Whether an effect of a twin is performed. Each twin sends only to its half of the signers, only
   * the first writes records, and a batch that both execute is reported once.
   */
  #shouldPerform(isFirst: boolean, effect: Effect): boolean {
    switch (effect.type) {
      case 'send':
        return isOf(isFirst, effect.to)
      case 'persist':
        return isFirst
      case 'execute': {
        const { id } = effect.executed.batch
        if (this.#executed.has(id)) return false
        this.#executed.add(id)
        return true
      }
      default:
        return true
    }
  }
}

/** Returns the event as one twin receives it, or undefined if it is meant for the other twin. */
function eventFor(isFirst: boolean, event: Event): Event | undefined {
  switch (event.type) {
    case 'message':
      return isOf(isFirst, event.from) ? event : undefined
    case 'connected':
    case 'disconnected':
      return isOf(isFirst, event.signer) ? event : undefined
    case 'submit': {
      const requests = event.requests.filter(({ requestId }) => isOf(isFirst, requestId))
      return requests.length > 0 ? { ...event, requests } : undefined
    }
    default:
      return event
  }
}

const isOf = (isFirst: boolean, number: number): boolean => (number % 2 === 0) === isFirst
