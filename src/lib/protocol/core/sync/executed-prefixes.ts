/**
 * Lets a node tell each signer what it has executed: a prefix of that signer's log
 * (protocol/reads.md, READ-25). A watermark would not do, because a Byzantine root signer can give two
 * batches one sequence number. Nor would the positions of log synchronization, because they include
 * unexecuted batches, and can outlast a change in the order of a signer's log.
 */
import type { Id } from '../../../base/bytes.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { NodeContext } from '../node-context.js'

export type LogPrefix = NonNullable<MessageOf<'news-request'>['prefix']>
type LogPart = NonNullable<MessageOf<'news'>['log']>

/** Returns the batches that follow a prefix of this node's log, as far as they fit into a page. */
export function logAfter({ journal: { logs, epochStartPosition }, runId }: NodeContext, prefix: LogPrefix): LogPart {
  // In an earlier run, other batches may have been at these positions.
  const from = Math.max(epochStartPosition, prefix.run === runId ? Math.min(prefix.length, logs.count) : 0)
  return { run: runId, from, ids: logs.from(from, from + LIMITS.idsPerPage) }
}

export class ExecutedPrefixes {
  /** The latest part of each signer's log. This node has executed all batches before it. */
  readonly #parts = new Map<number, LogPart>()

  constructor(private readonly isExecuted: (batchId: Id) => boolean) {}

  /** Returns undefined if the signer has not sent a part of its log yet. */
  of(signer: number): LogPrefix | undefined {
    const part = this.#parts.get(signer)
    if (!part) return undefined
    const missing = part.ids.findIndex((batchId) => !this.isExecuted(batchId))
    const count = missing < 0 ? part.ids.length : missing
    this.#parts.set(signer, { run: part.run, from: part.from + count, ids: part.ids.slice(count) })
    return { run: part.run, length: part.from + count }
  }

  /** Returns whether the part has made the signer's prefix longer. */
  add(signer: number, part: LogPart): boolean {
    const before = this.of(signer)
    this.#parts.set(signer, part)
    return (this.of(signer)?.length ?? 0) > (before?.run === part.run ? before.length : 0)
  }
}
