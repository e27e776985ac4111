/** Reads the facts from which a signer decides how to catch up. */
import type { Id } from '../../../base/bytes.js'
import type { Signer } from '../../../protocol/core/signer.js'
import type { Replica } from '../replica.js'
import type { CatchUpFacts } from './catch-up-decision.js'
import type { Findings, VotingOptions } from './options.js'

/** A signer that has held a fence for this long asks whether the others have left its epoch. */
const OVERDUE_FENCE_MS = 30_000
/** The time to catch up after a snapshot grows by this much with each snapshot (LOSS-19). */
const CATCH_UP_MS = 10_000

interface SignerRole {
  readonly signer: Signer
  readonly connected: ReadonlySet<number>
  readonly unobtainableBatch: Id | undefined
}

/** The facts are getters, because the decision follows every step and mostly needs few of them. */
export class CurrentFacts implements CatchUpFacts {
  #startedAt: number | undefined
  /** Since when this signer has held a fence of its current epoch. */
  #fenceHeldSince: number | undefined

  constructor(
    private readonly replica: Replica,
    private readonly role: SignerRole,
    private readonly options: VotingOptions,
    private readonly shortcut: { readonly isTaken: boolean },
    private readonly findings: Findings,
  ) {}

  onStart(): void {
    this.#startedAt = this.replica.options.clock.now()
  }

  onStep(): void {
    if (this.role.signer.journal.fences.length === 0) this.#fenceHeldSince = undefined
    else this.#fenceHeldSince ??= this.replica.options.clock.now()
  }

  get isByzantine(): boolean {
    return this.options.corrupt !== undefined
  }

  get prunes(): boolean {
    return this.options.config.snapshotEvery > 0 || this.replica.checkpoints.followsRetention
  }

  get maySkipEpochs(): boolean {
    return this.replica.maySkipEpochs
  }

  get awaitsRepair(): boolean {
    return this.replica.awaitsRepair
  }

  get hasLostRecords(): boolean {
    return this.role.signer.hasLostRecords
  }

  get isStateDisposable(): boolean {
    return this.role.signer.isStateDisposable
  }

  get isInSignerSet(): boolean {
    return this.role.signer.isInSignerSet
  }

  get isEvicted(): boolean {
    return this.replica.state === 'evicted'
  }

  get isPrunedBySome(): boolean {
    return this.role.signer.components.logSync.prunedBy > 0
  }

  get isPruningCredible(): boolean {
    return this.replica.pruningReports.areCredible
  }

  get isLeftBehind(): boolean {
    return this.replica.pruningReports.isLeftBehind
  }

  get isPrunedByAll(): boolean {
    return this.role.unobtainableBatch !== undefined
  }

  get isLaterEpochSuggested(): boolean {
    return this.replica.pruningReports.suggestLaterEpoch
  }

  get followsLaterSigners(): boolean {
    return this.replica.laterEpoch !== undefined
  }

  get hasTakenShortcut(): boolean {
    return this.shortcut.isTaken
  }

  /** A connected quorum may consist of Byzantine signers and others that missed the epoch's end. */
  get mayBeStranded(): boolean {
    const now = this.replica.options.clock.now()
    const isFenceOverdue = now >= (this.#fenceHeldSince ?? now) + OVERDUE_FENCE_MS
    return isFenceOverdue || this.role.connected.size + 1 < this.role.signer.journal.manifest.quorum
  }

  get hasFreshSnapshot(): boolean {
    if (!this.hasLostRecords || this.role.signer.journal.stateSyncedCount === 0) return false
    const now = this.replica.options.clock.now()
    return now < (this.#startedAt ?? now) + (this.findings.snapshotsAfterLoss ?? 0) * CATCH_UP_MS
  }

  get stateSync(): CatchUpFacts['stateSync'] {
    const { progress, lacksSigners } = this.replica.stateSync
    if (!progress) return 'none'
    if (lacksSigners) return 'short'
    return progress.phase === 'choosing' ? 'choosing' : 'running'
  }
}
