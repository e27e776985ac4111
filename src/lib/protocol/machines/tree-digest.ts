/**
 * The digest of a table as the root of a hash tree (protocol/state.md). A change costs
 * one path of the tree, whose length is logarithmic in the size of the table.
 *
 * The SHA-256 of an entry's key selects its path, two bits for each level. A node is a leaf exactly
 * if at most 16 entries are below it, so the shape of the tree depends only on the set of keys.
 * Keys with a common path only make the tree deeper there; they cannot make a leaf large.
 */
import { concat, fromHex, type Id, putHex, utf8 } from '../../base/bytes.js'
import { CborWriter, compareKeys } from '../../base/cbor-writer.js'
import type { Codec } from '../../base/codec.js'
import { sha256, sha256Id } from '../../base/hash.js'
import type { Steps } from '../../base/interruptible-computation.js'
import type { Entry, TableDigest } from './table-digest-interface.js'

const MAX_LEAF_ENTRIES = 16
const CHILDREN = 4
/** At this depth a path has used all bits of the key's hash. */
const MAX_DEPTH = 128
const DIGEST_BYTES = 32

/**
 * The input for the hash of an inner node: a zero byte, then the digests of the children. The input
 * of a leaf is a CBOR map, which never starts with a zero byte.
 */
const innerInput = new Uint8Array(1 + CHILDREN * DIGEST_BYTES)

interface TreeNode<V> {
  readonly parent: TreeNode<V> | undefined
  /** The entries of a leaf, in the order of a CBOR map; empty in an inner node. */
  entries: Entry<V>[]
  /** The children of an inner node; undefined in a leaf. */
  children: TreeNode<V>[] | undefined
  /** Undefined if an entry below this node has changed since the node was hashed. */
  digest: Id | undefined
}

export class HashTreeDigest<V> implements TableDigest<V> {
  /** The number of nodes without a digest. */
  #staleNodes = 0
  readonly #root = this.#newLeaf(undefined)
  /** New entries that are not in the tree yet. */
  #unplaced: Entry<V>[] = []

  /** `name` separates the digests of different kinds of tables. `codec` encodes a value. */
  constructor(
    private readonly name: string,
    private readonly codec: Codec<V>,
  ) {}

  add(entry: Entry<V>): void {
    this.#unplaced.push(entry)
  }

  beforeChange(entry: Entry<V>): void {
    this.#invalidate(entry.group as TreeNode<V> | undefined)
  }

  remove(entries: ReadonlySet<Entry<V>>): void {
    this.#unplaced = this.#unplaced.filter((entry) => !entries.has(entry))
    for (const entry of entries) {
      const leaf = entry.group as TreeNode<V> | undefined
      if (!leaf) continue
      leaf.entries.splice(indexFor(entry.key, leaf.entries), 1)
      this.#invalidate(leaf)
      for (let node = leaf.parent; node && this.#mergeChildren(node); ) node = node.parent
    }
  }

  /** Turns an inner node into a leaf if few enough entries are below it. Returns if it did. */
  #mergeChildren(node: TreeNode<V>): boolean {
    const { children = [] } = node
    const entries = children.flatMap((child) => child.entries)
    if (entries.length > MAX_LEAF_ENTRIES || children.some((child) => child.children)) return false
    this.#staleNodes -= children.filter(({ digest }) => digest === undefined).length
    node.children = undefined
    node.entries = entries.sort((a, b) => compareKeys(a.key, b.key))
    for (const entry of entries) entry.group = node
    return true
  }

  get unhashed(): number {
    return this.#unplaced.length + this.#staleNodes
  }

  hash(isTime: () => boolean): boolean {
    for (let entry = this.#unplaced.pop(); entry; entry = this.#unplaced.pop()) {
      this.#place(entry, this.#root, 0)
      if (isTime()) return false
    }
    return this.#digestOf(this.#root, isTime) !== undefined
  }

  /** Finishes the outstanding hashing at once. To avoid a long pause, call `hash` first. */
  capture(): Steps<Uint8Array> {
    this.hash(() => false)
    const digest = sha256(concat(utf8(`${this.name}\0`), fromHex(this.#root.digest ?? '')))
    return (function* () {
      yield
      return digest
    })()
  }

  #newLeaf(parent: TreeNode<V> | undefined): TreeNode<V> {
    this.#staleNodes++
    return { parent, entries: [], children: undefined, digest: undefined }
  }

  /** Discards the digests of a node and its ancestors. A stale node has only stale ancestors. */
  #invalidate(from: TreeNode<V> | undefined): void {
    for (let node = from; node?.digest !== undefined; node = node.parent) {
      node.digest = undefined
      this.#staleNodes++
    }
  }

  /** Adds an entry to its leaf below the node `from`, and splits that leaf if it is too large. */
  #place(entry: Entry<V>, from: TreeNode<V>, fromDepth: number): void {
    const path = sha256(utf8(entry.key))
    let node = from
    let depth = fromDepth
    for (; node.children; depth++)
      node = node.children[((path[depth >> 2] ?? 0) >> (6 - 2 * (depth % 4))) % CHILDREN] as TreeNode<V>
    const { entries } = node
    entries.splice(indexFor(entry.key, entries), 0, entry)
    entry.group = node
    this.#invalidate(node)
    if (entries.length <= MAX_LEAF_ENTRIES || depth === MAX_DEPTH) return
    node.entries = []
    node.children = Array.from({ length: CHILDREN }, () => this.#newLeaf(node))
    for (const moved of entries) this.#place(moved, node, depth)
  }

  /** Hashes the stale nodes of a subtree. Returns undefined if `isTime` ended the work first. */
  #digestOf(node: TreeNode<V>, isTime: () => boolean): Id | undefined {
    if (node.digest !== undefined) return node.digest
    const { children } = node
    if (children) {
      for (const child of children)
        if (child.digest === undefined && (this.#digestOf(child, isTime) === undefined || isTime())) return undefined
      for (const [i, { digest = '' }] of children.entries()) putHex(digest, 0, innerInput, 1 + DIGEST_BYTES * i)
    }
    node.digest = sha256Id(children ? innerInput : this.#encodeLeaf(node))
    this.#staleNodes--
    return node.digest
  }

  #encodeLeaf({ entries }: TreeNode<V>): Uint8Array {
    const writer = new CborWriter()
    writer.map(entries.length)
    for (const { key, value } of entries) {
      writer.text(key)
      this.codec.write(value, writer)
    }
    return writer.endTransient()
  }
}

/** Returns the index at which a new key belongs in a leaf. */
function indexFor(key: string, entries: readonly { key: string }[]): number {
  let [low, high] = [0, entries.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (compareKeys(entries[middle]?.key ?? '', key) < 0) low = middle + 1
    else high = middle
  }
  return low
}
