/**
 * A collision-resistant digest of a growing set of ids that does not depend on the order in which
 * they were added. It is the root of a hash tree with two inner levels: ids are grouped by their
 * first three hex digits, and those groups by their first two. Adding an id invalidates only one
 * path, so the digest is cheap to keep up to date.
 */
import { type Id, utf8 } from './bytes.js'
import { getOrAdd } from './collections.js'
import { sha256Id } from './hash.js'

const [BRANCHES, LEAVES_PER_BRANCH] = [256, 16]
export const SET_DIGEST_LEAVES = BRANCHES * LEAVES_PER_BRANCH

/** Stores the ids of a set by their first three hex digits, which number the leaves. */
export interface Leaves {
  /** The leaves that have gained an id since they were last hashed. */
  readonly changed: number[]
  add(leaf: number, id: Id): void
  idsOf(leaf: number): Id[]
  /** Returns undefined for an empty leaf. */
  digestOf(leaf: number): Id | undefined
  setDigest(leaf: number, digest: Id): void
}

export class LeavesInMemory implements Leaves {
  readonly changed: number[] = []
  readonly #ids = new Map<number, Id[]>()
  readonly #digests = new Map<number, Id>()

  add(leaf: number, id: Id): void {
    this.idsOf(leaf).push(id)
  }

  idsOf(leaf: number): Id[] {
    return getOrAdd(this.#ids, leaf, () => [])
  }

  digestOf(leaf: number): Id | undefined {
    return this.#digests.get(leaf)
  }

  setDigest(leaf: number, digest: Id): void {
    this.#digests.set(leaf, digest)
  }
}

export class SetDigest {
  /** The digests of the unchanged branches. An empty branch has an empty text. */
  readonly #branches = new Map<number, Id>()
  #digest: Id | undefined

  constructor(private readonly leaves: Leaves = new LeavesInMemory()) {}

  /** Adds an id that is not in the set yet. */
  add(id: Id): void {
    const leaf = Number.parseInt(id.slice(0, 3), 16)
    this.leaves.add(leaf, id)
    if (!this.leaves.changed.includes(leaf)) this.leaves.changed.push(leaf)
    this.#branches.delete(Math.floor(leaf / LEAVES_PER_BRANCH))
    this.#digest = undefined
  }

  get isHashed(): boolean {
    return this.leaves.changed.length === 0
  }

  /**
   * Hashes changed leaves until `isTime` returns true, and returns whether it finished. Afterwards,
   * reading `digest` hashes at most 4,096 leaf digests, however large the set is.
   */
  hash(isTime: () => boolean): boolean {
    while (!this.isHashed && !isTime()) {
      const leaf = this.leaves.changed.pop() as number
      this.leaves.setDigest(leaf, digestOfIds(this.leaves.idsOf(leaf)))
    }
    return this.isHashed
  }

  get digest(): Id {
    this.hash(() => false)
    this.#digest ??= digestOfIds(
      Array.from({ length: BRANCHES }, (_, branch) => getOrAdd(this.#branches, branch, () => this.#hashBranch(branch))),
    )
    return this.#digest
  }

  #hashBranch(branch: number): Id {
    const digests: Id[] = []
    for (let i = 0; i < LEAVES_PER_BRANCH; i++) {
      const digest = this.leaves.digestOf(LEAVES_PER_BRANCH * branch + i)
      if (digest !== undefined) digests.push(digest)
    }
    return digests.length === 0 ? '' : digestOfIds(digests)
  }
}

/** Sorts the ids in place, and returns the SHA-256 of their concatenated hex text. */
function digestOfIds(ids: Id[]): Id {
  return sha256Id(utf8(ids.sort().join('')))
}
