/**
 * Builds LOGS-REQUEST and LOGS, and evaluates their watermarks (protocol/guard.md, RESTART-3 to RESTART-5).
 * A watermark has an entry for each signer, so a restart of a wide process would take n³ steps. Its signers
 * therefore reuse each result until they execute another batch, and the driver encodes a reused message once.
 */
import type { Id } from '../../../base/bytes.js'
import type { ExecutedWatermark } from '../../model/executed-batches-watermark.js'
import type { MessageOf } from '../../model/message.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import { computeWatermark } from '../journal/compute-executed-watermark.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The latest results for a log of `executed` batches. */
interface Results {
  readonly executed: number
  request?: MessageOf<'logs-request'> | undefined
  response?: MessageOf<'logs'>
  outside?: { reached: ExecutedWatermark; count: number; ids: readonly Id[] | undefined }
}

export class LogSummaries {
  #kept: Results | undefined

  constructor(private readonly ctx: Pick<SignerContext, 'journal' | 'slowdown'>) {}

  get #results(): Results {
    const executed = this.ctx.journal.logs.count
    if (this.ctx.slowdown === 1) return { executed }
    if (this.#kept?.executed !== executed) this.#kept = { executed }
    return this.#kept
  }

  /** Returns the request with this signer's watermark, or undefined if it has none. */
  request(): MessageOf<'logs-request'> | undefined {
    const results = this.#results
    if (results.request) return results.request
    const reached = computeWatermark(this.ctx.journal)
    results.request = reached && { type: 'logs-request', reached }
    return results.request
  }

  response(reached: ExecutedWatermark, digest: Id): MessageOf<'logs'> {
    const results = this.#results
    if (results.response?.whole?.reached !== reached || results.response.whole.digest !== digest)
      results.response = { type: 'logs', whole: { reached, digest } }
    return results.response
  }

  /**
   * Returns those of the first `count` local batches that `reached` (another signer's executed
   * watermark) does not cover. Returns undefined if there are more than `THRESHOLDS.logDifference`.
   */
  executedOutside(reached: ExecutedWatermark, count: number): readonly Id[] | undefined {
    const results = this.#results
    if (results.outside?.reached !== reached || results.outside.count !== count)
      results.outside = { reached, count, ids: this.#findOutside(reached, count) }
    return results.outside.ids
  }

  #findOutside(reached: ExecutedWatermark, count: number): Id[] | undefined {
    const { journal } = this.ctx
    const later: Id[] = []
    for (const batchId of journal.executedOutside(reached))
      if ((journal.logs.positionOf(batchId) ?? 0) < count && later.push(batchId) > THRESHOLDS.logDifference)
        return undefined
    return later
  }
}
