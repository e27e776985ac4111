/**
 * Counts matching replies. A statement without a proof is verified once so many distinct signers of
 * the current epoch have made it that one of them is honest.
 */
import { toHex } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { Manifest } from '../core/model/manifest.js'
import { resultThreshold } from '../protocols/results/proof.js'
import type { Endpoint } from './endpoints.js'

export class MatchingReplies {
  /** The latest reply of each node, so that a node cannot fill the memory with different ones. */
  readonly #replies = new Map<Endpoint, string>()

  /** `current` returns the latest trusted manifest. */
  constructor(private readonly current: () => Manifest) {}

  /** How many signers must agree: as many as sign a result certificate. */
  get needed(): number {
    return resultThreshold(this.current())
  }

  /** Records a node's reply, and returns whether enough signers have now sent this one. */
  add(endpoint: Endpoint, reply: string): boolean {
    this.#replies.set(endpoint, reply)
    return this.count(reply) >= this.needed
  }

  /** The number of current signers that have sent this reply. One address counts only once. */
  count(reply: string): number {
    const agreeing = [...this.#replies].flatMap(([endpoint, text]) => (text === reply ? [endpoint] : []))
    return currentSigners(this.current(), agreeing).length
  }
}

/** Returns those endpoints whose replies count: one for each signer of the manifest and address. */
export function currentSigners(manifest: Manifest, endpoints: readonly Endpoint[]): Endpoint[] {
  const seen = new Set<string | undefined>()
  return endpoints.filter((endpoint) => {
    const { url, publicKey } = endpoint
    if (!isSignerOf(manifest, endpoint) || seen.has(url.href) || seen.has(publicKey)) return false
    seen.add(url.href).add(publicKey)
    return true
  })
}

const KEYS = new WeakMap<Manifest, ReadonlySet<string>>()

/** Whether the signer with this public key, in hex, belongs to the manifest. */
function isSignerOf(manifest: Manifest, { publicKey }: Pick<Endpoint, 'publicKey'>): boolean {
  const keys = getOrAdd(KEYS, manifest, () => new Set(manifest.signers.map((signer) => toHex(signer.publicKey))))
  return publicKey !== undefined && keys.has(publicKey)
}
