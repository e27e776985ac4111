/**
 * Limits the frames that a driver reads from ignored signers (protocol/backstop.md, STALL-1). The
 * core only holds their messages. They could otherwise still keep the processor busy with decoding,
 * with read barriers, and with the requests that the node answers outside the core.
 */
import { getOrAdd } from '../../base/collections.js'
import { MIN_MESSAGE_BYTES } from '../../protocol/core/recovery/ignored-signers.js'
import { THRESHOLDS } from '../../protocol/model/thresholds.js'

/** The rate after the first `ignoredBytes`. It leaves room for latency probes. */
const BYTES_PER_MS = 64

export class IgnoredTraffic {
  /** A budget outlasts its link, or reconnecting would refill it. */
  readonly #budgets = new Map<number, { bytes: number; at: number; hasDropped: boolean }>()

  constructor(readonly ignores: (signer: number) => boolean) {}

  /** Returns whether to read an ignored signer's frame of this length. */
  admits(from: number, length: number, now: number): boolean {
    const { ignoredBytes } = THRESHOLDS
    const budget = getOrAdd(this.#budgets, from, () => ({ bytes: ignoredBytes, at: now, hasDropped: false }))
    budget.bytes = Math.min(ignoredBytes, budget.bytes + BYTES_PER_MS * (now - budget.at))
    budget.at = now
    const bytes = Math.max(length, MIN_MESSAGE_BYTES)
    const fits = bytes <= budget.bytes
    if (fits) budget.bytes -= bytes
    else budget.hasDropped = true
    return fits
  }

  /** Forgets the signers that are heard again, and returns those of them whose frames were lost. */
  takeLinksToReopen(): number[] {
    const signers: number[] = []
    for (const [signer, { hasDropped }] of this.#budgets) {
      if (this.ignores(signer)) continue
      this.#budgets.delete(signer)
      if (hasDropped) signers.push(signer)
    }
    return signers
  }
}
