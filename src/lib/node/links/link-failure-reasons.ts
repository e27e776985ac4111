/**
 * Remembers why a node has no link to a signer, for the node's status and log. A signer may be down
 * for hours and may choose the text of its rejections, so the number of log lines is limited.
 */

import { safeReason } from '../../base/sanitize-output.js'
import { isLastingLinkFailure } from '../../protocol/contract/parsed-messages.js'
import type { LinkProblem } from '../../protocol/contract/status.js'
import type { TransportLog } from './transport-options.js'

/** Link failures are normal while signers start, so they cause a warning only after this time. */
const GRACE_MS = 3_000
/** In this period each reason is logged once, and at most `MAX_WARNINGS` reasons for a signer. */
const PERIOD_MS = 60 * 60 * 1000
const MAX_WARNINGS = 5

/** The time during which a signer has no link. */
interface Outage {
  startedAt: number
  reason: string
  periodStartedAt: number
  /** The reasons that were logged as warnings in this period. */
  warned: Set<string>
}

export class LinkProblems {
  /** Called with the reason of each attempt that failed after the signer had proved its key. */
  onRefused: ((reason: string) => void) | undefined
  readonly #outages = new Map<number, Outage>()

  constructor(
    private readonly log: TransportLog | undefined,
    private readonly now: () => number = () => performance.now(),
  ) {}

  /** Records a failed attempt to link to the signer at `url`. */
  record(signer: number, url: URL | undefined, text: string, isAuthenticated = false): void {
    const now = this.now()
    const reason = safeReason(text)
    const outage = this.#outages.get(signer) ?? { startedAt: now, reason: '', periodStartedAt: now, warned: new Set() }
    this.#outages.set(signer, outage)
    if (now - outage.periodStartedAt >= PERIOD_MS) {
      outage.periodStartedAt = now
      outage.warned.clear()
    }
    const fields = { signer, address: url?.origin, reason }
    const isPersistent = isLastingLinkFailure(reason) || now - outage.startedAt >= GRACE_MS
    if (isPersistent && !outage.warned.has(reason) && outage.warned.size < MAX_WARNINGS) {
      outage.warned.add(reason)
      this.log?.warn(fields, 'no link')
    } else if (reason !== outage.reason) this.log?.debug(fields, 'no link')
    outage.reason = reason
    if (isAuthenticated) this.onRefused?.(reason)
  }

  /** Ends the outage of a signer, because its link is open. */
  clear(signer: number): void {
    this.#outages.delete(signer)
  }

  /** Returns the current link problems, sorted by signer index. */
  list(): LinkProblem[] {
    return [...this.#outages].map(([signer, { reason }]) => ({ signer, reason })).sort((a, b) => a.signer - b.signer)
  }
}
