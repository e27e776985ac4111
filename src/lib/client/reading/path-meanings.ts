/**
 * Remembers which code gives a path its meaning (READ-9). No proof covers that, so a majority must
 * confirm it: one signer could otherwise answer the custom query `lots` with a true proof that the
 * key `lots` has no value.
 */
import { dropOldest } from '../../base/collections.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { keyOfPath } from './key-of-path.js'
import type { AgreedKey } from './key-read.js'

/**
 * How long no values are requested after the signers turned out to be too old for that, or to answer
 * with the state machine's own code, in milliseconds.
 */
const ONLY_QUERIES_MS = 10_000
const MAX_PATHS = 16_384

/** The code that gives a path its meaning from an epoch on (`key-of-path.ts`). */
interface Meaning {
  epoch: number
  queries: string
}

/** `until` is a time of `performance.now()`. */
type Confirmed = Meaning & { clusterId: string; until: number }

export class PathMeanings {
  #ofAllPaths: Confirmed | undefined
  /** For a state machine whose `keysOf` takes some paths and leaves the others. */
  readonly #byPath = new Map<string, Confirmed>()
  #onlyQueriesUntil = 0

  constructor(private readonly manifest: () => Manifest) {}

  /**
   * A proof verifies only under the manifest of the latest step of the operators, so it cannot hide
   * an upgrade. Until the signers have confirmed a meaning for a user's state machine, `default` is
   * a guess that fits no value.
   */
  of(path: string): Meaning {
    const { clusterId, epoch, machine } = this.manifest()
    const known = this.#ofAllPaths ?? this.#byPath.get(path)
    if (known?.clusterId === clusterId && known.epoch >= epoch && performance.now() < known.until) return known
    return machine.endsWith('/keyed')
      ? { epoch: Number.POSITIVE_INFINITY, queries: 'default' }
      : { epoch, queries: machine }
  }

  /** Returns the key to request for a path, or undefined if the path needs a query. */
  keyOf(path: string): string | undefined {
    return performance.now() < this.#onlyQueriesUntil ? undefined : keyOfPath(this.of(path).queries, path)
  }

  /** Whether each path must be confirmed and this one is not, so that a proof would be wasted. */
  needsSigners(path: string): boolean {
    return this.#byPath.size > 0 && !Number.isFinite(this.of(path).epoch)
  }

  record(clusterId: string, path: string, { stored: { epoch }, queries, isPerPath }: AgreedKey): void {
    const until = queries === 'own' ? performance.now() + ONLY_QUERIES_MS : Number.POSITIVE_INFINITY
    const confirmed = { clusterId, epoch, queries, until }
    this.#ofAllPaths = undefined
    if (isPerPath) dropOldest(this.#byPath.set(path, confirmed), MAX_PATHS)
    else if (queries === 'own') this.useOnlyQueries()
    else this.#ofAllPaths = confirmed
  }

  useOnlyQueries(): void {
    this.#onlyQueriesUntil = performance.now() + ONLY_QUERIES_MS
  }
}
