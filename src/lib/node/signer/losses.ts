/**
 * What a running signer does about records that it has lost: it reports them, records that the
 * operator accepts the loss, and puts another signer's snapshot in their place. `core/loss/` says
 * when it signs again.
 */
import { MusigError } from '../../base/errors.js'
import { encodeRecord, recordCodec } from '../../core/model/record.js'
import type { BegunAt } from '../peer/snapshot-start.js'
import type { SignerStore } from '../store/store.js'
import type { PresentEpoch } from './present-epoch.js'
import type { RunningOptions } from './running-options.js'

export class Losses {
  /** What shows that records are lost, if anything does. */
  lost: string | undefined

  constructor(
    private readonly options: Pick<RunningOptions, 'config' | 'log'>,
    private readonly store: SignerStore,
    private readonly epoch: Pick<PresentEpoch, 'signer' | 'journal'>,
  ) {}

  /**
   * Reports lost records, or accepts the loss if the operator said so. Errors: `BAD_INPUT` if
   * nothing is lost, for the flag must not stay until the next loss. Of a signer that begins with
   * nothing, not even a marker, only the operator knows whether it ever signed.
   * `restore`: gives the signer the record of an accepted loss.
   */
  async atStart(restore: (records: Uint8Array[]) => void): Promise<void> {
    const { config, log } = this.options
    if (!config.acceptLostHistory) return this.note(this.store.lost)
    const isEmpty = this.store.written === 0
    if (this.store.lost === undefined && !this.epoch.signer.hasLostRecords && !isEmpty)
      throw new MusigError('BAD_INPUT', `no records of signer ${config.self} are lost; leave --accept-lost-history out`)
    log.warn(
      { lost: this.store.lost },
      'lost records accepted: this signer signs again once the others have told what they hold of it',
    )
    await this.store.append([this.#lossRecord])
    this.store.acceptLoss()
    restore([this.#lossRecord])
  }

  /** Reports a loss once, when the signer knows of it. `lost`: what the store says. */
  note(lost?: string): void {
    const { hasLostRecords, returning } = this.epoch.signer
    if (!hasLostRecords || returning || this.lost !== undefined) return
    this.lost =
      lost ??
      (this.epoch.journal.told > 0
        ? 'it began from a snapshot, which does not tell what this signer has signed'
        : 'a certificate holds a signature of this signer that its records know nothing of')
    this.options.log.error(
      { lost: this.lost },
      'records are lost: this signer follows the others and signs nothing, for it could contradict what it has signed before. Bring the store back, or accept the loss once with --accept-lost-history',
    )
  }

  /** Puts a snapshot in the place of all records, except that their loss was accepted. */
  async replaceRecords(begun: BegunAt): Promise<void> {
    const { hasLostRecords, hasSeat } = this.epoch.signer
    // It has come back without the snapshot meanwhile.
    if (hasSeat && !hasLostRecords) return
    const records = this.store.written
    if (this.epoch.journal.isReturning) await this.store.append([this.#lossRecord])
    await this.store.begin(records, begun(records))
  }

  get #lossRecord(): Uint8Array {
    return encodeRecord(recordCodec(this.options.config.manifest.clusterId), { type: 'loss' })
  }
}
