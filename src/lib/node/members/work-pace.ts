/** Keeps one sender of lists or requests from taking more than a fifth of a signer's time. */
import { setTimeout as sleep } from 'node:timers/promises'
import { dropOldest, getOrAdd } from '../../base/collections.js'
import { createSerialQueue, type SerialQueue } from '../../system/serial-queue.js'

/** A sender pays off each millisecond of work in this many. */
const COST_FACTOR = 5
/** A sender may have this much debt before it must wait, so that honest ones hardly ever do. */
const FREE_DEBT_MS = 2000
const MAX_SENDERS = 8192

export class WorkPace {
  readonly #senders = new Map<string, { queue: SerialQueue; paidOffAt: number }>()

  /** Runs the work of each sender one at a time. */
  readonly run = <T>(name: string, work: () => Promise<T>): Promise<T> => {
    const sender = getOrAdd(this.#senders, name, () => ({ queue: createSerialQueue(), paidOffAt: 0 }))
    dropOldest(this.#senders, MAX_SENDERS)
    return sender.queue(async () => {
      const restMs = sender.paidOffAt - performance.now() - FREE_DEBT_MS
      if (restMs > 0) await sleep(restMs, undefined, { ref: false })
      const startedAt = performance.now()
      try {
        return await work()
      } finally {
        sender.paidOffAt = Math.max(sender.paidOffAt, startedAt) + COST_FACTOR * (performance.now() - startedAt)
      }
    })
  }
}
