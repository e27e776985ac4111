/**
 * Finds the current signers for a node that is stuck in an earlier epoch, because the signers of
 * that epoch, or the node itself, were evicted (protocol/epochs.md, *Finding the current signers*).
 * The node asks every address in its addresses file for the chain of reconfigurations, over peer
 * links with a temporary key. `epoch-confirmation.ts` judges them.
 */

import { randomBytes } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import type { Logger } from 'pino'
import { backoffMs } from '../../base/backoff.js'
import type { Crypto } from '../../base/bls/backend.js'
import { type Id, toHex } from '../../base/bytes.js'
import type { Codec } from '../../base/codec.js'
import { reasonOf } from '../../base/errors.js'
import { evictionIn } from '../../protocol/contract/parsed-messages.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import { EpochWitnesses } from '../../protocol/following/epoch-confirmation.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import {
  decodeMessage,
  encodeMessage,
  type Message,
  type MessageOf,
  messageCodec,
} from '../../protocol/model/message.js'
import { signerIndexOf } from '../../protocol/model/reconfiguration.js'
import { linkUrl } from '../../system/address-validation.js'
import { PeerTransport, type PeerTransportOptions } from '../links/connections-from-peer-to-signers.js'
import type { AddressBook } from '../process/config-files.js'
import type { Findings } from '../replica/voting/options.js'
import { claimedLinkKey } from './fetch-node-public-key.js'

/** What a node has discovered. It outlives the node's restarts within one process. */
export interface Discovered extends Findings {
  /** The verified manifest of an epoch that is known to have begun. */
  laterEpoch?: Manifest
}

export interface SignerDiscoveryOptions {
  crypto: Crypto
  log: Logger
  addresses: () => Promise<AddressBook>
  journal: () => Journal
  discovered: Discovered
  /** The secret of the node's own link key, which endorses the temporary key. */
  ownerSecretKey: Uint8Array
  token?: string | undefined
  /** Given if the node is a signer. A signer looks only for epochs that include or evict it. */
  signer?: { publicKey: Uint8Array; linkKey: Uint8Array; mayBeEvicted: () => boolean; linkCount: () => number }
  /**
   * Whether the node may need other signers than those of its epoch. `hasUnknownSigners` means that
   * the addresses file lists a key which no manifest of the node contains.
   */
  isNeeded: (hasUnknownSigners: boolean) => boolean
  /** Restarts the node, which then follows the signers of `discovered.laterEpoch`. */
  restart: () => void
  /** The factor by which the pauses between two checks are lengthened. Default: 1. */
  slowdown?: number
}

/** An epoch that has begun: its manifest, or only its number if it has evicted this node. */
type LaterEpoch = { type: 'manifest'; manifest: Manifest } | { type: 'eviction'; epoch: number }

/** The pause before a search, in milliseconds. It doubles after each search without a result. */
const PAUSE_MS = { first: 2_000, max: 10_000 }
/**
 * For how long progress postpones a search. An evicted signer could otherwise keep the node to
 * itself, by supplying one old batch before each check.
 */
const LONGEST_POSTPONEMENT_MS = 30_000
/** The time limit of one search, in milliseconds. */
const SEARCH_MS = 10_000
/** A cluster that starts on one machine opens n² connections, and each may take this long. */
const CONNECTING_MS_PER_PAIR = 4
const MAX_CONNECTING_MS = 120_000
const LINK_KEY_BYTES = 32

/** Returns the manifest of the discovered epoch if that epoch is later than the one of `own`. */
export function epochAhead(discovered: Discovered | undefined, own: Manifest): Manifest | undefined {
  const later = discovered?.laterEpoch
  return later && later.epoch > own.epoch ? later : undefined
}

export class SignerDiscovery {
  readonly #options: SignerDiscoveryOptions
  #searches = 0
  #timer: NodeJS.Timeout | undefined
  #search: AbortController | undefined
  #isStopped = false
  /** The highest number of links that a check has found, and since when it has had them. */
  #maxLinks = 0
  #maxLinksSince = performance.now()
  /** When the node last considered a search. */
  #consideredAt = performance.now()

  constructor(options: SignerDiscoveryOptions) {
    this.#options = options
  }

  /** Checks periodically whether the node is stuck, until `stop` is called. */
  start(): void {
    if (this.#isStopped) return
    const { journal, log, slowdown = 1 } = this.#options
    const executed = journal().logs.count
    const pauseMs = slowdown * backoffMs(PAUSE_MS, this.#searches)
    this.#timer = setTimeout(async () => {
      const hasProgressed = journal().logs.count !== executed
      if (hasProgressed) this.#searches = 0
      if (!hasProgressed || performance.now() >= this.#consideredAt + LONGEST_POSTPONEMENT_MS)
        await this.#searchIfNeeded(hasProgressed).catch((error: unknown) =>
          log.warn({ reason: reasonOf(error) }, 'cannot search for the current signers'),
        )
      this.start()
    }, pauseMs).unref()
  }

  stop(): void {
    this.#isStopped = true
    clearTimeout(this.#timer)
    this.#search?.abort()
  }

  async #searchIfNeeded(hasProgressed: boolean): Promise<void> {
    this.#consideredAt = performance.now()
    const { addresses, journal, isNeeded, signer, discovered, log, restart } = this.#options
    // A signer that has lately had more links than ever is still connecting. In a large cluster
    // that starts, searches by all signers would keep the remaining links from opening.
    const [links, now] = [signer?.linkCount() ?? 0, performance.now()]
    if (links > this.#maxLinks) [this.#maxLinks, this.#maxLinksSince] = [links, now]
    const connectingMs = Math.min(MAX_CONNECTING_MS, CONNECTING_MS_PER_PAIR * journal().manifest.n ** 2)
    const isConnecting = now < this.#maxLinksSince + connectingMs
    const mayBeEvicted = () => !isConnecting && signer?.mayBeEvicted()
    if (!isNeeded(true) && !mayBeEvicted()) return
    const book = await addresses()
    const needsSigners = isNeeded(hasUnknownSigners(book, journal()))
    if (this.#isStopped || !(needsSigners || mayBeEvicted())) return
    this.#searches++
    const found = await this.#findLaterEpoch(book)
    if (!found || this.#isStopped) return
    if (found.type === 'eviction') {
      discovered.evictedIn = found.epoch
      log.warn({ epoch: found.epoch }, `evicted in epoch ${found.epoch} while this signer was away; stop it`)
    } else if (needsSigners && found.manifest.epoch > journal().manifest.epoch) {
      // A restart would only interrupt a node that already catches up from all of these signers.
      const sources = epochAhead(discovered, journal().manifest) ?? journal().manifest
      const isKnown = found.manifest.signers.every(({ publicKey }) => signerIndexOf(sources, publicKey) >= 0)
      if (hasProgressed && isKnown) return
      discovered.laterEpoch = found.manifest
      log.info(
        { epoch: journal().manifest.epoch, laterEpoch: found.manifest.epoch },
        'this node is in an earlier epoch and catches up from the signers of a later one',
      )
    } else return
    this.stop()
    restart()
  }

  /** Asks all addresses at once, and returns as soon as a later epoch has enough witnesses. */
  async #findLaterEpoch(book: AddressBook): Promise<LaterEpoch | undefined> {
    const { crypto, journal, discovered, signer, ownerSecretKey, token, log } = this.#options
    const { manifest } = journal()
    const witnesses = new EpochWitnesses(crypto, epochAhead(discovered, manifest) ?? manifest, signer?.linkKey)
    const ownKey = signer && toHex(signer.publicKey)
    const search = new AbortController()
    setMaxListeners(0, search.signal)
    this.#search = search
    const timer = setTimeout(() => search.abort(), SEARCH_MS).unref()
    const linkSecretKey = new Uint8Array(randomBytes(LINK_KEY_BYTES))
    const codec = messageCodec(manifest.clusterId)
    let found: LaterEpoch | undefined
    const ask = async (publicKey: Id, address: string): Promise<void> => {
      const url = linkUrl(address)
      const linkKey = await claimedLinkKey(url, publicKey, linkSecretKey, search.signal)
      if (!linkKey || search.signal.aborted) return
      const own = { manifest, crypto, linkSecretKey, ownerSecretKey, token }
      const response = await requestChanges(own, codec, address, linkKey, search.signal)
      // Without TLS, the listener could have relayed the handshake of a signer at another address.
      const responder = { linkKey, publicKey: url.protocol === 'wss:' ? undefined : publicKey }
      found ??= response && judge(witnesses, responder, response, signer?.publicKey)
      if (found) search.abort()
    }
    await Promise.all(
      [...book]
        .filter(([publicKey]) => publicKey !== ownKey)
        .map(([publicKey, address]) =>
          ask(publicKey, address).catch((error: unknown) =>
            log.debug({ address, reason: reasonOf(error) }, 'no reconfigurations from this address'),
          ),
        ),
    )
    clearTimeout(timer)
    return found
  }
}

/** The reconfigurations, or the reason of a signer with a peer list for refusing this node. */
type Response = MessageOf<'changes'> | { type: 'eviction'; epoch: number }

/** Counts a response, and returns the later epoch once that is proved. Signers have `ownKey`. */
function judge(
  witnesses: EpochWitnesses,
  { linkKey, publicKey }: { linkKey: Uint8Array; publicKey: Id | undefined },
  response: Response,
  ownKey?: Uint8Array,
): LaterEpoch | undefined {
  if (response.type === 'eviction')
    return ownKey && witnesses.reportEviction(linkKey, response.epoch, publicKey) ? response : undefined
  const manifest = witnesses.report(linkKey, response, publicKey)
  if (!manifest) return undefined
  if (!ownKey || signerIndexOf(manifest, ownKey) >= 0) return { type: 'manifest', manifest }
  // A signer whose admission is not executed yet is not in the manifest either.
  const epoch = witnesses.evictionOf(ownKey, manifest)
  return epoch === undefined ? undefined : { type: 'eviction', epoch }
}

function hasUnknownSigners(book: AddressBook, { epochs }: Journal): boolean {
  const unknown = new Set(book.keys())
  for (const { signers } of epochs.manifests) for (const { publicKey } of signers) unknown.delete(toHex(publicKey))
  return unknown.size > 0
}

/** An epoch that no node is in, so that both sides of the handshake ignore signer indexes. */
const NO_EPOCH = 2 ** 32 - 1

/**
 * Requests the reconfigurations from the holder of a link key, over a link of its own. Returns
 * undefined if `signal` ends the wait, and throws if the response is malformed.
 */
async function requestChanges(
  own: Omit<PeerTransportOptions, 'addresses' | 'follow'>,
  codec: Codec<Message>,
  address: string,
  linkKey: Uint8Array,
  signal: AbortSignal,
): Promise<Response | undefined> {
  // The transport takes the key that it expects from a manifest. This one serves no other purpose.
  const signers = own.manifest.signers.slice(0, 1).map((entry) => ({ ...entry, linkKey }))
  const manifest = { ...own.manifest, epoch: NO_EPOCH, signers }
  const transport = new PeerTransport({ ...own, manifest, addresses: [address], follow: [0] })
  try {
    return await new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => resolve(undefined), { once: true })
      transport.problems.onRefused = (reason) => {
        const epoch = evictionIn(reason)
        if (epoch !== undefined) resolve({ type: 'eviction', epoch })
      }
      void transport.start({
        connected: (signer) => transport.send(signer, encodeMessage(codec, { type: 'changes-request' })),
        message: (_, frame) => {
          try {
            // A signer may send other messages first.
            const message = decodeMessage(codec, Uint8Array.from(frame))
            if (message.type === 'changes') resolve(message)
          } catch (error) {
            reject(error)
          }
        },
        disconnected: () => {},
      })
    })
  } finally {
    await transport.stop()
  }
}
