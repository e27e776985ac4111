/**
 * Verifies, records and supplies closing certificates (protocol/epochs.md, *Closing the epoch*).
 * Signers and peers both need the closing certificate before they can execute a fence.
 * `membership/close-epoch.ts` assembles it.
 */

import { type ClosingCertificate, validateClosingCertificate } from '../../model/epoch-closing-certificate.js'
import type { MessageOf } from '../../model/message.js'
import type { ExecutedBatch } from '../events-and-effects.js'
import type { Journal } from '../journal/journal.js'
import type { NodeContext } from '../node-context.js'

export class ClosingCertificates {
  #verified: ClosingCertificate | undefined

  constructor(private readonly ctx: NodeContext) {}

  /** The valid closing certificate of the current epoch, if this node has one. */
  get held(): ClosingCertificate | undefined {
    return this.ctx.journal.closing ?? this.#verified
  }

  /** Keeps a certificate for `record` if it is valid. Otherwise returns the reason why not. */
  receive(closing: ClosingCertificate): string | undefined {
    const { crypto, manifest, rules } = this.ctx
    if (closing.epoch !== manifest.epoch || this.held) return undefined
    const problem = rules.closingVerified ? validateClosingCertificate(crypto, manifest, closing) : undefined
    if (problem === undefined) this.#verified = closing
    return problem
  }

  /**
   * Records the certificate once its fence is committed, and returns the batches that are executed
   * as a result. A committed fence keeps the node from taking a snapshot until it has executed the
   * fence, so a snapshot never has to contain a closing certificate.
   */
  record(): ExecutedBatch[] {
    const { journal } = this.ctx
    const closing = this.#verified
    if (!closing || journal.closing || !journal.isDecided(closing.batchId)) return []
    return this.ctx.persistAndExecute({ type: 'closing', closing })
  }
}

/**
 * Returns the closing certificate that a node needs next if it has executed this many batches. That
 * is the case if the next batch of the local execution order is a fence.
 */
export function closedMessageAt(journal: Journal, executed: number): MessageOf<'closed'> | undefined {
  const [next] = journal.logs.from(executed, executed + 1)
  if (next === undefined) return undefined
  const endsEpoch =
    next === journal.closingReconfiguration || journal.epochs.reconfigurations.some(({ batchId }) => batchId === next)
  const closing = endsEpoch ? journal.get(next)?.closing : undefined
  return closing && { type: 'closed', closing }
}
