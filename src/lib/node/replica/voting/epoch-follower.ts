/**
 * Lets a signer execute an epoch that has already ended, by fetching its batches from the signers
 * of a later epoch (protocol/epochs.md, *Finding the current signers*). The signer acts as a peer:
 * it uses peer links with a temporary key, verifies every certificate under the manifest of the
 * batch's own epoch, and signs nothing.
 */
import type { Id } from '../../../base/bytes.js'
import type { Effect, Event, Steppable } from '../../../protocol/core/events-and-effects.js'
import type { Signer } from '../../../protocol/core/signer.js'
import { Learner } from '../../../protocol/following/learner.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import type { ReplicaOptions } from '../options.js'

export class EpochFollower implements Steppable {
  readonly #learner: Learner

  /** `sources` is the manifest of the later epoch. */
  constructor(
    private readonly signer: Pick<Signer, 'journal' | 'detectLoss'>,
    private readonly sources: Manifest,
    private readonly options: Pick<ReplicaOptions, 'crypto' | 'log'>,
  ) {
    const { journal } = signer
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
