/** The role of a peer: it follows the signers' decisions and signs nothing (protocol/peers.md). */
import type { ExecutedBatch } from '../../protocol/core/events-and-effects.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import { Learner } from '../../protocol/following/learner.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import type { DurableRecord } from '../../protocol/model/write-ahead-log-records.js'
import type { PassiveState } from './life-cycle.js'
import { repairPeer } from './repair.js'
import type { Replica, RoleFactory } from './replica.js'
import type { EpochParts, Role } from './role.js'
import type { ConfirmedSnapshot } from './snapshots/snapshot-fetcher.js'

export interface FollowingOptions {
  /** The peer's public link key. */
  publicKey: Uint8Array
  /** How many signers must report the same log before the peer executes a batch. */
  confirm: number
  fromSnapshot: boolean
  firstSource: number
}

export function following(options: FollowingOptions): RoleFactory<Following> {
  return { ...options, isSigner: false, snapshotEvery: 0, create: (replica) => new Following(replica, options) }
}

export class Following implements Role {
  readonly hasLostRecords = false
  readonly isVerifyingLog = false
  #learner: Learner
  /** The manifest by which the links number the signers. */
  #sources: Manifest

  constructor(
    private readonly replica: Replica,
    { confirm }: FollowingOptions,
  ) {
    const { config, crypto } = replica.options
    const sources = () => this.#sources
    const { manifest, sinks } = config
    // An audit executes a history in the order of the journal, and its list must equal this node's other sinks.
    const deliversInOrder = sinks.some(({ type }) => type === 'history')
    this.#learner = new Learner({ manifest, crypto, confirm, deliversInOrder, sources, memory: replica.memory })
    this.#sources = manifest
  }

  get learner(): Learner {
    return this.#learner
  }

  get journal(): Journal {
    return this.#learner.journal
  }

  get passiveState(): PassiveState | undefined {
    if (this.replica.stateSync.progress) return 'state-sync'
    return this.#learner.beyondReach === undefined ? undefined : 'left-behind'
  }

  get timeMs(): number {
    return this.replica.options.clock.wallMs()
  }

  isConnected(signer: number): boolean {
    return this.#sources.epoch === this.journal.manifest.epoch && this.#learner.linked.has(signer)
  }

  restoreSnapshot(...snapshot: Parameters<Learner['restoreSnapshot']>): void {
    this.#learner.restoreSnapshot(...snapshot)
  }

  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    return this.#learner.restore(records)
  }

  openEpoch(): EpochParts {
    const { laterEpoch, hasState, options } = this.replica
    this.#sources = laterEpoch ?? this.journal.manifest
    return { steppable: this.#learner, links: options.network.ownLinks(this.#sources, !hasState) }
  }

  /** The learner also ends when it rolls its log back into an earlier epoch. */
  get mustRestart(): boolean {
    return this.journal.closingReconfiguration === undefined
  }

  enterEpoch(): void {
    this.#learner = this.#learner.successor()
    const { epoch, n, quorum } = this.journal.manifest
    this.replica.options.log.info({ epoch, signers: n, quorum }, 'the next epoch begins')
  }

  /** The log is shorter than the executed history while the peer rebuilds it. */
  get isLogVerified(): boolean {
    return this.journal.logs.count >= this.replica.executor.executedBatches
  }

  /** No other node depends on a peer's records. */
  isHeldByAll(): boolean {
    return true
  }

  get needsSnapshot(): boolean {
    const { hasState, maySkipEpochs, pruningReports } = this.replica
    return !hasState || (maySkipEpochs && pruningReports.isLeftBehind)
  }

  async installSnapshot(snapshot: ConfirmedSnapshot): Promise<void> {
    const { store, hasState, awaitsRepair, pruningReports, executor } = this.replica
    const { executed, makeBase } = snapshot
    if (awaitsRepair) return repairPeer(this.replica, snapshot)
    // The peer may have caught up in the meantime, for example from an archive node.
    if (hasState && !pruningReports.areCredible) return
    // A removed signer that has missed its removal still serves its last state.
    if (hasState && executed < executor.executedBatches) return
    await store.installSnapshot(store.written, makeBase(store.written))
  }
}
