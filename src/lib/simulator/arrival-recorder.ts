/**
 * Records when each honest signer of a run with fair order received and accepted each transaction,
 * by that signer's own clock. It watches only the events and effects of the signers, and reads
 * neither their arrival pools nor their reports. `fair-order-checker.ts` evaluates the record.
 */
import type { Id } from '../base/bytes.js'
import { getOrAdd } from '../base/collections.js'
import type { Effect, Event } from '../protocol/core/events-and-effects.js'
import { type Transaction, transactionId } from '../protocol/model/transaction.js'
import type { FairOrderHistory, Holding, SignerArrivals } from './history-of-simulated-run.js'
import type { SignerIndexes } from './map-machines-to-signer-indexes.js'
import type { Host } from './simulated-machine-running-a-signer.js'
import type { Timeline } from './virtual-clock.js'

const REQUEST_TYPES: ReadonlySet<string> = new Set(['relay', 'report-request', 'bodies-request'])

interface SignerState extends SignerArrivals {
  /** The latest reading of the signer's clock, and the highest one. They differ after a jump. */
  clockMs: number
  highestClockMs: number
  /** The transactions that the signer holds now. */
  held: Map<Id, { holding: Holding; expiry: number | null }>
  /**
   * Whether the signer has ended its epoch or rolled back, and ignores events until it restarts.
   */
  isStopped: boolean
  /** Whether the next start begins an epoch, which loses no transactions. */
  keepsArrivals: boolean
}

export class ArrivalRecorder {
  readonly history: FairOrderHistory
  readonly #signers = new Map<number, SignerState>()
  /** The first epoch in which an honest signer relayed each transaction. */
  readonly #firstRelayEpochs = new Map<Id, number>()

  constructor(
    private readonly timeline: Timeline,
    private readonly signerIndexes: SignerIndexes,
    private readonly byzantineSigners: ReadonlySet<number>,
  ) {
    this.history = { signers: this.#signers, signerSets: new Map(), lastRequestAt: 0, isIdle: true }
  }

  /** Called before a signer is restarted in the next epoch. */
  onEpochEnded(host: number): void {
    this.#stateOf(host).keepsArrivals = true
  }

  /** Called with each step of a signer. Signers are named by their host numbers. */
  onStep(host: Host, event: Event, effects: readonly Effect[]): void {
    const { manifest, index } = host
    getOrAdd(this.history.signerSets, manifest.epoch, () =>
      manifest.signers.map((_, signer) => this.signerIndexes.hostOf(manifest, signer)),
    )
    if (this.byzantineSigners.has(index)) return
    const state = this.#stateOf(index)
    if ('time' in event && event.time !== undefined) readClock(state, 1000 * event.time)
    if (event.type === 'start') this.#onStart(state, host)
    if (state.isStopped) return
    if (event.type === 'submit') this.#onSubmit(state, host, event, effects)
    if (event.type === 'message' && event.message.type === 'relay')
      this.#onRelay(state, host, event.from, event.message.transactions)
    for (const effect of effects) {
      if (effect.type === 'next-epoch' || effect.type === 'start-over') state.isStopped = true
      if (effect.type !== 'send') continue
      const { message } = effect
      // An evicted signer may never learn that its epoch has ended.
      if (REQUEST_TYPES.has(message.type) && !this.#isEvicted(index)) this.history.lastRequestAt = this.timeline.now
      if (message.type === 'relay')
        for (const transaction of message.transactions)
          getOrAdd(this.#firstRelayEpochs, transactionId(manifest.clusterId, transaction), () => manifest.epoch)
    }
  }

  #isEvicted(host: number): boolean {
    const { signerSets } = this.history
    return signerSets.get(Math.max(...signerSets.keys()))?.includes(host) === false
  }

  /** A restart loses all transactions, and a new epoch those that have expired. */
  #onStart(state: SignerState, { journal }: Host): void {
    for (const [txId, { holding, expiry }] of state.held) {
      if (state.keepsArrivals && (expiry === null || expiry >= (journal?.epochs.renewedAt ?? 0))) continue
      holding.lostAt = this.timeline.now
      state.held.delete(txId)
    }
    state.isStopped = false
    state.keepsArrivals = false
  }

  #onSubmit(state: SignerState, host: Host, event: Event & { type: 'submit' }, effects: readonly Effect[]): void {
    for (const { transaction } of event.requests) {
      const txId = transactionId(host.manifest.clusterId, transaction)
      if (effects.some((effect) => effect.type === 'reply' && effect.txId === txId && !('reason' in effect)))
        accept(state, txId, transaction)
    }
  }

  /**
   * A relay gets no reply. Every relay counts as received, but only one that the specification
   * obliges the signer to accept counts as accepted. A run stays below the quota of honest signers.
   */
  #onRelay(state: SignerState, { manifest, index }: Host, from: number, transactions: readonly Transaction[]): void {
    const areSigners = [from, index].every((host) => this.signerIndexes.indexIn(manifest, host) >= 0)
    const relayed = new Map(transactions.map((one) => [transactionId(manifest.clusterId, one), one]))
    // A signer in another epoch may refuse an expiry, and with it the rest of the message.
    const fitsEpoch = [...relayed].every(
      ([txId, { expiry }]) => expiry === null || this.#firstRelayEpochs.get(txId) === manifest.epoch,
    )
    for (const [txId, transaction] of relayed) {
      getOrAdd(state.receivedMs, txId, () => state.clockMs)
      if (areSigners && fitsEpoch && !this.byzantineSigners.has(from)) accept(state, txId, transaction)
    }
  }

  #stateOf(host: number): SignerState {
    return getOrAdd(this.#signers, host, () => ({
      receivedMs: new Map(),
      holdings: new Map(),
      clockMs: 0,
      highestClockMs: 0,
      held: new Map(),
      isStopped: false,
      keepsArrivals: false,
    }))
  }
}

/** A clock that jumps back shows readings again, now with the transactions received since then. */
function readClock(state: SignerState, clockMs: number): void {
  if (clockMs < state.clockMs)
    for (const [txId, ms] of state.receivedMs) state.receivedMs.set(txId, Math.min(ms, clockMs))
  state.clockMs = clockMs
  state.highestClockMs = Math.max(state.highestClockMs, clockMs)
}

function accept(state: SignerState, txId: Id, { expiry }: Transaction): void {
  getOrAdd(state.receivedMs, txId, () => state.clockMs)
  if (state.held.has(txId)) return
  const holding = { fromMs: state.highestClockMs, lostAt: Number.POSITIVE_INFINITY }
  state.held.set(txId, { holding, expiry })
  getOrAdd(state.holdings, txId, () => []).push(holding)
}
