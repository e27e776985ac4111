/** Lets a peer whose links use TLS follow signers that join or move, by their signed addresses. */
import type { Logger } from 'pino'
import type { Crypto } from '../../base/bls/backend.js'
import { reasonOf } from '../../base/errors.js'
import { mergeAddresses } from '../../protocol/members/signed-addresses.js'
import type { Manifest, SignerEntry } from '../../protocol/model/manifest.js'
import type { CancelTimer } from '../../system/clock.js'
import { checkEvery } from '../../system/periodic-check.js'
import { createSerialQueue } from '../../system/serial-queue.js'
import { KeepsNoLists, LINK_ROUTES, type LinkRequests } from '../members/link-requests.js'
import { openStoredLists, type StoredLists } from '../members/member-files.js'
import { CONTACT_TICK_MS, SignerContacts } from '../members/signer-contacts.js'
import type { LoadedPeer } from './peer-config.js'

interface Options {
  config: LoadedPeer
  crypto: Crypto
  log: Logger
}

export class PeerAddresses {
  readonly contacts: SignerContacts
  /** The owner sets these once the replica is open. */
  manifest: () => Manifest
  followed: () => readonly SignerEntry[] = () => []
  onAddress: (publicKey: Uint8Array, address: string) => void = () => {}
  readonly #writes = createSerialQueue()
  #stopTicks: CancelTimer | undefined

  /** Returns undefined if no link uses TLS. */
  static async open(options: Options): Promise<PeerAddresses | undefined> {
    const { config, crypto, log } = options
    if (![...(await config.addresses()).values()].some((address) => address.startsWith('wss:'))) return undefined
    const warn = (line: string) => log.warn(line)
    return new PeerAddresses(
      options,
      await openStoredLists(config.store, config.manifest.clusterId, crypto.ed25519, warn),
    )
  }

  private constructor(
    private readonly options: Options,
    private readonly stored: StoredLists,
  ) {
    const { config, log } = options
    this.manifest = () => config.manifest
    this.contacts = new SignerContacts({
      ...{ log, lists: stored.lists, linkSecretKey: config.key.linkSecretKey, configured: config.addresses },
      manifest: () => this.manifest(),
      signers: () => this.followed(),
      visit: (_, requests) => this.#fetch(requests),
      onAddress: (publicKey, address) => this.onAddress(publicKey, address),
    })
  }

  start(): void {
    this.#stopTicks = checkEvery(CONTACT_TICK_MS, () => this.contacts.visitDue())
  }

  stop(): void {
    this.#stopTicks?.()
    this.contacts.stop()
  }

  async #fetch(requests: LinkRequests): Promise<unknown> {
    const { lists, save } = this.stored
    const response = await requests.json(LINK_ROUTES.addresses).catch((error: unknown) => {
      if (!(error instanceof KeepsNoLists)) throw error
    })
    const before = lists.version
    await mergeAddresses(lists, this.manifest(), response)
    if (lists.version !== before)
      await this.#writes(() => save(null)).catch((error: unknown) =>
        this.options.log.warn({ reason: reasonOf(error) }, 'cannot store the signers’ addresses'),
      )
    return response
  }
}
