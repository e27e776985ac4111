/**
 * The state shared by the components of a node, whether it is a signer or a non-voting peer: the
 * manifest, the journal, timers, connections and the effects of the current step. It holds no
 * secret keys.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Id, utf8 } from '../../base/bytes.js'
import { sha256Id } from '../../base/hash.js'
import type { ArrivalView } from '../model/arrival-view.js'
import { ClockJumps } from '../model/clock-jumps.js'
import type { Manifest } from '../model/manifest.js'
import type { Message } from '../model/message.js'
import { KIND_OF_SUSPICION, type SuspicionCode } from '../model/suspicion.js'
import type { DurableRecord, ExecutingRecord, NonExecutingRecord } from '../model/write-ahead-log-records.js'
import { Connections } from './connections.js'
import type { Effect, ExecutedBatch } from './events-and-effects.js'
import { Journal } from './journal/journal.js'
import type { JournalMemory } from './journal/storage-interfaces.js'
import { ALL_RULES, type Rules } from './rules-that-tests-can-disable.js'
import { Timers } from './timers.js'

const MAX_TIME_MS = 1000 * 2 ** 40

export interface NodeContextOptions {
  manifest: Manifest
  crypto: Crypto
  journal?: Journal
  /** The data structures that a new journal uses instead of plain maps. */
  memory?: JournalMemory
  /** For tests only: protocol rules to disable. */
  rules?: Partial<Rules>
}

export class NodeContext {
  readonly crypto: Crypto
  readonly rules: Rules
  readonly timers = new Timers()
  journal: Journal
  /** The signers with a live connection to this node, never including this node itself. */
  readonly connected = new Set<number>()
  readonly connections = new Connections()
  now = 0
  /**
   * The factor by which adaptive timeouts are extended because other signers currently respond more
   * slowly than the manifest assumes.
   */
  timeoutFactor = 1
  #effects: Effect[] = []
  /** The wall clock in Unix milliseconds at its last reading, and the monotonic time of that. */
  #clock = { timeMs: 0, at: 0 }
  readonly #jumps = new ClockJumps()
  #runId: number | undefined

  constructor({ manifest, crypto, journal, memory, rules }: NodeContextOptions) {
    this.crypto = crypto
    this.rules = { ...ALL_RULES, ...rules }
    this.journal = journal ?? new Journal(manifest, { rules: this.rules, memory })
  }

  onConnected(signer: number): void {
    this.connected.add(signer)
    this.connections.replace(signer)
  }

  onDisconnected(signer: number): void {
    this.connected.delete(signer)
    this.connections.close(signer)
  }

  /** Notes a reading of the wall clock, in Unix seconds. */
  setClock(time: number): void {
    const timeMs = Math.round(time * 1000)
    if (this.#clock.timeMs > 0) this.#jumps.note(timeMs - this.#clock.timeMs - (this.now - this.#clock.at), this.now)
    this.#clock = { timeMs, at: this.now }
  }

  /** Whether the wall clock has recently jumped ahead, and may still be corrected. */
  get isClockOnProbation(): boolean {
    return this.#jumps.isOnProbation(this.now)
  }

  /**
   * The wall clock in whole Unix milliseconds: the last reading, plus the time that has passed
   * since. It stays in the range that a batch can encode, however wrong the clock is.
   */
  get timeMs(): number {
    return Math.min(Math.max(0, this.#clock.timeMs + Math.floor(this.now - this.#clock.at)), MAX_TIME_MS)
  }

  /**
   * The wall clock in whole Unix microseconds. Only the time since the last reading is that fine.
   */
  get timeUs(): number {
    return Math.max(0, Math.floor(1000 * (this.#clock.timeMs + this.now - this.#clock.at)))
  }

  /** The wall clock in whole Unix seconds. */
  get time(): number {
    return Math.floor(this.timeMs / 1000)
  }

  /**
   * Identifies this run of the node, which a restart, a rollback or a new epoch ends. It is a hash
   * of both clocks, whose readings never recur.
   */
  get runId(): number {
    this.#runId ??= Number.parseInt(sha256Id(utf8(`${this.timeUs} ${this.now}`)).slice(0, 13), 16)
    return this.#runId
  }

  /** The manifest of the current epoch. */
  get manifest(): Manifest {
    return this.journal.manifest
  }

  /**
   * Writes a record that does not cause any batch to be executed. The record becomes durable before
   * any later effect is released. When the record stores a batch, `reference` is the proposing root
   * signer's own vote on that batch (its arrival view).
   */
  persist(record: NonExecutingRecord, reference?: ArrivalView): void {
    this.#write(record, reference)
  }

  /**
   * Writes a final certificate or a closing certificate, and executes every batch that becomes
   * executable as a result. Returns those batches in execution order.
   */
  persistAndExecute(record: ExecutingRecord): ExecutedBatch[] {
    return this.#write(record)
  }

  #write(record: DurableRecord, reference?: ArrivalView): ExecutedBatch[] {
    const executed = this.journal.apply(record, reference)
    this.#effects.push({ type: 'persist', record })
    return executed
  }

  send(to: number, message: Message): void {
    this.#effects.push({ type: 'send', to, message })
  }

  /**
   * Sends a message without waiting for records to become durable. Use it only for messages that
   * depend on no local record, such as requests and forwarded statements.
   */
  sendImmediately(to: number, message: Message): void {
    this.#effects.push({ type: 'send', to, message, isPassedOn: true })
  }

  effect(effect: Effect): void {
    this.#effects.push(effect)
  }

  /** Reports suspicious behaviour of a signer for which there is no proof. */
  suspect(signer: number, code: SuspicionCode, reason: string, batchId: Id | null = null): void {
    this.#effects.push({ type: 'suspect', signer, kind: KIND_OF_SUSPICION[code], code, reason, batchId })
  }

  takeEffects(): Effect[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /**
   * Sets a timer for `ms` multiplied by the larger of `timeoutFactor` and `minFactor`. If
   * `timeoutFactor` changes during the wait, the deadline moves accordingly.
   */
  setAdaptiveTimer(name: string, ms: number, callback: () => void, minFactor = 1, since = this.now): void {
    const until = () => since + ms * Math.max(minFactor, this.timeoutFactor)
    // Wake up at intervals to recompute the deadline, because the factor may have decreased.
    this.timers.set(name, Math.min(until(), Math.max(since + ms * minFactor, this.now + ms)), () => {
      if (this.now < until()) this.setAdaptiveTimer(name, ms, callback, minFactor, since)
      else callback()
    })
  }

  /** Whether the synchrony guard is on. */
  get isGuarded(): boolean {
    return this.manifest.deltaMs > 0 && this.rules.guard
  }

  /**
   * The maximum number of Byzantine signers tolerated. A claim made by more signers than this is
   * made by at least one honest signer.
   */
  get byzantineBound(): number {
    return this.isGuarded ? this.manifest.syncByzantineBound : this.manifest.asyncByzantineBound
  }
}
