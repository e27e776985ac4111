/**
 * Keeps the client of a remote cluster connected while signers join, leave and move (protocol/members.md,
 * *Addresses*). It believes only an address that a signer of a verified manifest has signed, and keeps
 * a given address for as long as that responds, because it may be a tunnel or a proxy.
 */
import { backoffMs } from '../../base/backoff.js'
import { type Id, toHex } from '../../base/bytes.js'
import { MemberLists } from '../../protocol/members/member-lists.js'
import { claimedEpochOf, mergeAddresses } from '../../protocol/members/signed-addresses.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import { operatorBaseOf } from '../../protocol/model/reconfiguration.js'
import { isThisMachine } from '../../system/address-validation.js'
import { within } from '../../system/within.js'
import { createEndpoints, type Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { ignoreFailure } from '../connections/retry-policy.js'
import { platform } from '../platform/node.js'
import type { ResultVerifier } from './result-verifier.js'

const PATIENCE_MS = 2_000
/** The pause between two searches. It grows while they find nothing, as when a signer is only down. */
const PAUSE_MS = { first: 1_000, max: 30_000 }

export class AddressFollower {
  #manifest: Manifest
  /** The signers of the manifest that have joined since the client's list was made, and have no address yet. */
  #missing: readonly SignerEntry[] = []
  #search: Promise<void> | undefined
  #fruitlessSearches = 0
  #nextSearchAt = 0
  /** The number of addresses that searches have adopted. */
  found = 0

  constructor(
    private readonly nodes: NodeConnections,
    private readonly verifier: ResultVerifier,
  ) {
    this.#manifest = verifier.manifest
    this.#findMissing()
  }

  /** Starts a search in the background if one is due. `hasFailed` means that a signer could not be used. */
  readonly onRequest = (hasFailed: boolean): void => {
    if (this.verifier.manifest !== this.#manifest) this.#adopt(this.verifier.manifest)
    if ((hasFailed || this.#missing.length > 0) && performance.now() >= this.#nextSearchAt) void this.search()
  }

  /** Waits for a running search, and returns whether any has adopted an address since `found` had this value. */
  async hasFoundSince(found: number, limitMs: number): Promise<boolean> {
    if (this.#search) await within(this.#search, limitMs)
    return this.found > found
  }

  /** Asks all signers for the addresses. It never fails. */
  search(): Promise<void> {
    // The search's own requests must not start another.
    this.#nextSearchAt = Number.POSITIVE_INFINITY
    this.#search ??= this.#askAll().finally(() => {
      this.#search = undefined
      this.#nextSearchAt = performance.now() + backoffMs(PAUSE_MS, this.#fruitlessSearches++)
    })
    return this.#search
  }

  #adopt(manifest: Manifest): void {
    const earlier = this.#manifest
    this.#manifest = manifest
    if (manifest.clusterId !== earlier.clusterId || operatorBaseOf(manifest) === operatorBaseOf(earlier)) return
    const keys = new Set(manifest.signers.map(({ publicKey }) => toHex(publicKey)))
    this.nodes.evict(earlier.signers.map(({ publicKey }) => toHex(publicKey)).filter((key) => !keys.has(key)))
    this.#findMissing()
    this.#fruitlessSearches = 0
    if (!this.#search) this.#nextSearchAt = 0
  }

  #findMissing(): void {
    this.#missing = this.#manifest.signers.filter(({ publicKey }) => !this.nodes.isListed(toHex(publicKey)))
  }

  async #askAll(): Promise<void> {
    const lists = new MemberLists(this.#manifest.clusterId, platform.ed25519)
    const checks = new Map<string, Promise<void>>()
    const ask = async (signer: Endpoint): Promise<void> => {
      const request = { method: 'GET', path: '/api/addresses', timeoutMs: PATIENCE_MS, reportsBusy: true } as const
      const response = await this.nodes.request({ ...request, order: [signer] })
      const [known, epoch] = [this.verifier.manifest, claimedEpochOf(response)]
      // A quorum has approved these signers. The client may need their replies to confirm that they have joined.
      const manifest = epoch > known.epoch ? await this.verifier.follow(signer, known, epoch, PATIENCE_MS) : known
      await mergeAddresses(lists, manifest, response)
      for (const member of manifest.signers) {
        const address = lists.of(member).get('addresses')?.api
        const name = `${toHex(member.publicKey)} ${address}`
        if (address && !checks.has(name)) checks.set(name, this.#check(member, address).catch(ignoreFailure))
      }
    }
    await Promise.all(this.nodes.order().map((signer) => ask(signer).catch(ignoreFailure)))
    await Promise.all(checks.values())
    this.#findMissing()
  }

  /** Adopts a signed address if it responds, and the signer's present one does not. */
  async #check({ publicKey, linkKey }: SignerEntry, address: string): Promise<void> {
    const key: Id = toHex(publicKey)
    const signers = this.nodes.order()
    const present = signers.find((signer) => signer.publicKey === key)
    // A caller that has given the addresses of only some signers wants no others.
    if (present ? present.url.origin === address : this.nodes.isListed(key)) return
    if (isThisMachine(new URL(address).hostname) && !signers.some(({ url }) => isThisMachine(url.hostname))) return
    const [endpoint] = createEndpoints([address], 'signer', { linkKeys: [linkKey], connections: 1 })
    if (!endpoint) return
    const responds = (one: Endpoint | undefined) => one !== undefined && this.nodes.responds(one, PATIENCE_MS)
    const [isThere, isStillHere] = await Promise.all([responds(endpoint), responds(present)])
    for (const agent of [endpoint.agent, endpoint.copyAgent, endpoint.oneShotAgent]) if (agent) agent.destroy()
    if (!isThere || isStillHere) return
    this.nodes.setAddress(key, address, linkKey)
    this.found++
    this.#fruitlessSearches = 0
  }
}
