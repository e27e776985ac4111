/**
 * Holds the parts of a running signer that last for one epoch: the protocol core, its driver and
 * its links. Other components get the current core from here.
 *
 * Also performs the transition to the next epoch: it closes the links and creates a new core from
 * the same journal under the next manifest. Requests wait during the transition.
 */

import type { Server } from 'node:http'
import { type Id, toHex } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import type { CorruptibleSigner } from '../../byzantine/byzantine-signer.js'
import { isForgery } from '../../byzantine/forgery-catalog.js'
import type { ExecutedBatch } from '../../core/events-and-effects.js'
import type { ArrivalPool } from '../../core/fair/arrival-pool.js'
import type { Journal } from '../../core/journal/journal.js'
import type { ExecutedWatermark } from '../../core/model/executed-batches-watermark.js'
import type { Manifest } from '../../core/model/manifest.js'
import type { SnapshotRequest } from '../../core/model/message.js'
import type { Transaction } from '../../core/model/transaction.js'
import { Signer, type SignerOptions } from '../../core/signer.js'
import { Driver, type DriverObserver, type Reply } from '../../replica/driver.js'
import type { ClockExchange } from '../../replica/voting/clock-exchange.js'
import { doubtRejections } from '../../replica/voting/doubt-rejections.js'
import { isFirstStore } from '../../storage/first-store.js'
import { compactMemory } from '../../storage/indexes/indexes.js'
import type { Signing } from '../../storage/interfaces.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import { evictionOf } from '../api/signer-status.js'
import type { LinkTransport } from '../links/transport.js'
import type { LinkServer } from '../links/transport-options.js'
import { epochAhead } from '../peer/signer-discovery.js'
import type { AddressBook } from '../process/config-files.js'
import { EpochFollower } from './catch-up-on-past-epochs.js'
import { validateKeysForOlderNodes } from './older-nodes.js'
import type { IoFactories, RunningSignerOptions } from './running-signer-options.js'

export interface CurrentEpochOptions {
  running: RunningSignerOptions
  makers: IoFactories
  store: SignerStore
  /** Signs and verifies on a worker thread, if the process has one. */
  signing: Signing | undefined
  /** The state machine's validity check, which runs before a transaction is ordered. */
  check: SignerOptions['check']
  /** The state machine's additional admission check for transactions that clients submit. */
  objection: SignerOptions['objection']
  hasLostRecords: boolean
  secondSession: (signer: number) => void
  onSnapshotRequest: (peer: number, request: SnapshotRequest) => void
  executed: (batch: ExecutedBatch) => void
  hasWaitingClients: () => boolean
  clock: ClockExchange
  observers: readonly DriverObserver[]
  /** Called when the journal has entered the next epoch, before the signer takes a step in it. */
  onEpochEntered: () => void
  /** Called when the next epoch has started. */
  onEpochStarted: () => void
  /** Called with the replies to the queued transactions that were resubmitted in the new epoch. */
  replied: (replies: readonly Reply[]) => void
}

export class CurrentEpoch {
  readonly #options: CurrentEpochOptions
  #signer: Signer
  #steppable: CorruptibleSigner
  #open: { transport: LinkTransport; driver: Driver; server: Server | LinkServer; addresses: AddressBook } | undefined
  #transition: Promise<void> | undefined
  /** Runs instead of the signer while the current epoch is known to have ended. */
  #follower: EpochFollower | undefined
  #isStopping = false

  /** Creates the protocol core. The caller then restores its records and calls `open`. */
  constructor(options: CurrentEpochOptions) {
    this.#options = options
    const signing = this.#signerOptions(options.hasLostRecords)
    this.#signer = new Signer(signing)
    this.#steppable = this.#applyAttack(signing)
  }

  /**
   * Creates the transport and the driver. Call this after the records are restored, because they
   * determine the current epoch.
   */
  open(server: Server | LinkServer, addresses: AddressBook): void {
    const { running } = this.#options
    const later = epochAhead(running.discovered, this.manifest)
    this.#follower = later && new EpochFollower(this.#signer, later, addresses, running)
    // With a follower, this transport is never started, so it closes all incoming connections.
    const transport = this.#newTransport(server, addresses)
    this.#open = { server, addresses, transport, driver: this.#newDriver(transport) }
  }

  get signer(): Signer {
    return this.#signer
  }

  /** The object that the driver steps: the signer itself, or its Byzantine wrapper. */
  get steppable(): CorruptibleSigner {
    return this.#steppable
  }

  get self(): number {
    return this.#signer.self
  }

  get linkSecretKey(): Uint8Array {
    return this.#options.running.config.key.linkSecretKey
  }

  get manifest(): Manifest {
    return this.#signer.journal.manifest
  }

  get journal(): Journal {
    return this.#signer.journal
  }

  get rounds(): Signer['components']['rounds'] {
    return this.#signer.components.rounds
  }

  /** With fair order: the unexecuted transactions that this signer holds. */
  get arrivalPool(): ArrivalPool | undefined {
    return this.#signer.components.fairProposer?.pool
  }

  get connected(): ReadonlySet<number> {
    return this.#steppable.connected
  }

  get hasLostRecords(): boolean {
    return this.#signer.hasLostRecords
  }

  get isVerifyingLog(): boolean {
    return this.#signer.isVerifyingLog
  }

  /** Whether the signer fetches the current epoch from the signers of a later one. */
  get isFollowingLaterEpoch(): boolean {
    return this.#follower !== undefined
  }

  /** A missing batch that every connected signer has pruned, if there is one. */
  get unobtainableBatch(): Id | undefined {
    return (this.#follower ?? this.#signer).unobtainableBatch
  }

  /**
   * Whether the signer needs state sync because other signers have pruned batches that it lacks.
   */
  get needsSnapshot(): boolean {
    if (!this.#follower) return this.#signer.needsSnapshot
    return this.#follower.unobtainableBatch !== undefined && this.#signer.isStateDisposable
  }

  isHeldByAll(executed: number): boolean {
    return this.#signer.isHeldByAll(executed)
  }

  /** The other signers that have not reported holding the first `executed` batches. */
  signersLacking(executed: number): number[] {
    const { logSync } = this.#signer.components
    return [...this.manifest.signers.keys()].filter(
      (signer) => signer !== this.self && !logSync.isHeldBy(signer, executed),
    )
  }

  restoreSnapshot(...snapshot: Parameters<Signer['restoreSnapshot']>): void {
    this.#signer.restoreSnapshot(...snapshot)
  }

  /** The manifests that the journal lists, oldest first. */
  get manifests(): readonly Manifest[] {
    return this.#signer.journal.epochs.manifests
  }

  /** The addresses that the links of this epoch use. */
  get addresses(): AddressBook {
    return this.#opened.addresses
  }

  get transport(): LinkTransport {
    return this.#opened.transport
  }

  get driver(): Driver {
    return this.#opened.driver
  }

  /** Stops the driver and the links, after waiting for an epoch transition that is in progress. */
  async stop(): Promise<void> {
    this.#isStopping = true
    await this.#transition
    await this.driver.stop()
    await this.#follower?.transport.stop()
    await this.transport.stop()
  }

  /** Submits the transactions of one request. Waits if an epoch transition is in progress. */
  async submit(transactions: readonly Transaction[], limitMs?: number, isSentToAll?: boolean): Promise<Reply[]> {
    for (;;) {
      await this.#transition
      if (this.#follower)
        throw new MusigError('UNREACHABLE', 'this signer is still catching up on earlier epochs; use another signer')
      const { driver } = this
      try {
        const replies = await driver.submit(transactions, limitMs, isSentToAll)
        return doubtRejections(replies, transactions, this.manifest, this.#options.clock)
      } catch (error) {
        await this.#transition
        // A different driver means that the epoch ended during the call, so retry in the new epoch.
        // This is a loop because that epoch may end too.
        if (this.driver === driver) throw error
      }
    }
  }

  /** Like `Driver.withdraw`. It withdraws nothing during an epoch transition. */
  withdraw(txIds: readonly Id[]): readonly Id[] {
    return this.driver.withdraw(txIds)
  }

  /**
   * Like `Driver.readBarrier`. If the epoch ends first, it repeats the barrier in the next epoch.
   */
  async readBarrier(
    keys: readonly string[] | null,
    reached: () => ExecutedWatermark,
    limitMs: number,
  ): Promise<boolean> {
    const end = performance.now() + limitMs
    for (;;) {
      await this.#transition
      // The signers of a later epoch cannot form a quorum of this one.
      if (this.#follower) return false
      const { driver } = this
      const isCaughtUp = await driver.readBarrier(keys, reached(), end - performance.now())
      await this.#transition
      if (isCaughtUp || this.driver === driver || performance.now() >= end) return isCaughtUp
    }
  }

  get #opened() {
    invariant(this.#open, 'the signer’s links and driver were used before open() was called')
    return this.#open
  }

  #signerOptions(hasLostRecords: boolean, journal?: Journal): SignerOptions {
    const { running, check, objection, store, signing } = this.#options
    const { self, manifest, key, batchSize } = running.config
    const { crypto, tables, config } = running
    const keys = { blsSecretKey: key.secretKey, linkSecretKey: key.linkSecretKey }
    // A Byzantine signer must not read from the store: its records may differ from its state, and
    // it may run several signers internally.
    const honest = config.lie === undefined
    const memory = compactMemory({
      ids: tables.ids,
      keys: tables.keys,
      spill: store.spill,
      records: honest ? store : undefined,
    })
    return {
      self,
      manifest,
      crypto,
      batchSize,
      ...keys,
      check,
      objection: (transaction) => objection?.(transaction) ?? validateKeysForOlderNodes(transaction, this.transport),
      hasLostRecords,
      isFirstStore: isFirstStore(config.store),
      memory,
      hasSigningThread: honest && signing !== undefined,
      ...(journal && { journal }),
    }
  }

  /** Returns the signer, wrapped in its attack strategy if the configuration names one. */
  #applyAttack(signing: SignerOptions): CorruptibleSigner {
    const { config, byzantineSigners, log } = this.#options.running
    if (!config.lie) return this.#signer
    invariant(
      byzantineSigners !== undefined,
      'a Byzantine signer was started without the shared attack state of its process',
    )
    log.warn({ strategy: config.lie.strategy }, 'this signer is Byzantine: it runs an attack strategy')
    return isForgery(config.lie.strategy) ? this.#signer : byzantineSigners.make(this.#signer, signing, config.lie)
  }

  /** Whether this signer was evicted. */
  get #isEvicted(): boolean {
    return evictionOf(this.journal, this.#options.running.config.key.publicKey) !== undefined
  }

  #newTransport(server: Server | LinkServer, addresses: AddressBook): LinkTransport {
    const { running, makers, secondSession } = this.#options
    const { config, crypto, log, local } = running
    const { publicKey, linkSecretKey } = config.key
    const { signers } = this.manifest
    const known = signers.map((signer) => addresses.get(toHex(signer.publicKey)))
    const withoutAddress = signers.filter((_, index) => known[index] === undefined).map(({ name }) => name)
    if (withoutAddress.length > 0 && !this.#isEvicted && !this.#follower)
      log.warn(
        { signers: withoutAddress },
        'the addresses file has no address for these signers; add them and restart this signer',
      )
    // An evicted signer has no links.
    const links = this.#isEvicted
      ? { addresses: known.map(() => undefined), local: undefined }
      : { addresses: known, local }
    return makers.createTransport({
      self: this.self,
      manifest: this.manifest,
      publicKey,
      crypto,
      linkSecretKey,
      ...links,
      server,
      log,
      secondSession,
      peerList: config.peerList,
    })
  }

  #newDriver(transport: LinkTransport): Driver {
    const {
      running,
      signing,
      store,
      onSnapshotRequest,
      executed,
      hasWaitingClients: isAwaited,
      observers,
    } = this.#options
    return new Driver({
      steppable: this.#follower ?? this.#steppable,
      clusterId: this.manifest.clusterId,
      ...(!this.#follower && { peersFrom: this.manifest.n }),
      onSnapshotRequest,
      store,
      transport: this.#follower?.transport ?? transport,
      signing,
      executed,
      hasWaitingClients: isAwaited,
      onRollback: (reason) => {
        running.log.error(`this signer rolls back and resynchronizes: ${reason}`)
        running.restart()
      },
      onEpochEnd: (transactions) => {
        // The last effects during a stop may end the epoch. The transition then happens after the
        // next start.
        if (this.#isStopping) return
        this.#transition = this.#enterNextEpoch(transactions).catch((error: unknown) =>
          running.failed(error as MusigError),
        )
      },
      failed: running.failed,
      time: () => this.#options.clock.protocolTimeMs / 1000,
      observers,
    })
  }

  /** Enters the next epoch, and resubmits the queued `transactions` that were not yet proposed. */
  async #enterNextEpoch(transactions: readonly Transaction[]): Promise<void> {
    const { config, log, restart: startsOver } = this.#options.running
    const { server, driver, transport } = this.#opened
    // A Byzantine signer restarts from its records instead, because it may contain a second signer.
    if (config.lie) return startsOver()
    // After following, the signer restarts, so that it verifies its log before it signs anything.
    if (this.#follower && this.#options.running.discovered?.laterEpoch?.epoch === this.manifest.epoch + 1)
      return startsOver()
    await driver.stop()
    await this.#follower?.transport.stop()
    const addresses = await config.addresses()
    await transport.stop()
    // Do not `await` until the next transport exists, because a signer that dials in between would
    // get no response.
    const { journal, hasLostRecords, isVerifyingLog, arrivals } = this.#signer
    journal.apply({ type: 'epoch' })
    this.#options.onEpochEntered()
    this.#signer = new Signer({
      ...this.#signerOptions(hasLostRecords && !journal.isRecoveringState, journal),
      isToCompare: isVerifyingLog,
      arrivals,
    })
    this.#steppable = this.#signer
    this.open(server, addresses)
    const { epoch, n, quorum } = this.manifest
    if (this.#isEvicted)
      log.warn({ epoch }, `evicted in epoch ${epoch}: this signer no longer takes part in the cluster; stop it`)
    else log.info({ epoch, signers: n, quorum, index: this.self }, 'the next epoch begins')
    await this.driver.start()
    this.#transition = undefined
    this.#options.onEpochStarted()
    try {
      this.#options.replied(await this.submit(transactions))
    } catch {
      // The signer has stopped in the meantime, which is reported elsewhere. The queued
      // transactions were not durable, so they may be dropped.
    }
  }
}
