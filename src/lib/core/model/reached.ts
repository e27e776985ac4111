/**
 * The set of executed batches in a few numbers. Each signer numbers its batches from 0 in every
 * epoch, and nearly all up to some number are executed. A set does not depend on the order of
 * execution, so it means the same at every member. It contains all batches of earlier epochs.
 */
import { type Codec, list, mapped, object, refuse, uint } from '../../base/codec.js'
import { LIMITS } from './limits.js'
import type { Batch } from './transaction.js'

/** What tells whether a batch is in the set. */
type Numbered = Pick<Batch, 'epoch' | 'initiator' | 'sequence'>
/**
 * The sequence numbers of one signer's batches in the set, as the places where membership changes:
 * below the first number all are in, from there up to the second none, and so on. The last number
 * ends the set, so their count is odd.
 */
type Bounds = readonly number[]

const NONE: Bounds = [0]
/**
 * The most gaps in the numbers of one signer. If there are more, the lowest ones are considered
 * part of the set, because only liars leave more.
 */
const MOST_GAPS = 64
const MOST_NUMBER = 2 ** 52 + 1

export class Reached {
  /** The sequence numbers of the batches in the set, by signer. */
  readonly bounds: readonly Bounds[]

  constructor(
    readonly epoch: number,
    bounds: readonly Bounds[] = [],
  ) {
    this.bounds = bounds
  }

  /** This set with one more batch. */
  with({ epoch, initiator, sequence }: Numbered): Reached {
    return this.and(
      new Reached(epoch, [...Array<Bounds>(initiator).fill(NONE), sequence === 0 ? [1] : [0, sequence, sequence + 1]]),
    )
  }

  has({ epoch, initiator, sequence }: Numbered): boolean {
    if (epoch !== this.epoch) return epoch < this.epoch
    const bounds = this.of(initiator)
    const next = bounds.findIndex((bound) => bound > sequence)
    return next >= 0 && next % 2 === 0
  }

  /** Whether this set contains all of another one. */
  includes(other: Reached): boolean {
    if (this.epoch !== other.epoch) return this.epoch > other.epoch
    return other.bounds.every((bounds, signer) => areEqual(together(this.of(signer), bounds), this.of(signer)))
  }

  /** The union of this set and another one. */
  and(other: Reached): Reached {
    if (this.epoch !== other.epoch) return this.epoch > other.epoch ? this : other
    const signers = Math.max(this.bounds.length, other.bounds.length)
    return new Reached(
      this.epoch,
      Array.from({ length: signers }, (_, signer) => together(this.of(signer), other.of(signer))),
    )
  }

  /** The sequence numbers of a signer's batches in the set. */
  of(signer: number): Bounds {
    return this.bounds[signer] ?? NONE
  }
}

/** The set as it is in messages. */
export const reachedCodec: Codec<Reached> = mapped(
  object({ epoch: uint(2 ** 32), signers: list(list(uint(MOST_NUMBER), 2 * MOST_GAPS + 1), LIMITS.signers) }),
  ({ epoch, signers }, place) =>
    signers.every(areBounds) ? new Reached(epoch, signers) : refuse(place, 'numbers that do not ascend'),
  ({ epoch, bounds }) => ({ epoch, signers: bounds.map((numbers) => [...numbers]) }),
)

/** Whether these can be the numbers of a signer's batches. */
export function areBounds(bounds: Bounds): boolean {
  return (
    bounds.length % 2 === 1 &&
    bounds.length <= 2 * MOST_GAPS + 1 &&
    bounds.every((bound, i) => bound <= MOST_NUMBER && (i === 0 || bound > (bounds[i - 1] ?? 0)))
  )
}

/** The union of two lists of numbers. */
function together(a: Bounds, b: Bounds): Bounds {
  if (areEqual(a, b)) return a
  const all: number[] = []
  for (let [i, j] = [0, 0]; i < a.length || j < b.length; ) {
    const at = Math.min(a[i] ?? Number.POSITIVE_INFINITY, b[j] ?? Number.POSITIVE_INFINITY)
    const wasIn = i % 2 === 0 || j % 2 === 0
    if (a[i] === at) i++
    if (b[j] === at) j++
    if (wasIn !== (i % 2 === 0 || j % 2 === 0)) all.push(at)
  }
  return all.length > 2 * MOST_GAPS + 1 ? all.slice(all.length - 2 * MOST_GAPS - 1) : all
}

function areEqual(a: Bounds, b: Bounds): boolean {
  return a === b || (a.length === b.length && a.every((bound, i) => bound === b[i]))
}
