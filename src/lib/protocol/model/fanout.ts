/** Converts between the fanout that an operator chooses and the tree fields of a manifest. */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import { isOneThird, type Manifest, type Tolerance } from './manifest.js'
import { LIMITS } from './protocol-limits.js'

/** The number of children of a signer, or `auto` if it follows the size of each batch. */
export type Fanout = number | 'auto'

type TreeFields = Pick<Manifest, 'tree' | 'treeBytes' | 'flatTreeSigners'>

/** The binary tree of the original design. */
export const DEFAULT_FANOUT = 2
/** With more signers, a root signer needs too long to send a large batch to each of them. */
export const MAX_SIGNERS_IN_FLAT_TREE = 10
/** With `auto`, this bounds the messages of a signer however many signers there are. */
const MAX_AUTO_FANOUT = 128
/** An uplink of 100 Mbit/s sends this in about 80 ms, which a further level would cost too. */
const AUTO_TREE_BYTES = 1024 * 1024

/** Parses a number of children, or `auto`. Throws `BAD_INPUT`. */
export function readFanout(typed: string): Fanout {
  const word = typed.trim().toLowerCase()
  if (word === 'auto') return word
  const fanout = /^\d+$/.test(word) ? Number(word) : 0
  if (fanout >= 1 && fanout <= LIMITS.signers) return fanout
  throw new MusigError(
    'BAD_INPUT',
    `“${excerpt(typed)}” is not a fanout; give a whole number from 2 to ${LIMITS.signers}, or auto`,
  )
}

/** The description of `--fanout` in the commands that create a cluster. */
export const FANOUT_HELP =
  'The number of children of a signer in an aggregation tree. With auto, trees are flat up to ten signers, and beyond that only for small batches (default: auto with the tolerance 1/3, and otherwise 2).'

/** Returns the default of a new cluster. */
export function defaultFanout(tolerance: Tolerance): Fanout {
  return isOneThird(tolerance) ? 'auto' : DEFAULT_FANOUT
}

/** Returns the tree fields of a new cluster of n signers. */
export function treeFields(strategy: Manifest['tree']['strategy'], fanout: Fanout, n: number): TreeFields {
  if (fanout !== 'auto') return { tree: { strategy, fanout } }
  const bySize = { tree: { strategy, fanout: MAX_AUTO_FANOUT }, treeBytes: AUTO_TREE_BYTES }
  // In a flat tree, no signer can hold back the signature of another one.
  return n <= MAX_SIGNERS_IN_FLAT_TREE ? { ...bySize, flatTreeSigners: MAX_SIGNERS_IN_FLAT_TREE } : bySize
}

export function chosenFanout({ tree, treeBytes }: TreeFields): Fanout {
  return treeBytes === undefined ? tree.fanout : 'auto'
}
