/**
 * Translates between host numbers and signer indexes. A host keeps its number for the whole run,
 * while its index in the manifest may change with each epoch. The events and effects of a signer
 * are translated here.
 */
import { toHex } from '../base/bytes.js'
import type { Effect, Event } from '../protocol/core/events-and-effects.js'
import type { Manifest } from '../protocol/model/manifest.js'
import { signerIndexOf } from '../protocol/model/reconfiguration.js'

/**
 * The mapping for one manifest: the host of each signer index, the signer index of each host, and
 * whether the mapping is the identity.
 */
interface IndexMapping {
  hosts: number[]
  indexes: number[]
  isIdentity: boolean
}

export class SignerIndexes {
  readonly #publicKeys: readonly Uint8Array[]
  readonly #hosts: ReadonlyMap<string, number>
  readonly #peers: number
  readonly #mappings = new WeakMap<Manifest, IndexMapping>()

  /**
   * `publicKeys` lists the keys of all hosts that are signers at some time. `peers` is the number
   * of peer hosts that follow them.
   */
  constructor(publicKeys: readonly Uint8Array[], peers: number) {
    this.#publicKeys = publicKeys
    this.#hosts = new Map(publicKeys.map((publicKey, host) => [toHex(publicKey), host]))
    this.#peers = peers
  }

  /** Returns a host's signer index in a manifest, or −1 if the host is not in that signer set. */
  indexIn(manifest: Manifest, host: number): number {
    return this.#mappingOf(manifest).indexes[host] ?? -1
  }

  /**
   * Returns the host number for a link index. A signer numbers its links in this order: the signer
   * set, the peers, and then the hosts outside the signer set.
   */
  hostOf(manifest: Manifest, linkIndex: number): number {
    const mappedHost = this.#mappingOf(manifest).hosts[linkIndex]
    if (mappedHost !== undefined) return mappedHost
    const beyond = linkIndex - manifest.n
    return beyond < this.#peers ? this.#publicKeys.length + beyond : beyond - this.#peers
  }

  #mappingOf(manifest: Manifest): IndexMapping {
    let plan = this.#mappings.get(manifest)
    if (!plan) {
      const indexes = this.#publicKeys.map((publicKey) => signerIndexOf(manifest, publicKey))
      plan = {
        hosts: manifest.signers.map(({ publicKey }) => this.#hosts.get(toHex(publicKey)) ?? -1),
        indexes,
        isIdentity: indexes.length === manifest.n && indexes.every((signerIndex, host) => signerIndex === host),
      }
      this.#mappings.set(manifest, plan)
    }
    return plan
  }

  /** Returns the link index under which a signer with this manifest knows a host. */
  linkIndexOf(manifest: Manifest, host: number): number {
    const signers = this.#publicKeys.length
    if (host >= signers) return manifest.n + host - signers
    const signerIndex = this.indexIn(manifest, host)
    return signerIndex >= 0 ? signerIndex : manifest.n + this.#peers + host
  }

  /** Replaces the host numbers in an event with the link indexes that the signer uses. */
  toSignerIndexes(manifest: Manifest, event: Event): Event {
    if (this.#mappingOf(manifest).isIdentity) return event
    if (event.type === 'message') return { ...event, from: this.linkIndexOf(manifest, event.from) }
    if (event.type === 'connected' || event.type === 'disconnected' || event.type === 'ignore')
      return { ...event, signer: this.linkIndexOf(manifest, event.signer) }
    return event
  }

  /** Replaces the link indexes in a signer's effect with host numbers. */
  toHostNumbers(manifest: Manifest, effect: Effect): Effect {
    if (this.#mappingOf(manifest).isIdentity) return effect
    if (effect.type === 'send') return { ...effect, to: this.hostOf(manifest, effect.to) }
    if (effect.type === 'suspect' || effect.type === 'reopen-link')
      return { ...effect, signer: this.hostOf(manifest, effect.signer) }
    return effect
  }
}
