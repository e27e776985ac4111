/** Creates the links of a peer process, for each epoch. */
import type { Logger } from 'pino'
import type { Crypto } from '../../base/bls/backend.js'
import { toHex } from '../../base/bytes.js'
import { invariant } from '../../base/errors.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { signerIndexOf } from '../../protocol/model/reconfiguration.js'
import { PeerTransport, type PeerTransportOptions } from '../links/connections-from-peer-to-signers.js'
import type { AddressBook } from '../process/config-files.js'
import { temporaryLinks } from '../process/temporary-links.js'
import type { Links, Network } from '../replica/options.js'
import type { LoadedPeer } from './peer-config.js'

/** Links, with the manifest that numbers their signers and the indexes of those they dial. */
export interface PeerLinks extends Pick<PeerTransportOptions, 'manifest' | 'follow'> {
  transport: PeerTransport
}

export class PeerNetwork implements Network {
  /** The links of the latest state sync. */
  temporary: PeerLinks | undefined
  #own: PeerLinks | undefined
  #isIdle = false
  #addresses: AddressBook = new Map()

  constructor(private readonly options: { config: LoadedPeer; crypto: Crypto; log: Logger }) {}

  get own(): PeerLinks {
    invariant(this.#own, 'the replica has created its links')
    return this.#own
  }

  async refresh(): Promise<void> {
    this.#addresses = await this.options.config.addresses()
  }

  ownLinks(manifest: Manifest, isIdle: boolean): Links {
    const options = this.#linkOptions(manifest)
    const transport = new PeerTransport(isIdle ? { ...options, follow: [] } : options)
    this.#isIdle = isIdle
    this.#own = { manifest, follow: options.follow, transport }
    return transport
  }

  /** Adopts the address at which a signer has proved its key. */
  setAddress(publicKey: Uint8Array, address: string): void {
    for (const links of [this.#isIdle ? undefined : this.#own, this.temporary]) {
      const signer = links ? signerIndexOf(links.manifest, publicKey) : -1
      if (!links || signer < 0 || this.chosenSigners(links.manifest)?.includes(signer) === false) continue
      if (!links.follow.includes(signer)) links.follow = [...links.follow, signer].sort((a, b) => a - b)
      links.transport.setAddress(signer, address)
    }
  }

  temporaryLinks(manifest: Manifest): Links {
    const options = this.#linkOptions(manifest)
    this.temporary = { manifest, follow: options.follow, transport: temporaryLinks(options) }
    return this.temporary.transport
  }

  chosenSigners(manifest: Manifest): number[] | undefined {
    const { config } = this.options
    const chosen = config.manifest.signers
      .filter((_, signer) => config.follow.includes(signer))
      .map(({ publicKey }) => signerIndexOf(manifest, publicKey))
    return chosen.length < config.manifest.n && !chosen.includes(-1) ? chosen : undefined
  }

  /** A peer follows the configured signers or, if one has left, all with a known address. */
  #linkOptions(manifest: Manifest): PeerTransportOptions {
    const { config, crypto, log } = this.options
    const addresses = manifest.signers.map(({ publicKey }) => this.#addresses.get(toHex(publicKey)) ?? '')
    const chosen = this.chosenSigners(manifest)
    const follow = [...addresses.keys()].filter((signer) => (chosen ? chosen.includes(signer) : addresses[signer]))
    return { manifest, crypto, log, addresses, follow, linkSecretKey: config.key.linkSecretKey, token: config.token }
  }
}
