/**
 * Defines the executed watermark, a compact representation of the set of executed batches that is
 * similar to a version vector. Each signer numbers its batches from 0 in every epoch, so the set is
 * stored as a few ranges of sequence numbers per signer. All batches of earlier epochs count as
 * included.
 *
 * Nodes may execute non-conflicting batches in different orders. A watermark describes a set and
 * not an order, so it means the same at every node.
 */
import { type Codec, list, mapped, object, rejectValue, uint } from '../../base/codec.js'
import { LIMITS } from './protocol-limits.js'
import type { Batch } from './transaction.js'

/** The fields of a batch that determine whether a watermark includes it. */
type SequencedBatch = Pick<Batch, 'epoch' | 'initiator' | 'sequence'>
/**
 * The sequence numbers of one signer's executed batches, stored as ascending boundaries between
 * ranges that are alternately included and excluded. For example, [3, 5, 7] stands for the numbers
 * 0 to 2 and 5 to 6. The first and the last range are included, so the length is always odd.
 */
export type Bounds = readonly number[]

export type Gap = readonly [from: number, to: number]

const NONE: Bounds = [0]
/**
 * The maximum number of gaps that a watermark tracks in one signer's sequence numbers. The numbers
 * in older gaps count as executed.
 */
export const MAX_GAPS = 64
const MAX_BOUND = 2 ** 52 + 1

export class ExecutedWatermark {
  /** For each signer index, the ranges of sequence numbers of that signer's executed batches. */
  readonly bounds: readonly Bounds[]

  constructor(
    readonly epoch: number,
    bounds: readonly Bounds[] = [],
  ) {
    this.bounds = bounds
  }

  /** Returns a watermark that also includes the given batch. */
  with({ epoch, initiator, sequence }: SequencedBatch): ExecutedWatermark {
    return this.union(new ExecutedWatermark(epoch, [...Array<Bounds>(initiator).fill(NONE), boundsOfOne(sequence)]))
  }

  has({ epoch, initiator, sequence }: SequencedBatch): boolean {
    if (epoch !== this.epoch) return epoch < this.epoch
    return isWithin(this.boundsOf(initiator), sequence)
  }

  /** The number of included batches of its epoch. */
  get size(): number {
    const sizes = this.bounds.map((bounds) => bounds.reduce((sum, bound, i) => sum + (i % 2 === 0 ? bound : -bound), 0))
    return sizes.reduce((sum, size) => sum + size, 0)
  }

  /** Whether this watermark includes every batch of `other`. */
  includes(other: ExecutedWatermark): boolean {
    if (this.epoch !== other.epoch) return this.epoch > other.epoch
    return other.bounds.every((bounds, signer) =>
      areEqual(mergeBounds(this.boundsOf(signer), bounds), this.boundsOf(signer)),
    )
  }

  /** Returns the union of this watermark and `other`. */
  union(other: ExecutedWatermark): ExecutedWatermark {
    if (this.epoch !== other.epoch) return this.epoch > other.epoch ? this : other
    const signers = Math.max(this.bounds.length, other.bounds.length)
    return new ExecutedWatermark(
      this.epoch,
      Array.from({ length: signers }, (_, signer) => mergeBounds(this.boundsOf(signer), other.boundsOf(signer))),
    )
  }

  /** Returns the ranges of sequence numbers of one signer's executed batches. */
  boundsOf(signer: number): Bounds {
    return this.bounds[signer] ?? NONE
  }
}

/** The wire encoding of an executed watermark. */
export const watermarkCodec: Codec<ExecutedWatermark> = mapped(
  object({ epoch: uint(2 ** 32), signers: list(list(uint(MAX_BOUND), 2 * MAX_GAPS + 1), LIMITS.signers) }),
  ({ epoch, signers }, path) =>
    signers.every(areValidBounds)
      ? new ExecutedWatermark(epoch, signers)
      : rejectValue(path, 'numbers that do not ascend'),
  ({ epoch, bounds }) => ({ epoch, signers: bounds.map((numbers) => [...numbers]) }),
)

export function isWithin(bounds: Bounds, sequence: number): boolean {
  const next = bounds.findIndex((bound) => bound > sequence)
  return next >= 0 && next % 2 === 0
}

/** Whether a list of range boundaries has an odd length, ascends, and is within the limits. */
export function areValidBounds(bounds: Bounds): boolean {
  return (
    bounds.length % 2 === 1 &&
    bounds.length <= 2 * MAX_GAPS + 1 &&
    bounds.every((bound, i) => bound <= MAX_BOUND && (i === 0 || bound > (bounds[i - 1] ?? 0)))
  )
}

/** Returns the numbers below `next` that are in none of the gaps, which must not overlap. */
export function boundsWithout(gaps: readonly Gap[], next: number): Bounds {
  const all: number[] = []
  for (const bound of [...gaps.flat().sort((a, b) => a - b), next])
    if (all.at(-1) === bound) all.pop()
    else all.push(bound)
  return all.slice(-2 * MAX_GAPS - 1)
}

function boundsOfOne(sequence: number): Bounds {
  return sequence === 0 ? [1] : [0, sequence, sequence + 1]
}

export function boundsWith(bounds: Bounds, sequence: number): Bounds {
  return mergeBounds(bounds, boundsOfOne(sequence))
}

export function boundsWithoutNumber(bounds: Bounds, sequence: number): Bounds {
  if (!isWithin(bounds, sequence)) return bounds
  const toggled = new Set(bounds)
  for (const bound of [sequence, sequence + 1]) if (!toggled.delete(bound)) toggled.add(bound)
  return [...toggled].sort((a, b) => a - b).slice(-2 * MAX_GAPS - 1)
}

/** Returns the union of two sets of sequence numbers, each given as range boundaries. */
function mergeBounds(a: Bounds, b: Bounds): Bounds {
  // For each request, a client adds its own batches, with many gaps, to a watermark that has them all.
  if (areEqual(a, b) || (b.at(-1) ?? 0) <= (a[0] ?? 0)) return a
  const all: number[] = []
  for (let [i, j] = [0, 0]; i < a.length || j < b.length; ) {
    const at = Math.min(a[i] ?? Number.POSITIVE_INFINITY, b[j] ?? Number.POSITIVE_INFINITY)
    const wasIn = i % 2 === 0 || j % 2 === 0
    if (a[i] === at) i++
    if (b[j] === at) j++
    if (wasIn !== (i % 2 === 0 || j % 2 === 0)) all.push(at)
  }
  return all.length > 2 * MAX_GAPS + 1 ? all.slice(all.length - 2 * MAX_GAPS - 1) : all
}

function areEqual(a: Bounds, b: Bounds): boolean {
  return a === b || (a.length === b.length && a.every((bound, i) => bound === b[i]))
}
