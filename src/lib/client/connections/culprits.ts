/**
 * Tracks the nodes that have sent a client a false response. The client reports such a node to its
 * user, and for a while uses it only if no other node is left.
 */
import { MusigError } from '../../base/errors.js'
import { platform } from '../platform/node.js'
import type { Endpoint, NodeRef } from './endpoints.js'

/** A node that has sent a false response, or whose connection was tampered with. */
export interface Culprit {
  node: NodeRef
  /** The address of the node's API. */
  address: string
  /** A signer's BLS public key in hex, and its name in the manifest, if the client knows them. */
  publicKey?: string
  name?: string
  /** A sentence that names the node and says what was false. */
  message: string
}

/** Ends the error of a client that cannot verify. */
export const OPT_OUT_ADVICE = 'to trust one node instead, use --no-verify or the client option verify: false'

/** How long a culprit is avoided, in milliseconds. */
const AVOID_MS = 600_000
/** The same for a node that has stalled, which an honest node may do too. */
const AVOID_STALLED_MS = 30_000
/** How many digits of a signer's public key a message gives. */
const KEY_DIGITS = 8

/**
 * The error for a response that the client can neither verify nor refute, so that it tries another
 * node. The response says nothing about the outcome of a write.
 */
export class Unproved extends MusigError {
  constructor(message: string) {
    super('CHECK_FAILED', message, { isMaybe: true })
  }
}

/** The error for a response that no honest node sends. `Culprits.report` creates it. */
export class FalseResponse extends Unproved {}

export class Culprits {
  /** When each culprit was reported, by the clock of `performance.now()`. */
  readonly #reportedAt = new Map<Endpoint, number>()
  readonly #avoidedUntil = new Map<Endpoint, number>()

  /** `nameOfKey` returns the name that the manifest gives a public key. */
  constructor(
    private readonly onCulprit: (culprit: Culprit) => void = warn,
    private readonly nameOfKey: (publicKey: string) => string | undefined = () => undefined,
  ) {}

  /** Records that a node has sent a false response, and returns the error that names the node. */
  report(endpoint: Endpoint, reason: string): FalseResponse {
    const { node, publicKey, url } = endpoint
    const name = publicKey && this.nameOfKey(publicKey)
    const key = publicKey
      ? ` (${name && name !== `signer-${node}` ? `${name}, ` : ''}key ${publicKey.slice(0, KEY_DIGITS)})`
      : ''
    const message = `${endpoint.name}${key} at ${url.host} sent a false response: ${reason}`
    const now = performance.now()
    if (now - (this.#reportedAt.get(endpoint) ?? -AVOID_MS) >= AVOID_MS) {
      this.#reportedAt.set(endpoint, now)
      this.avoid(endpoint, AVOID_MS)
      // An exception in the user's callback must not interrupt the failover.
      queueMicrotask(() =>
        this.onCulprit({ node, address: url.origin, ...(publicKey && { publicKey }), ...(name && { name }), message }),
      )
    }
    return new FalseResponse(message)
  }

  /** Avoids a node for a while without reporting it. */
  avoid(endpoint: Endpoint, forMs = AVOID_STALLED_MS): void {
    this.#avoidedUntil.set(endpoint, Math.max(performance.now() + forMs, this.#avoidedUntil.get(endpoint) ?? 0))
  }

  /** Whether the client currently avoids this node. */
  has(endpoint: Endpoint): boolean {
    const until = this.#avoidedUntil.get(endpoint)
    return until !== undefined && performance.now() < until
  }

  /** Returns the same nodes with the culprits moved to the end. */
  last(endpoints: Endpoint[]): Endpoint[] {
    if (this.#avoidedUntil.size === 0) return endpoints
    return endpoints.toSorted((a, b) => Number(this.has(a)) - Number(this.has(b)))
  }
}

function warn({ message }: Culprit): void {
  platform.warn(message)
}
