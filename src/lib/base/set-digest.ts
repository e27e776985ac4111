/**
 * A collision-resistant digest of a growing set of ids that does not depend on the order in which
 * they were added. It is the root of a hash tree with two inner levels: ids are grouped by their
 * first three hex digits, and those groups by their first two. Adding an id invalidates only one
 * path, so the digest is cheap to keep up to date.
 */
import { type Id, utf8 } from './bytes.js'
import { getOrAdd } from './collections.js'
import { sha256Id } from './hash.js'

/** The ids with the same first two hex digits, grouped by their third. */
interface Branch {
  leaves: Map<string, Leaf>
  digest: Id | undefined
}

/** The ids with the same first three hex digits. */
interface Leaf {
  ids: Id[]
  digest: Id
}

export class SetDigest {
  readonly #branches = new Map<string, Branch>()
  /** The leaves that have gained an id since they were last hashed. */
  readonly #changed = new Set<Leaf>()
  #digest: Id | undefined

  /** Adds an id that is not in the set yet. */
  add(id: Id): void {
    const branch = getOrAdd(this.#branches, id.slice(0, 2), () => ({ leaves: new Map(), digest: undefined }))
    const leaf = getOrAdd(branch.leaves, id.slice(2, 3), () => ({ ids: [], digest: '' }))
    leaf.ids.push(id)
    this.#changed.add(leaf)
    branch.digest = undefined
    this.#digest = undefined
  }

  /**
   * Hashes changed leaves until `isTime` returns true, and returns whether it finished. Afterwards,
   * reading `digest` hashes at most 4,096 leaf digests, however large the set is.
   */
  hash(isTime: () => boolean): boolean {
    for (const leaf of this.#changed) {
      if (isTime()) return false
      leaf.digest = digestOfIds(leaf.ids)
      this.#changed.delete(leaf)
    }
    return true
  }

  get digest(): Id {
    if (this.#digest !== undefined) return this.#digest
    this.hash(() => false)
    const branches = [...this.#branches.values()].map((branch) => {
      branch.digest ??= digestOfIds([...branch.leaves.values()].map(({ digest }) => digest))
      return branch.digest
    })
    this.#digest = digestOfIds(branches)
    return this.#digest
  }
}

/** Sorts the ids in place, and returns the SHA-256 of their concatenated hex text. */
function digestOfIds(ids: Id[]): Id {
  return sha256Id(utf8(ids.sort().join('')))
}
