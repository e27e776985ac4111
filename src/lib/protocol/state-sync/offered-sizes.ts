/** Bounds what a Byzantine signer can make a node download (protocol/peers.md, SNAP-22). */
import type { MessageOf } from '../model/message.js'

/** A snapshot of at most this size is downloaded on the word of one signer. */
const UNCHECKED_BYTES = 64 * 1024 * 1024
const TOLERATED_FACTOR = 2

export function sizeOf({ pastBytes, machineBytes }: MessageOf<'snapshot'>): number {
  return pastBytes + machineBytes
}

/**
 * Whether a size is small, or close to one that an honest signer has offered. `offered` has one
 * size for each signer that has made an offer.
 */
export function isCredibleSize(
  bytes: number,
  offered: ReadonlyMap<number, number>,
  includesHonest: (signers: number[]) => boolean,
): boolean {
  if (bytes <= UNCHECKED_BYTES) return true
  return includesHonest([...offered].flatMap(([signer, other]) => (bytes <= TOLERATED_FACTOR * other ? signer : [])))
}
