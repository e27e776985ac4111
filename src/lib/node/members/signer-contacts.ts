/**
 * Visits the other signers in turn at their link ports, and so finds out at which address each
 * one is (protocol/members.md, *Addresses*). A configured address stays in use for as long as it
 * works, because it may be a tunnel or the name of a container.
 */
import type { Logger } from 'pino'
import { backoffMs } from '../../base/backoff.js'
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { reasonOf } from '../../base/errors.js'
import type { MemberLists } from '../../protocol/members/member-lists.js'
import { claimedEpochOf } from '../../protocol/members/signed-addresses.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import { operatorBaseOf } from '../../protocol/model/reconfiguration.js'
import { WrongKeyError } from '../../system/tls/link-agent.js'
import type { AddressBook } from '../process/config-files.js'
import { isLoopbackAddress } from '../process/validate-advertised-addresses.js'
import { LinkRequests } from './link-requests.js'

/** The interval at which the owner calls `visitDue`. */
export const CONTACT_TICK_MS = 500
/** While nothing changes, a node visits one signer in this time, however many there are. */
const VISIT_MS = 2000
const RETRY_MS = { first: CONTACT_TICK_MS / 2, max: 5000 }
const MAX_VISITS = 16

export interface SignerContactsOptions {
  linkSecretKey: Uint8Array
  lists: MemberLists
  log: Logger
  configured: () => Promise<AddressBook>
  manifest: () => Manifest
  signers: () => readonly SignerEntry[]
  /** Returns the signer's response, or throws. */
  visit: (signer: SignerEntry, requests: LinkRequests) => Promise<unknown>
  onUnreachable?: (signer: SignerEntry) => void
  /** Whether the node needs answers soon, as while it waits for lists. */
  isUrgent?: () => boolean
  onAddress: (publicKey: Uint8Array, address: string) => void
}

interface Contact {
  dueAt: number
  failures: number
  isVisited: boolean
  /** The address at which the signer has last proved its key. */
  proved?: string
  /** The signed address at the last visit. */
  signed?: string | undefined
}

export class SignerContacts {
  readonly #contacts = new Map<Id, Contact>()
  readonly #open = new Set<LinkRequests>()
  #configured: AddressBook = new Map()
  #base: Id | undefined
  #isStopped = false
  /** Whether a visit has met a later epoch or another key, so that there may be signers which this node does not know. */
  suspectsUnknownSigners = false

  constructor(private readonly options: SignerContactsOptions) {}

  /** Rereads the configured addresses, and returns the best address of every signer. */
  readonly addresses = async (): Promise<AddressBook> => {
    this.#configured = await this.options.configured()
    const signed = this.options.lists.all.flatMap(({ author }) => {
      const address = this.#signedAddressOf(author)
      return address === undefined ? [] : [[toHex(author.publicKey), address] as const]
    })
    const proved = [...this.#contacts].flatMap(([key, { proved }]) => (proved ? [[key, proved] as const] : []))
    return new Map([...signed, ...this.#configured, ...proved])
  }

  /** Makes all signers due, because there is news for them. */
  hurry(): void {
    for (const contact of this.#contacts.values()) contact.dueAt = 0
  }

  visitDue(): void {
    const base = operatorBaseOf(this.options.manifest())
    if (base !== this.#base) {
      this.#base = base
      this.suspectsUnknownSigners = false
      this.hurry()
    }
    const signers = this.options.signers()
    for (const signer of signers) {
      if (this.#isStopped || this.#open.size >= MAX_VISITS) return
      const contact = getOrAdd(this.#contacts, toHex(signer.publicKey), () => ({
        dueAt: 0,
        failures: 0,
        isVisited: false,
      }))
      const isDue = performance.now() >= contact.dueAt || contact.signed !== this.#signedAddressOf(signer)
      if (isDue && !contact.isVisited) void this.#visit(signer, contact, signers.length)
    }
  }

  stop(): void {
    this.#isStopped = true
    for (const requests of this.#open) requests.close()
  }

  async #visit(signer: SignerEntry, contact: Contact, signers: number): Promise<void> {
    const candidates = this.#candidatesFor(signer, contact)
    Object.assign(contact, { isVisited: true, dueAt: Number.POSITIVE_INFINITY, signed: this.#signedAddressOf(signer) })
    let proved: string | undefined
    for (const address of candidates)
      if (proved === undefined && !this.#isStopped && (await this.#visitAt(signer, address))) proved = address
    if (this.#isStopped) return
    contact.isVisited = false
    contact.failures = proved === undefined ? contact.failures + 1 : 0
    const restMs = this.options.isUrgent?.() ? RETRY_MS.first : VISIT_MS * signers
    const pauseMs = proved === undefined ? backoffMs(RETRY_MS, contact.failures - 1) : restMs
    // `hurry` may have been called meanwhile.
    contact.dueAt = Math.min(contact.dueAt, performance.now() + pauseMs)
    if (proved === undefined) return this.options.onUnreachable?.(signer)
    if (proved !== (contact.proved ?? this.#configured.get(toHex(signer.publicKey))))
      this.options.log.info({ name: signer.name, address: proved }, 'a signer is at a new address')
    contact.proved = proved
    this.options.onAddress(signer.publicKey, proved)
  }

  async #visitAt(signer: SignerEntry, address: string): Promise<boolean> {
    const { linkSecretKey, visit, manifest, log } = this.options
    const requests = new LinkRequests(new URL(address), linkSecretKey, signer.linkKey)
    this.#open.add(requests)
    try {
      if (claimedEpochOf(await visit(signer, requests)) > manifest().epoch) this.suspectsUnknownSigners = true
      return true
    } catch (error) {
      if (error instanceof WrongKeyError) this.suspectsUnknownSigners = true
      log.debug({ name: signer.name, address, reason: reasonOf(error) }, 'no lists from this address')
      return false
    } finally {
      this.#open.delete(requests)
      requests.close()
    }
  }

  #candidatesFor(signer: SignerEntry, { proved, signed: earlier, failures }: Contact): string[] {
    const signed = this.#signedAddressOf(signer)
    const configured = this.#configured.get(toHex(signer.publicKey))
    // The old host of a signer that has just moved may be silent, and would cost a timeout.
    const hasMoved = signed !== earlier && failures > 0
    const known = [hasMoved ? signed : undefined, proved, configured, signed].filter((one) => one !== undefined)
    // A node that was away during a replacement finds the successor at its predecessor's address.
    const members = new Set(this.options.manifest().signers.map(({ publicKey }) => toHex(publicKey)))
    const vacated = [...this.#configured].flatMap(([key, address]) => (members.has(key) ? [] : address))
    return [...new Set(known.length > 0 ? known : vacated)].filter((one) => one.startsWith('wss:') && URL.canParse(one))
  }

  /** A member must not point the others at their own loopback, unless the cluster runs there. */
  #signedAddressOf(signer: Pick<SignerEntry, 'publicKey' | 'linkKey'>): string | undefined {
    const address = this.options.lists.of(signer).get('addresses')?.link
    const isLoopback = (one: string) => URL.canParse(one) && isLoopbackAddress(new URL(one))
    return address && (!isLoopback(address) || [...this.#configured.values()].some(isLoopback)) ? address : undefined
  }
}
