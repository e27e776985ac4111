/**
 * Lists the signers whose matching replies verify a read. If a client was given too few addresses
 * of a cluster on this machine, finds the others (protocol/reads.md, *Finding the signers*).
 */

import type { Crypto } from '../../base/bls/backend.js'
import { equalBytes, toHex } from '../../base/bytes.js'
import { type Decoded, fromJson } from '../../base/codec.js'
import { identityCodec, identityDigest } from '../../protocol/contract/signer-identity.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { resultThreshold } from '../../protocol/results/proof.js'
import { createEndpoints, type Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { ignoreFailure } from '../connections/retry-policy.js'
import { platform } from '../platform/node.js'
import { currentSigners } from './matching-replies.js'

/** Ends the error of a client that knows too few signers. */
export const ADDRESSES_ADVICE =
  'list the API addresses of all signers in the option “addresses”, in the order of the manifest, or give a current “clusterFile”'

/** How long an address may take to respond, and the pause between two searches, in milliseconds. */
const PATIENCE_MS = 1_000
const PAUSE_MS = 2_000
const CONNECTIONS = 64

export class SignerFinder {
  /** The signers that have proved their address, by public key. They never get the token. */
  readonly #found = new Map<string, Endpoint>()
  #search: Promise<void> | undefined
  #nextSearchAt = 0

  constructor(
    private readonly nodes: NodeConnections,
    private readonly trusted: {
      readonly manifest: Manifest
      crypto(): Promise<Crypto>
      followClusterFile(): Promise<void>
    },
  ) {}

  /** The two kinds never mix, because a given address may be a second one of a found signer. */
  list(): Endpoint[] {
    const { manifest } = this.trusted
    const given = currentSigners(manifest, this.nodes.order())
    if (given.length >= resultThreshold(manifest)) return given
    const found = currentSigners(manifest, [...this.#found.values()])
    return found.length > given.length ? found : given
  }

  /**
   * Follows the cluster file, and searches for missing signers if too few were given. Waits for
   * that search only while too few are known.
   */
  async find(): Promise<void> {
    await this.trusted.followClusterFile()
    const { manifest } = this.trusted
    const known = this.list().length
    const hasEnough = known >= resultThreshold(manifest)
    if (known === manifest.n || (hasEnough && this.#found.size === 0) || platform.readsNeedToken) return
    if (performance.now() >= this.#nextSearchAt)
      this.#search ??= this.#searchAll().finally(() => {
        this.#search = undefined
        this.#nextSearchAt = performance.now() + PAUSE_MS
      })
    if (!hasEnough) await this.#search
  }

  close(): void {
    for (const { agent } of this.#found.values()) agent.destroy()
  }

  async #searchAll(): Promise<void> {
    const challenge = toHex(crypto.getRandomValues(new Uint8Array(32)))
    const local = this.nodes.order().filter(({ url }) => url.protocol === 'http:')
    const responses = await Promise.all(local.map((given) => this.#ask(given, challenge).catch(ignoreFailure)))
    const hints = new Set(responses.flatMap((response) => response?.addresses.slice(0, this.trusted.manifest.n) ?? []))
    await Promise.all(
      [...hints].map((hint) => this.#check(hint.replace(/^ws:/, 'http:'), challenge).catch(ignoreFailure)),
    )
  }

  /** Adds the signer that proves an address. Without a link key, only loopback is accepted. */
  async #check(address: string, challenge: string): Promise<void> {
    const [endpoint] = createEndpoints([address], 'signer', { connections: CONNECTIONS })
    if (!endpoint) return
    const { publicKey, signature } = await this.#ask(endpoint, challenge).finally(() => endpoint.agent.destroy())
    const { ed25519 } = await this.trusted.crypto()
    const { clusterId, signers } = this.trusted.manifest
    const node = signers.findIndex((signer) => equalBytes(signer.publicKey, publicKey))
    const [key, linkKey] = [toHex(publicKey), signers[node]?.linkKey]
    if (!linkKey || !ed25519.verify(linkKey, identityDigest(clusterId, challenge, endpoint.url), signature)) return
    if (this.#found.get(key)?.url.href !== endpoint.url.href)
      this.#found.set(key, { ...endpoint, node, name: `signer ${node}`, publicKey: key })
  }

  async #ask(endpoint: Endpoint, challenge: string): Promise<Decoded<typeof identityCodec>> {
    const path = `/api/identity?challenge=${challenge}`
    const response = await this.nodes.request({ method: 'GET', path, timeoutMs: PATIENCE_MS, order: [endpoint] })
    const { publicKey, signature, addresses } = response as Record<string, unknown>
    return fromJson(identityCodec, { publicKey, signature, addresses }, 'identity')
  }
}
