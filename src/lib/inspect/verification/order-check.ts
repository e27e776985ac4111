/**
 * Compares a list of batches of one epoch with what their certificates state about each other
 * (reference/files.md, *What an order file proves*). Certificates refer to older batches only by
 * the heights of keys, so without the earlier history some questions remain open.
 */
import type { Id } from '../../base/bytes.js'
import type { CertifiedBatch } from '../../protocol/model/order-file.js'
import type { Batch } from '../../protocol/model/transaction.js'
import { countedViews } from '../../protocol/model/vote-set.js'
import type { CountedView } from '../../protocol/model/vote-tally.js'

/** Two batches of an order file, and what their certificates leave open about them. */
export interface OrderDoubt {
  /** `gap`: a batch between them may be missing. `order`: either may have been executed first. */
  type: 'gap' | 'order'
  batchIds: [Id, Id]
  reason: string
}

/** A batch with the views that decided it. A slow certificate's value counts as a fast quorum's. */
interface Decided {
  batch: Batch
  keys: ReadonlySet<string>
  views: CountedView[]
  /** The batches that any of the views lists by id. */
  listed: ReadonlySet<Id>
}

/**
 * Returns the doubts about a list of different batches with valid certificates, and the first two
 * batches that their certificates put in the opposite order.
 */
export function checkOrderOfBatches(
  batches: readonly CertifiedBatch[],
  fastQuorum: number,
): { doubts: OrderDoubt[]; reversed?: [Id, Id] } {
  const byId = new Map(batches.map((one) => [one.batch.id, decidedOf(one, fastQuorum)]))
  const doubts = sequenceGapsIn(batches.map(({ batch }) => batch))
  const latestOnKey = new Map<string, Decided>()
  for (const later of byId.values()) {
    // The previous batches on the keys, each with a key on which something may be missing.
    const previous = new Map<Decided, string | undefined>()
    for (const key of later.keys) {
      const earlier = latestOnKey.get(key)
      if (earlier) previous.set(earlier, hasGap(earlier, later, key) ? key : previous.get(earlier))
      latestOnKey.set(key, later)
    }
    for (const [earlier, gapKey] of previous) {
      const batchIds: [Id, Id] = [earlier.batch.id, later.batch.id]
      const isOmitted = omits(later, earlier, fastQuorum)
      if (isOmitted && !reaches(later, earlier, byId)) return { doubts, reversed: batchIds }
      if (isOmitted || !omits(earlier, later, fastQuorum))
        doubts.push({
          type: 'order',
          batchIds,
          reason: 'their certificates alone do not show which was executed first',
        })
      if (gapKey !== undefined)
        doubts.push({
          type: 'gap',
          batchIds,
          reason: `the later certificate counts more batches on ${gapKey} than the file has`,
        })
    }
  }
  return { doubts }
}

function decidedOf({ batch, certificate }: CertifiedBatch, fastQuorum: number): Decided {
  const views =
    certificate.type === 'fast'
      ? countedViews(certificate.votes)
      : [{ view: { heights: certificate.value.base, pending: certificate.value.predecessors }, count: fastQuorum }]
  return { batch, keys: new Set(batch.keys), views, listed: new Set(views.flatMap(({ view }) => view.pending)) }
}

function heightsOn({ views }: Decided, key: string): number[] {
  return views.map(({ view }) => view.heights.get(key) ?? 0)
}

/** Returns how many batches on a key every view includes. The batch itself is above them. */
function baseOn(decided: Decided, key: string): number {
  return Math.min(...heightsOn(decided, key))
}

/**
 * Whether `other` is certainly no predecessor of `one`: a fast quorum of votes neither lists it,
 * nor has a height at which it could be.
 */
function omits(one: Decided, other: Decided, fastQuorum: number): boolean {
  const shared = other.batch.keys.filter((key) => one.keys.has(key)).map((key) => [key, baseOn(other, key)] as const)
  const omitting = one.views.filter(
    ({ view }) =>
      !view.pending.includes(other.batch.id) && shared.every(([key, base]) => (view.heights.get(key) ?? 0) <= base),
  )
  return omitting.reduce((sum, { count }) => sum + count, 0) >= fastQuorum
}

/** Whether a chain of listed batches leads from one batch to another, as in a dependency cycle. */
function reaches(from: Decided, to: Decided, byId: ReadonlyMap<Id, Decided>): boolean {
  const reached = new Set(from.listed)
  for (const batchId of reached) for (const next of byId.get(batchId)?.listed ?? []) reached.add(next)
  return reached.has(to.batch.id)
}

/** Whether more batches precede `later` on a key than `earlier` and its predecessors explain. */
function hasGap(earlier: Decided, later: Decided, key: string): boolean {
  return baseOn(later, key) > Math.max(...heightsOn(earlier, key)) + earlier.listed.size + 1
}

/** Finds the sequence numbers that are missing between the listed batches of each root signer. */
function sequenceGapsIn(batches: readonly Batch[]): OrderDoubt[] {
  const sorted = batches.toSorted((a, b) => a.initiator - b.initiator || a.sequence - b.sequence)
  return sorted.flatMap(({ id, initiator, sequence }, i): OrderDoubt[] => {
    const previous = sorted[i - 1]
    if (previous?.initiator !== initiator || sequence <= previous.sequence + 1) return []
    const reason = `root signer ${initiator} numbered them ${previous.sequence} and ${sequence}`
    return [{ type: 'gap', batchIds: [previous.id, id], reason }]
  })
}
