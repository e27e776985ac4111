/** What a signer (`voting/`) or a peer (`following.ts`) adds to a replica. */
import type { KnownBatch } from '../../protocol/core/journal/batch-state.js'
import type { Signer } from '../../protocol/core/signer.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import type { DriverObserver, DriverOptions } from './driver.js'
import type { PassiveState } from './life-cycle.js'
import type { Links } from './options.js'
import type { NodeResultsOptions } from './results/node-results.js'
import type { ConfirmedSnapshot } from './snapshots/snapshot-fetcher.js'

/** What runs for one epoch. */
export interface EpochParts extends Pick<DriverOptions, 'steppable' | 'peersFrom' | 'signing' | 'onSnapshotRequest'> {
  links: Links
  /** Links that are never started, and so refuse all connections until the epoch ends. */
  idleLinks?: Links
}

export interface Role
  extends DriverObserver,
    Pick<Signer, 'journal' | 'hasLostRecords' | 'isVerifyingLog' | 'isHeldByAll' | 'restoreSnapshot' | 'restore'> {
  readonly passiveState: PassiveState | undefined
  /** The time by which the protocol stamps and checks, in Unix milliseconds. */
  readonly timeMs: number
  /** Whether a signer of the journal's epoch is connected. */
  isConnected(signer: number): boolean

  /** Called once the stored records are replayed. */
  onRestored?(): Promise<void>
  start?(): void
  stop?(): void

  /** Creates the links for the journal's epoch, and returns them with the protocol to run. */
  openEpoch(): EpochParts
  /** Whether the protocol that has just ended can only go on from the stored records. */
  readonly mustRestart: boolean
  /** Replaces the protocol after the journal has entered the next epoch. */
  enterEpoch(): void
  /** Takes over the transactions that the previous epoch accepted but did not propose. */
  carryOver?(queued: readonly Transaction[]): void

  /** Whether the node's log is reliable enough to certify results from it. */
  readonly isLogVerified: boolean
  /** The keys with which a signer signs results. */
  readonly resultKeys?: Pick<NodeResultsOptions, 'signer' | 'link'>

  /** Whether the role has finished with the first `executed` batches. The default is true. */
  mayPrune?(executed: number): boolean
  /** The unexecuted batches that this signer has proposed, without its statements about them. */
  ownUnexecutedBatches?(): KnownBatch[]
  /** The other signers that have not reported holding the first `executed` batches. */
  signersLacking?(executed: number): number[]

  readonly needsSnapshot: boolean
  /** Replaces the stored records, unless they are worth more. The protocol has stopped by then. */
  installSnapshot(snapshot: ConfirmedSnapshot): Promise<void>
}
