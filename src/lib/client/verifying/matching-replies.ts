/**
 * Counts matching replies. A statement without a proof is verified once so many distinct signers of
 * the current epoch have made it that one of them is honest.
 */
import { equalBytes, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import { resultThreshold } from '../../protocol/results/proof.js'
import type { Endpoint } from '../connections/endpoints.js'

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

/**
 * Whether these nodes include a signer that is neither Byzantine nor stalled. Even where no signer may
 * fail, one may be slow, so that takes at least two unless there is only one.
 */
export function includesWorkingSigner(manifest: Manifest, endpoints: readonly Endpoint[]): boolean {
  const { n, crashBound, syncByzantineBound } = manifest
  return currentSigners(manifest, endpoints).length >= Math.min(n, 1 + Math.max(1, crashBound, syncByzantineBound))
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

const SIGNERS = new WeakMap<Manifest, ReadonlyMap<string | undefined, SignerEntry>>()

/** Whether an endpoint has the keys of a signer of the manifest. A local one proves no link key. */
function isSignerOf(manifest: Manifest, { publicKey, linkKey }: Endpoint): boolean {
  const byKey = () => new Map(manifest.signers.map((signer) => [toHex(signer.publicKey), signer]))
  const signer = getOrAdd(SIGNERS, manifest, byKey).get(publicKey)
  return signer !== undefined && (linkKey === undefined || equalBytes(linkKey, signer.linkKey))
}
