/**
 * Handles a running signer's loss of records: reports the loss, records the operator's acceptance,
 * and replaces the records with another signer's snapshot. `core/state-loss/` decides when the
 * signer may sign again.
 */
import type { Logger } from 'pino'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { Signer } from '../../../protocol/core/signer.js'
import {
  judgeReturn,
  judgeWithinEpoch,
  type KeptState,
  ownUnexecutedBatches,
} from '../../../protocol/core/state-loss/return-by-state-sync.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { encodeRecord, recordCodec } from '../../../protocol/model/write-ahead-log-records.js'
import { isFirstStore } from '../../storage/first-store.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { ConfirmedSnapshot } from '../snapshots/snapshot-fetcher.js'
import type { VotingConfig } from './options.js'

const RETURN_MESSAGES = {
  discard: 'the snapshot does not cover this signer’s records, so it keeps them',
  keep: 'the snapshot replaces this signer’s records, except for its statements about unexecuted batches',
  vote: 'the snapshot replaces this signer’s records, which show that it has signed nothing in the snapshot’s epoch',
  recover: 'the snapshot replaces this signer’s records, which do not show what it has signed in the snapshot’s epoch',
} as const

const PRESUMED_LOSS = 'the other signers have pruned batches that this signer lacks'

/** Returns the encoded records with which an operator accepts a loss of records. */
export function lossRecordsOf(clusterId: Id, acceptsForkRisk = false): Uint8Array[] {
  const types = acceptsForkRisk ? (['loss', 'risk'] as const) : (['loss'] as const)
  return types.map((type) => encodeRecord(recordCodec(clusterId), { type }))
}

export class StateLossHandler {
  /** A description of how the loss was detected, or undefined if no loss is reported. */
  lost: string | undefined

  constructor(
    private readonly options: { config: VotingConfig; log: Logger },
    private readonly store: SignerStore,
    private readonly role: { readonly signer: Signer },
  ) {}

  /**
   * Reports lost records at startup, or accepts the loss if `--accept-lost-history` is given.
   * `restore` replays the records of the accepted loss into the signer.
   *
   * Throws `BAD_INPUT` if the flag is given although nothing is lost, because a flag that stayed in
   * place would silently accept the next loss. An empty store is exempt: without a
   * rollback-protection file, only the operator knows whether the signer has ever signed.
   */
  async atStart(restore: (records: Uint8Array[]) => void): Promise<void> {
    const { config, log } = this.options
    if (!config.acceptLostHistory) return this.reportLoss(this.store.lost)
    const isEmpty = this.store.written === 0
    const { hasLostRecords, journal } = this.role.signer
    if (this.store.lost === undefined && !hasLostRecords && !journal.isSuspended && !isEmpty) {
      if (config.hasAcceptanceFile) return log.warn('no records are lost, so the file accept-lost-history is ignored')
      throw new MusigError(
        'BAD_INPUT',
        `no records of signer ${config.self} are lost; start it without --accept-lost-history`,
      )
    }
    log.warn(
      { lost: this.store.lost },
      config.acceptForkRisk
        ? 'loss of records accepted, with the risk of a fork: this signer resumes signing once all other signers have returned its earlier statements'
        : 'loss of records accepted: this signer catches up, asks the others to end the epoch, and resumes signing in the next one. That needs a quorum of other voting signers. If the others are too few, as in a cluster that tolerates no crash, it waits until you start it with --accept-lost-history --accept-fork-risk. Check musig cluster status first, because a faulty signer can then fork the order',
    )
    const records = lossRecordsOf(config.manifest.clusterId, config.acceptForkRisk)
    await this.store.append(records)
    this.store.acceptLoss()
    restore(records)
  }

  /**
   * Logs a loss of records once, as soon as the signer detects it. `lost` is the store's
   * description of the loss, if the store detected it.
   */
  reportLoss(lost?: string): void {
    const { hasLostRecords, isLossPresumed, stateRecoveryProgress } = this.role.signer
    if (this.lost === PRESUMED_LOSS && !isLossPresumed) this.lost = undefined
    if (!hasLostRecords || stateRecoveryProgress || this.lost !== undefined) return
    if (isLossPresumed) {
      this.lost = PRESUMED_LOSS
      return this.options.log.warn(
        { lost: this.lost },
        'records may be lost, so this signer signs nothing. It returns by itself if the cluster has adopted a retention period; otherwise rebuild its store',
      )
    }
    this.lost =
      lost ??
      (this.role.signer.journal.stateSyncedCount > 0
        ? 'the signer started from a snapshot, which does not show what it has signed'
        : 'a certificate contains a signature of this signer that is missing from its records')
    this.options.log.error(
      { lost: this.lost },
      'records are lost: this signer follows the others but signs nothing, because it could contradict its earlier signatures. Check that the disk of its store is mounted, and otherwise accept the loss once with --accept-lost-history',
    )
  }

  /**
   * Replaces all records with a snapshot in one atomic step. Of a loss, only the fact that it was
   * accepted remains. Call this after the signer has processed its last event.
   */
  async replaceRecords(snapshot: ConfirmedSnapshot): Promise<void> {
    const { hasLostRecords, isLossPresumed, isInSignerSet } = this.role.signer
    const { makeBase, isUnderRetention } = snapshot
    const isNewcomer = !isInSignerSet && isFirstStore(this.options.config.store)
    if ((isUnderRetention || isNewcomer) && (!hasLostRecords || isLossPresumed))
      return this.#returnWithIntactStore(snapshot)
    // The signer has recovered in the meantime and no longer needs the snapshot.
    if (isInSignerSet && !hasLostRecords) return
    const records = this.store.written
    const { isRecoveringState, acceptsForkRisk, manifest } = this.role.signer.journal
    if (isRecoveringState) await this.store.append(lossRecordsOf(manifest.clusterId, acceptsForkRisk))
    await this.store.installSnapshot(records, makeBase(records))
  }

  async #returnWithIntactStore(snapshot: ConfirmedSnapshot): Promise<void> {
    const { config, log } = this.options
    const { journal } = this.role.signer
    const { epoch } = journal.manifest
    const indexIn = (one: number) =>
      signerIndexOf(journal.epochs.manifestOf(one) ?? journal.manifest, config.key.publicKey)
    const verdict =
      snapshot.epoch === epoch && snapshot.isUnderRetention
        ? judgeWithinEpoch(journal, indexIn(epoch), snapshot.batches(), isFirstStore(config.store))
        : judgeReturn(journal, snapshot, isFirstStore(config.store))
    log.info({ epoch, snapshotEpoch: snapshot.epoch }, RETURN_MESSAGES[typeof verdict === 'object' ? 'keep' : verdict])
    if (verdict === 'discard') return
    const abandoned = ownUnexecutedBatches(journal, indexIn).filter(({ batch }) => batch.epoch < snapshot.epoch)
    const { firstSafeEpoch } = journal.snapshot()
    const kept: KeptState =
      typeof verdict === 'object' ? verdict : { open: [], isIntact: true, ...(firstSafeEpoch && { firstSafeEpoch }) }
    const own = verdict === 'recover' ? undefined : { ...kept, open: [...abandoned, ...kept.open] }
    const records = this.store.written
    await this.store.installSnapshot(records, snapshot.makeBase(records, own))
  }
}
