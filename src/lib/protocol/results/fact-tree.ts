/** Builds Merkle trees of facts, and prunes them for proofs (protocol/results.md, *Fact trees*). */
import type { Id } from '../../base/bytes.js'
import { sha256OfText } from '../../base/hash.js'

/** A Merkle tree with the hashes of all its nodes. A leaf has no children. */
export interface FactTree {
  hash: Id
  /** The number of leaves. */
  size: number
  left: FactTree | undefined
  right: FactTree | undefined
}

/**
 * A tree that keeps only the paths to some facts. A node is a pair of nodes, the hash of an omitted
 * part, or the index of a fact in a list that accompanies the tree.
 */
export type PrunedTree = number | Id | [PrunedTree, PrunedTree]

/** Returns the hash of an inner node. Its tag differs from that of a leaf. */
export function pairHash(left: Id, right: Id): Id {
  return sha256OfText(`musig/v1/fact-pair\0${left}${right}`)
}

/** Returns a tree that consists of one hash. */
export function leafOf(hash: Id): FactTree {
  return { hash, size: 1, left: undefined, right: undefined }
}

/** Joins two trees under a new root. */
export function pairOf(left: FactTree, right: FactTree): FactTree {
  return { hash: pairHash(left.hash, right.hash), size: left.size + right.size, left, right }
}

/** The hash that stands for no facts. */
export const NO_FACTS: Id = '0'.repeat(64)

/**
 * Joins a list of trees. The first becomes the left child of the root, so that a proof can include
 * it at no cost. The others are paired level by level, and an odd one at the end moves up.
 */
export function joinTrees([first, ...others]: readonly FactTree[]): FactTree {
  if (!first) return leafOf(NO_FACTS)
  let level = others
  while (level.length > 1) {
    const above: FactTree[] = []
    for (let i = 0; i < level.length; i += 2) {
      const [left, right] = [level[i] as FactTree, level[i + 1]]
      above.push(right ? pairOf(left, right) : left)
    }
    level = above
  }
  return level[0] ? pairOf(first, level[0]) : first
}

/** Returns the hashes of a tree's leaves, from left to right. */
export function leavesOf({ hash, left, right }: FactTree): Id[] {
  return left && right ? [...leavesOf(left), ...leavesOf(right)] : [hash]
}

/** Prunes a tree. `kept` maps the index of each leaf that stays to the number that replaces it. */
export function pruneTree(tree: FactTree, kept: ReadonlyMap<number, number>): PrunedTree {
  const leaves = [...kept.keys()].sort((a, b) => a - b)
  let next = 0
  const prune = ({ hash, size, left, right }: FactTree, start: number): PrunedTree => {
    if ((leaves[next] ?? Number.POSITIVE_INFINITY) >= start + size) return hash
    if (left && right) return [prune(left, start), prune(right, start + left.size)]
    next++
    return kept.get(start) ?? hash
  }
  return prune(tree, 0)
}
