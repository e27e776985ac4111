/** The pages of the own log that others ask for (protocol.md, *Fetching and catching up*). */
import type { FollowerContext } from '../follower-context.js'
import type { Journal } from '../journal/journal.js'
import { LIMITS } from '../model/limits.js'
import type { MessageOf } from '../model/message.js'

/** Pages that answer one question, if the log is that long. */
export const PAGES_AT_ONCE = 4

/**
 * The page of a log from a place on; without ids if the log ends there. Who has forgotten that
 * place names the renewal in its stead, which is pruned too.
 */
export function pageOf({ logs, pruned }: Journal, from: number): MessageOf<'page'> {
  return {
    type: 'page',
    from,
    ids: from < logs.first ? logs.forgotten : logs.from(from, from + LIMITS.idsPerPage),
    executed: logs.count,
    pruned,
  }
}

/** A part of the log, and when it was sent. */
interface Part {
  from: number
  to: number
  at: number
}

export class LogPages {
  /** The part last sent to each signer. */
  readonly #sent = new Map<number, Part>()

  constructor(private readonly ctx: FollowerContext) {}

  /** Sends the log from a place on, without what may be on its way already. */
  send(to: number, from: number): void {
    const { now, journal } = this.ctx
    const sent = this.#sent.get(to)
    const part = sent && this.#isUnderWay(sent, from) ? sent : { from, to: from, at: now }
    this.#sent.set(to, part)
    for (let pages = 0; pages < PAGES_AT_ONCE; pages++) {
      const page = pageOf(journal, part.to)
      if (page.ids.length === 0) return
      this.ctx.send(to, page)
      part.to += page.ids.length
      if (page.ids.length < LIMITS.idsPerPage) return
    }
  }

  #isUnderWay(sent: Part, from: number): boolean {
    const { now, manifest } = this.ctx
    if (from === sent.from) return now < sent.at + manifest.timing.catchUpWaitMs
    // A member that has read one of several pages asks for the next one.
    const isNext = from > sent.from && from < sent.to && (from - sent.from) % LIMITS.idsPerPage === 0
    return isNext && now < sent.at + manifest.timing.hopTimeoutMs
  }

  disconnected(signer: number): void {
    this.#sent.delete(signer)
  }
}
