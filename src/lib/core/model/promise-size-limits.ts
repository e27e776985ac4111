/**
 * Limits the size of promises (protocol/recovery.md, *Recovery*), because the coordinator must fit
 * a quorum of promises into one ORDER message. Each promise has a byte budget for its
 * justifications, which prove that conflicting batches must be ordered first. If the promises
 * together are still too large, the largest promises are left out.
 */
import type { Id } from '../../base/bytes.js'
import { toCbor } from '../../base/codec.js'
import { viewCodec } from './arrival-view.js'
import { type Justification, justificationCodec, justifiedBatchId, stripJustification } from './certificate.js'
import type { SignedPromise } from './message.js'
import { LIMITS } from './protocol-limits.js'
import { valueCodec } from './vote-tally.js'

/**
 * The estimated encoded sizes of a promise, in bytes: its fixed part, and each conflicting batch
 * (blocker) that it lists.
 */
const STATEMENT_BYTES = 256
const BLOCKER_BYTES = 34

/**
 * When the size of a promise is computed, each justification in it counts as at least this many
 * bytes. An ORDER message that is within its byte limit therefore cannot exceed its limit on the
 * number of justifications.
 */
const MIN_JUSTIFICATION_BYTES = LIMITS.promisesBytes / LIMITS.signers

/**
 * Returns how many bytes of justifications each promise may carry in a cluster of n signers. An
 * ORDER message reserves half of its space for justifications, and each promise gets 1/n of that
 * half. The result never drops below a fixed minimum, even in large clusters, because many signers
 * send the same justifications and the message stores each only once.
 */
export function justificationBudget(n: number): number {
  return Math.max(LIMITS.backingBytes, Math.floor(LIMITS.promisesBytes / 2 / n))
}

/**
 * Returns the bytes that a justification takes in an ORDER message, but at least
 * `MIN_JUSTIFICATION_BYTES`. Justifications nested inside it are not counted, because they are
 * removed before sending.
 */
function justificationSize(justification: Justification): number {
  return Math.max(MIN_JUSTIFICATION_BYTES, toCbor(justificationCodec, stripJustification(justification)).length)
}

/**
 * Selects, in the given order, the justifications that fit into one promise's byte budget in a
 * cluster of n signers.
 */
export function justificationsThatFit(justifications: Iterable<Justification>, n: number): Justification[] {
  let left = justificationBudget(n)
  return [...justifications].filter((justification) => {
    const room = justificationSize(justification)
    if (room > left) return false
    left -= room
    return true
  })
}

/**
 * Checks the justifications in a promise. The promise lists conflicting batches that must be
 * ordered first (`blockers`). Each justification must belong to a different batch of that list, and
 * all justifications together must fit the promise's byte budget. Returns the reason if the check
 * fails.
 */
export function validateJustifications(
  { blockers, backings: justifications }: SignedPromise,
  n: number,
): string | undefined {
  const named = new Set(blockers)
  for (const justification of justifications)
    if (!named.delete(justifiedBatchId(justification))) return 'a justification that matches none of its blockers'
  return justificationsThatFit(justifications, n).length < justifications.length
    ? `more than ${justificationBudget(n)} bytes of justifications`
    : undefined
}

/**
 * Returns the size in bytes of each part of a promise (vote, statement, value, justifications),
 * keyed by an identifier. If parts of different promises have the same identifier, an ORDER message
 * stores only one copy.
 */
function partsOf({
  voteDigest,
  view,
  accepted,
  value,
  blockers,
  backings: justifications,
}: SignedPromise): Map<Id, number> {
  const parts = new Map<Id, number>([
    [`vote ${voteDigest}`, toCbor(viewCodec, view).length],
    [
      `statement ${[voteDigest, accepted?.ballot, accepted?.valueDigest, ...blockers].join()}`,
      STATEMENT_BYTES + BLOCKER_BYTES * blockers.length,
    ],
  ])
  if (accepted && value) parts.set(`value ${accepted.valueDigest}`, toCbor(valueCodec, value).length)
  for (const justification of justifications)
    parts.set(`backing ${justifiedBatchId(justification)}`, justificationSize(justification))
  return parts
}

/**
 * Selects the promises that fit into one ORDER message, by dropping the largest promise until the
 * rest fit. When promises are compared by size, data that k promises share adds 1/k of its size to
 * each.
 */
export function promisesThatFit<P extends SignedPromise>(promises: ReadonlyMap<number, P>): Map<number, P> {
  const fitting = new Map(promises)
  const partsBySigner = new Map([...promises].map(([signer, promise]) => [signer, partsOf(promise)]))
  for (;;) {
    const contributorCounts = new Map<Id, number>()
    const sizes = new Map<Id, number>()
    for (const signer of fitting.keys()) {
      for (const [part, size] of partsBySigner.get(signer) ?? []) {
        contributorCounts.set(part, (contributorCounts.get(part) ?? 0) + 1)
        sizes.set(part, Math.max(sizes.get(part) ?? 0, size))
      }
    }
    if ([...sizes.values()].reduce((sum, size) => sum + size, 0) <= LIMITS.promisesBytes) return fitting
    const weightOf = (signer: number): number =>
      [...(partsBySigner.get(signer) ?? [])].reduce(
        (sum, [part, size]) => sum + size / (contributorCounts.get(part) ?? 1),
        0,
      )
    const heaviest = [...fitting.keys()].reduce((heaviest, signer) =>
      weightOf(signer) > weightOf(heaviest) ? signer : heaviest,
    )
    // Equal promises become the heaviest next, so the signers of a sum are left out together.
    fitting.delete(heaviest)
  }
}
