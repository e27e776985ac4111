/**
 * The digest with which SYNC identifies a node's executed batches (protocol/catch-up.md, *Comparing
 * logs*). Equal digests only save reading a log, so a node may do without one.
 */
import type { Id } from '../../../base/bytes.js'
import { SET_DIGEST_LEAVES } from '../../../base/set-digest.js'
import type { MessageOf } from '../../model/message.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { Journal } from '../journal/journal.js'

/** Matches the batches of no node. */
const NO_DIGEST = '0'.repeat(64)

/** Returns the digest for this node's own SYNC message. */
export function syncDigestOf(journal: Journal): Id {
  const { logs, epochStartPosition } = journal
  const { start, next } = logs.executedSet
  // After the logs were rebuilt, a whole epoch is outstanding. Each batch hashes its leaf again.
  const outstanding = logs.count - (start === epochStartPosition ? next : epochStartPosition)
  const idsPerLeaf = Math.ceil((logs.count - epochStartPosition) / SET_DIGEST_LEAVES)
  return outstanding * idsPerLeaf > THRESHOLDS.idsHashedPerSync ? NO_DIGEST : journal.executedSet.digest
}

/** Whether the sender of a SYNC message reports exactly the batches that this node has executed. */
export function reportsSameBatches(journal: Journal, { executed, digest }: MessageOf<'sync'>): boolean {
  return executed === journal.logs.count && digest !== NO_DIGEST && digest === syncDigestOf(journal)
}
