/**
 * Serves pages of the local log to nodes that are catching up (protocol/catch-up.md, *Fetching and
 * catching up*).
 */

import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { ConnectionMap } from '../connections.js'
import type { Journal } from '../journal/journal.js'
import type { NodeContext } from '../node-context.js'

/** The maximum number of log pages sent in response to one request. */
export const MAX_PAGES_PER_RESPONSE = 4

/**
 * Returns the page of the log that starts at position `from`. The page is empty if the log ends
 * there. If that part of the log was garbage-collected, the page lists only the reconfiguration at
 * the garbage-collection boundary, and marks that reconfiguration as pruned.
 */
export function pageOf({ logs, pruned }: Journal, from: number): MessageOf<'page'> {
  return {
    type: 'page',
    from,
    ids: from < logs.first ? logs.horizonBatchIds : logs.from(from, from + LIMITS.idsPerPage),
    executed: logs.count,
    pruned,
  }
}

/** A range of log positions and the time at which it was sent. */
interface SentRange {
  from: number
  to: number
  at: number
}

export class LogPages {
  /** The range of the log most recently sent to each signer. */
  readonly #sent: ConnectionMap<SentRange>

  constructor(private readonly ctx: NodeContext) {
    this.#sent = new ConnectionMap(ctx.connections, 'open')
  }

  /** Sends the log from position `from`, skipping pages that may still be in flight. */
  send(to: number, from: number): void {
    const { now, journal } = this.ctx
    const sent = this.#sent.get(to)
    const part = sent && this.#isInFlight(sent, from) ? sent : { from, to: from, at: now }
    this.#sent.set(to, part)
    for (let pages = 0; pages < MAX_PAGES_PER_RESPONSE; pages++) {
      const page = pageOf(journal, part.to)
      if (page.ids.length === 0) return
      this.ctx.send(to, page)
      part.to += page.ids.length
      if (page.ids.length < LIMITS.idsPerPage) return
    }
  }

  #isInFlight(sent: SentRange, from: number): boolean {
    const { now, manifest } = this.ctx
    if (from === sent.from) return now < sent.at + manifest.timing.catchUpWaitMs
    // Several pages are sent at once. After processing one of them, the receiver may request the
    // next page although that page is already in flight.
    const isNext = from > sent.from && from < sent.to && (from - sent.from) % LIMITS.idsPerPage === 0
    return isNext && now < sent.at + manifest.timing.hopTimeoutMs
  }
}
