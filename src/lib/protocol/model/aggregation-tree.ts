/**
 * Derives the tree of signers along which a batch is broadcast and votes are aggregated
 * (protocol/batches.md, *The tree*). Every signer computes the same pseudo-random permutation of
 * the signers, and each subtree covers a contiguous range of that permutation.
 * `subtree-requests.ts` decides how to route around a signer that is down.
 */

import { fromHex, type Id, utf8 } from '../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../base/collections.js'
import { present } from '../../base/errors.js'
import { digestOf, sha256Id } from '../../base/hash.js'
import { HashStream } from '../../base/prng.js'
import type { Manifest } from './manifest.js'

/**
 * The manifest fields that determine a batch's tree and its coordinators. Only the regions of
 * `signers` matter, and `epoch` and `priority` matter only for the coordinators.
 */
export type TreeParameters = Pick<
  Manifest,
  'clusterId' | 'n' | 'tree' | 'treeBytes' | 'flatTreeSigners' | 'priority'
> & {
  epoch?: number
  signers: readonly { region: string }[]
}

/**
 * A tree of signers, laid out over a permutation so that every subtree is a contiguous range. The
 * subtree of the signer at position p covers the positions from p up to, but not including,
 * `#ends[p]`.
 */
export class Tree {
  /** The signer indexes in tree order, root first. */
  readonly permutation: readonly number[]
  readonly #positions: Int32Array
  readonly #parents: Int32Array
  readonly #ends: Int32Array
  readonly #depths: Int32Array
  readonly #children: number[][]

  constructor(permutation: readonly number[], fanout: number) {
    const n = permutation.length
    this.permutation = permutation
    this.#positions = new Int32Array(n)
    permutation.forEach((signer, position) => {
      this.#positions[signer] = position
    })
    this.#parents = new Int32Array(n).fill(-1)
    this.#ends = new Int32Array(n)
    this.#depths = new Int32Array(n)
    this.#children = Array.from({ length: n }, () => [])
    this.#ends[0] = n
    for (let top = 0; top < n; top++) this.#split(top, fanout)
  }

  /**
   * Splits the descendants of the signer at position `top` into contiguous ranges, one for each
   * child's subtree. A parent precedes its children in the permutation, so calling this method for
   * each position in ascending order builds the whole tree.
   */
  #split(top: number, fanout: number): void {
    let start = top + 1
    const rest = present(this.#ends[top], 'a subtree') - start
    for (let part = 0; part < fanout && part < rest; part++) {
      const size = Math.floor(rest / fanout) + (part < rest % fanout ? 1 : 0)
      this.#parents[start] = top
      this.#ends[start] = start + size
      this.#depths[start] = present(this.#depths[top], 'a depth') + 1
      this.#children[top]?.push(this.#signerAt(start))
      start += size
    }
  }

  get root(): number {
    return this.#signerAt(0)
  }

  /** The number of hops from the root to the deepest leaf. */
  get depth(): number {
    return this.#depths.reduce((deepest, depth) => Math.max(deepest, depth), 0)
  }

  childrenOf(signer: number): readonly number[] {
    return this.#children[this.#positionOf(signer)] ?? []
  }

  /** Returns the signer's parent, or undefined for the root. */
  parentOf(signer: number): number | undefined {
    const parent = this.#parents[this.#positionOf(signer)] ?? -1
    return parent < 0 ? undefined : this.#signerAt(parent)
  }

  depthOf(signer: number): number {
    return this.#depths[this.#positionOf(signer)] ?? 0
  }

  /**
   * Returns the number of hops from a signer to its deepest leaf, which is 0 for a leaf. The first
   * child always has the largest range and therefore the deepest subtree.
   */
  depthBelow(signer: number): number {
    let depth = 0
    for (let first = this.childrenOf(signer)[0]; first !== undefined; first = this.childrenOf(first)[0]) depth++
    return depth
  }

  /**
   * Returns the signer and all its descendants, which form a contiguous range of the permutation.
   */
  subtreeOf(signer: number): readonly number[] {
    const position = this.#positionOf(signer)
    return this.permutation.slice(position, this.#ends[position])
  }

  /** Whether signer `above` is a proper ancestor of signer `below`. */
  isAncestor(above: number, below: number): boolean {
    const position = this.#positionOf(above)
    const other = this.#positionOf(below)
    return other > position && other < (this.#ends[position] ?? 0)
  }

  #positionOf(signer: number): number {
    return this.#positions[signer] ?? 0
  }

  #signerAt(position: number): number {
    return present(this.permutation[position], 'a signer of a tree')
  }
}

/**
 * Caches recent trees, because all signers in the process need a batch's tree many times. Manifests
 * with equal tree parameters, as in most epochs, share the cached trees.
 */
const recent = new Map<string, Tree>()
const MAX_RECENT = 256
const names = new WeakMap<TreeParameters, string>()

/**
 * Returns the tree of a batch, rooted at the signer that proposed it. The result is deterministic.
 * `batchBytes` matters only if the manifest has `treeBytes`, and never for the permutation.
 */
export function treeOf(batchId: Id, root: number, parameters: TreeParameters, batchBytes = 1): Tree {
  const fanout = fanoutOf(parameters, batchBytes)
  const name = `${getOrAdd(names, parameters, () => nameOf(parameters))}/${batchId}/${root}/${fanout}`
  const tree = getOrAdd(recent, name, () => makeTree(batchId, root, parameters, fanout))
  dropOldest(recent, MAX_RECENT)
  return tree
}

/**
 * Returns the fanout of a batch's tree (TREE-4). Of the trees with the fewest levels that the
 * manifest allows, it chooses the narrowest, because a wider one would only cost bandwidth.
 */
export function fanoutOf(parameters: TreeParameters, batchBytes: number): number {
  const { n, tree, treeBytes } = parameters
  if (isAlwaysFlat(parameters)) return Math.max(2, n - 1)
  if (treeBytes === undefined) return tree.fanout
  const widest = Math.max(2, Math.min(tree.fanout, Math.floor(treeBytes / batchBytes)))
  const depth = depthWith(widest, n)
  let fanout = 2
  while (depthWith(fanout, n) > depth) fanout++
  return fanout
}

/** Whether the cluster has so few signers at present that its manifest makes every tree flat. */
export function isAlwaysFlat({ n, flatTreeSigners = 0 }: TreeParameters): boolean {
  return n <= flatTreeSigners
}

/** Returns the depth of a tree of n signers. */
export function depthWith(fanout: number, n: number): number {
  return n > 1 ? 1 + depthWith(fanout, Math.ceil((n - 1) / fanout)) : 0
}

function nameOf({ clusterId, n, tree, signers }: TreeParameters): string {
  return sha256Id(utf8(JSON.stringify([clusterId, n, tree, signers.map(({ region }) => region)])))
}

function makeTree(batchId: Id, root: number, parameters: TreeParameters, fanout: number): Tree {
  const seed = digestOf(utf8('musig/v1/tree\0'), fromHex(parameters.clusterId), fromHex(batchId))
  const permutation = shuffledSigners(seed, parameters.n)
  permutation.splice(permutation.indexOf(root), 1)
  permutation.unshift(root)
  const arranged = parameters.tree.strategy === 'regional' ? byRegion(permutation, parameters) : permutation
  return new Tree(arranged, fanout)
}

/** Permutes the indexes of n signers with a Fisher–Yates shuffle. */
export function shuffledSigners(seed: Uint8Array, n: number): number[] {
  const stream = new HashStream(seed)
  const permutation = Array.from({ length: n }, (_, i) => i)
  for (let i = n - 1; i > 0; i--) {
    const j = stream.upTo(i)
    const moved = present(permutation[i], 'a shuffled signer')
    permutation[i] = present(permutation[j], 'a shuffled signer')
    permutation[j] = moved
  }
  return permutation
}

/**
 * Reorders the signers so that those in the same region are adjacent, which keeps most tree edges
 * within a region. The order within a region is preserved. Regions appear in the order of their
 * first signer, so the root's region comes first.
 */
function byRegion(permutation: readonly number[], { signers }: TreeParameters): number[] {
  const regions = new Map<string, number[]>()
  for (const signer of permutation) getOrAdd(regions, signers[signer]?.region ?? '', () => []).push(signer)
  return [...regions.values()].flat()
}
