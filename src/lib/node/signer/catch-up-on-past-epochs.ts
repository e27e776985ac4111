/**
 * Lets a signer execute an epoch that has already ended, by fetching its batches from the signers
 * of a later epoch (protocol/epochs.md, *Finding the current signers*). The signer acts as a peer:
 * it uses peer links with a temporary key, verifies every certificate under the manifest of the
 * batch's own epoch, and signs nothing.
 */
import { randomBytes } from 'node:crypto'
import { equalBytes, type Id, toHex } from '../../base/bytes.js'
import type { Effect, Event, Steppable } from '../../core/events-and-effects.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { Signer } from '../../core/signer.js'
import { Learner } from '../../protocols/following/learner.js'
import { PeerTransport } from '../links/connections-from-peer-to-signers.js'
import type { AddressBook } from '../process/config-files.js'
import type { RunningSignerOptions } from './running-signer-options.js'

const LINK_KEY_BYTES = 32

type FollowerOptions = Pick<RunningSignerOptions, 'config' | 'crypto' | 'log'>

/** Creates peer links, with a temporary key, to the other signers of a manifest. */
export function peerLinksTo(
  manifest: Manifest,
  book: AddressBook,
  { config, crypto, log }: FollowerOptions,
): PeerTransport {
  const addresses = manifest.signers.map(({ publicKey }) => book.get(toHex(publicKey)) ?? '')
  const follow = manifest.signers.flatMap(({ publicKey }, signer) =>
    addresses[signer] === '' || equalBytes(publicKey, config.key.publicKey) ? [] : [signer],
  )
  const linkSecretKey = new Uint8Array(randomBytes(LINK_KEY_BYTES))
  const ownerSecretKey = config.key.linkSecretKey
  return new PeerTransport({ manifest, crypto, linkSecretKey, ownerSecretKey, addresses, follow, log })
}

export class EpochFollower implements Steppable {
  readonly transport: PeerTransport
  readonly #learner: Learner

  /** `sources` is the manifest of the later epoch. */
  constructor(
    private readonly signer: Pick<Signer, 'journal' | 'detectLoss'>,
    private readonly sources: Manifest,
    book: AddressBook,
    private readonly options: FollowerOptions,
  ) {
    const { journal } = signer
    this.transport = peerLinksTo(sources, book, options)
    this.#learner = new Learner({ manifest: journal.manifest, crypto: options.crypto, journal })
  }

  /** A missing batch that every connected source has pruned, if there is one. */
  get unobtainableBatch(): Id | undefined {
    return this.#learner.beyondReach
  }

  get wakeAt(): number | undefined {
    return this.#learner.wakeAt
  }

  step(event: Event): Effect[] {
    const effects = this.#learner.step(event)
    for (const effect of effects) {
      if (effect.type === 'persist' && effect.record.type === 'certificate')
        this.signer.detectLoss(effect.record.certificate)
      // A suspicion is only logged, because its index names another signer in the current epoch.
      if (effect.type === 'suspect')
        this.options.log.warn(
          { source: this.sources.signers[effect.signer]?.name, reason: effect.reason },
          'a signer sent invalid data',
        )
    }
    return effects.filter(({ type }) => type !== 'suspect')
  }
}
