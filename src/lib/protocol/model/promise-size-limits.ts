/**
 * Keeps the messages of recovery within their size limits (protocol/recovery.md, *Recovery*). A
 * message carries the justifications that fit, and the others are fetched. If the promises together
 * are too large for one ORDER message, the largest ones are left out.
 */
import type { Id } from '../../base/bytes.js'
import { toCbor } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { sha256Id } from '../../base/hash.js'
import { HEIGHTS_BYTES, ID_BYTES, viewCodec } from './arrival-view.js'
import {
  type Certificate,
  certificateCodec,
  type Justification,
  justificationCodec,
  justifiedBatchId,
  stripJustification,
} from './certificate.js'
import { maxOrderBytes } from './cluster-size-limits.js'
import type { Bounds } from './manifest.js'
import type { SignedPromise } from './message.js'
import { LIMITS } from './protocol-limits.js'
import { MAX_BLOCKERS } from './signed-statement-digests.js'
import { MAX_COUNTS, MAX_LISTED_BATCHES, valueCodec } from './vote-tally.js'

/** The encoded sizes of a promise without its lists, and of a count in a value, in bytes. */
const STATEMENT_BYTES = 256
const COUNT_BYTES = 47

/** The bytes of an ORDER message that its justifications may take. */
export const ORDER_JUSTIFICATION_BYTES = LIMITS.promisesBytes / 2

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
  return justificationsWithin(justifications, justificationBudget(n))
}

/** Selects, in the given order, the justifications that fit into this many bytes. */
export function justificationsWithin(justifications: Iterable<Justification>, bytes: number): Justification[] {
  let left = bytes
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
 * Selects the promises that fit into an ordinary ORDER message beside this certificate, but at
 * least a quorum of them (SELECT-2).
 */
export function promisesThatFit<P extends SignedPromise>(
  promises: ReadonlyMap<number, P>,
  quorum: number,
  certificate: Certificate | null = null,
): Map<number, P> {
  const countable = withinCounts(promises, quorum, MAX_LISTED_BATCHES)
  // An ORDER holds a forced or certified value twice: as its own value, and in its proof.
  const room = LIMITS.promisesBytes - 2 * (bytesOf(certificate) + forcedValueBytes(countable.values(), quorum))
  return withoutLargest(countable, quorum, room, partsOf)
}

/**
 * Like `promisesThatFit`, for a large message. Up to 33 signers, that leaves out no promise
 * (protocol/why.md, *Votes fit*). `isBelowLogs` tells the batches that a base can cover.
 */
export function promisesThatFitLargeMessage<P extends SignedPromise>(
  promises: ReadonlyMap<number, P>,
  { n, quorum }: Bounds,
  certificate: Certificate | null,
  isBelowLogs: (batchId: Id) => boolean,
): Map<number, P> {
  const countable = withinCounts(promises, quorum, MAX_COUNTS, isBelowLogs)
  return withoutLargest(countable, quorum, largePromisesBytes(n) - bytesOf(certificate), partsOf)
}

/**
 * Returns the room for promises and a certificate in a large ORDER. The rest is for two of the
 * largest values, and for the blockers that the coordinator adds to its own promise.
 */
export function largePromisesBytes(n: number): number {
  const counts = Math.min(MAX_COUNTS, n * LIMITS.pendingPerChange + LIMITS.batchesBack)
  const valueBytes = HEIGHTS_BYTES + ID_BYTES * MAX_LISTED_BATCHES + COUNT_BYTES * counts
  return maxOrderBytes(n) - 2 * valueBytes - ID_BYTES * MAX_BLOCKERS
}

function bytesOf(certificate: Certificate | null): number {
  return certificate ? toCbor(certificateCodec, certificate).length : 0
}

/** Selects promises whose votes need at most this many counts, with those that heights imply. */
function withinCounts<P extends SignedPromise>(
  promises: ReadonlyMap<number, P>,
  quorum: number,
  counts: number,
  isSkipped = (_batchId: Id) => false,
): Map<number, P> {
  return withoutLargest(promises, quorum, counts - LIMITS.batchesBack, ({ view, restated = view }) =>
    restated.pending.filter((named) => !isSkipped(named)).map((named) => [named, 1]),
  )
}

/** Returns the size of the largest value that a subset of these promises could force. */
function forcedValueBytes(promises: Iterable<SignedPromise>, quorum: number): number {
  const reports = new Map<Id, SignedPromise[]>()
  for (const promise of promises)
    if (promise.accepted) getOrAdd(reports, promise.accepted.valueDigest, () => []).push(promise)
  const sizes = [...reports.values()].map(([one, ...others]) =>
    one?.value && (one.endorsements || 2 * (others.length + 1) > quorum) ? toCbor(valueCodec, one.value).length : 0,
  )
  return Math.max(0, ...sizes)
}

/** A part of a promise: its name and its size. An ORDER message holds equally named parts once. */
type Part = readonly [name: string, size: number]

function partsOf({ voteDigest, view, accepted, blockers, restated }: SignedPromise): Part[] {
  const restatedBytes = restated ? toCbor(viewCodec, restated) : new Uint8Array()
  return [
    [`vote ${voteDigest}`, toCbor(viewCodec, view).length],
    [
      `statement ${[voteDigest, accepted?.ballot, accepted?.valueDigest, restated && sha256Id(restatedBytes), ...blockers].join()}`,
      STATEMENT_BYTES + ID_BYTES * blockers.length + restatedBytes.length,
    ],
  ]
}

/**
 * Drops the largest promise until the parts of the rest fit into `room`, or only a quorum is left.
 * A part that k promises share adds 1/k of its size to each.
 */
function withoutLargest<P extends SignedPromise>(
  promises: ReadonlyMap<number, P>,
  quorum: number,
  room: number,
  toParts: (promise: P) => Part[],
): Map<number, P> {
  const partsBySigner = new Map([...promises].map(([signer, promise]) => [signer, toParts(promise)]))
  while (partsBySigner.size > quorum) {
    const shares = new Map<string, number>()
    let total = 0
    for (const parts of partsBySigner.values())
      for (const [name, size] of parts) {
        if (!shares.has(name)) total += size
        shares.set(name, (shares.get(name) ?? 0) + 1)
      }
    if (total <= room) break
    const weights = [...partsBySigner].map(([signer, parts]) => ({
      signer,
      weight: parts.reduce((sum, [name, size]) => sum + size / (shares.get(name) ?? 1), 0),
    }))
    // Equal promises become the heaviest next, so the signers of a sum are left out together.
    partsBySigner.delete(weights.reduce((heaviest, one) => (one.weight > heaviest.weight ? one : heaviest)).signer)
  }
  return new Map([...promises].filter(([signer]) => partsBySigner.has(signer)))
}
