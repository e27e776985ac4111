/**
 * A cache with which a process verifies each signature only once. That is safe, because the result
 * depends on the bytes alone. Signers that share a process receive the same signatures. A single
 * signer needs the cache in a recovery: the promises for each of k conflicting batches repeat the
 * justifications of the others, so it would verify each signature up to n · k times per ballot.
 */
import { concatTransient, type Id, utf8 } from '../bytes.js'
import { sha256Id } from '../hash.js'
import type { Crypto, Ed25519, SignedBy } from './backend.js'

/** The size of the cache, which is enough for all signatures that are in flight at one time. */
const MAX_CACHED_RESULTS = 16_384

/**
 * Adds verification results that were computed elsewhere, such as on a worker thread, to the cache.
 */
export interface VerificationCache {
  recordAggregate(parts: readonly SignedBy[], signature: Uint8Array, isValid: boolean): void
  /** Records the result for the signature of a client. */
  recordEd25519(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array, isValid: boolean): void
  /** Whether the cache has a result for the signature of a client. */
  hasEd25519(publicKey: Uint8Array, message: Uint8Array, signature: Uint8Array): boolean
}

/** A bounded cache of boolean results, keyed by the digest of the input. */
class ResultCache {
  readonly #results = new Map<Id, boolean>()
  /**
   * One long-lived iterator finds the oldest entry. A new iterator would first have to skip the
   * slots of all deleted entries.
   */
  readonly #oldest = this.#results.keys()

  constructor(private readonly maxSize = MAX_CACHED_RESULTS) {}

  getOrCompute(input: Uint8Array, compute: () => boolean): boolean {
    const id = sha256Id(input)
    const known = this.#results.get(id)
    if (known !== undefined) return known
    const found = compute()
    if (this.#results.size >= this.maxSize) this.#results.delete(this.#oldest.next().value as Id)
    this.#results.set(id, found)
    return found
  }

  has(input: Uint8Array): boolean {
    return this.#results.has(sha256Id(input))
  }

  get isEmpty(): boolean {
    return this.#results.size === 0
  }
}

/** Joins the arguments of a verification. The lengths at the start make the result unambiguous. */
function aggregateInput(parts: readonly SignedBy[], signature: Uint8Array): Uint8Array {
  const groups = parts.map(({ message, publicKeys }) => [message, ...publicKeys])
  const lengths = JSON.stringify(groups.map((group) => group.map(({ length }) => length)))
  return concatTransient(utf8(lengths), [...groups.flat(), signature])
}

/**
 * With the fixed lengths of key and signature, the concatenated cache key is unambiguous. Inputs of
 * other lengths are always invalid and are not cached.
 */
function cachedEd25519(
  cache: ResultCache,
  publicKey: Uint8Array,
  message: Uint8Array,
  signature: Uint8Array,
  compute: () => boolean,
): boolean {
  return publicKey.length === 32 && signature.length === 64
    ? cache.getOrCompute(concatTransient(publicKey, [message, signature]), compute)
    : compute()
}

/** Like `withVerificationCache`, for Ed25519 alone. */
export function withEd25519Cache(ed25519: Ed25519, maxSize: number): Pick<Ed25519, 'verify'> {
  const cache = new ResultCache(maxSize)
  return {
    verify: (publicKey, message, signature) =>
      cachedEd25519(cache, publicKey, message, signature, () => ed25519.verify(publicKey, message, signature)),
  }
}

/**
 * Wraps a crypto backend so that each signature is verified only once. Caching the signatures of
 * clients pays only if several signers share the cache, or once other threads add results to it.
 */
export function withVerificationCache<C extends Crypto>(crypto: C, cachesClients = true): C & VerificationCache {
  const { bls, ed25519 } = crypto
  const [aggregates, links, clients] = [new ResultCache(), new ResultCache(), new ResultCache()]
  return {
    ...crypto,
    recordAggregate: (parts, signature, isValid) =>
      void aggregates.getOrCompute(aggregateInput(parts, signature), () => isValid),
    recordEd25519: (publicKey, message, signature, isValid) =>
      void cachedEd25519(clients, publicKey, message, signature, () => isValid),
    hasEd25519: (publicKey, message, signature) => clients.has(concatTransient(publicKey, [message, signature])),
    bls: {
      ...bls,
      verify: (parts, signature) =>
        aggregates.getOrCompute(aggregateInput(parts, signature), () => bls.verify(parts, signature)),
    },
    ed25519: {
      ...ed25519,
      sign(secretKey, message) {
        const signature = ed25519.sign(secretKey, message)
        cachedEd25519(links, ed25519.publicKey(secretKey), message, signature, () => true)
        return signature
      },
      verify: (publicKey, message, signature, isOfClient) =>
        isOfClient && !cachesClients && clients.isEmpty
          ? ed25519.verify(publicKey, message, signature)
          : cachedEd25519(isOfClient ? clients : links, publicKey, message, signature, () =>
              ed25519.verify(publicKey, message, signature),
            ),
    },
  }
}
