/**
 * Follows the timers in a signer's committed state, and keeps a firing ready for each of the first
 * due ones (protocol/timers.md, *Submitting firings*). Nothing here is stored or affects a receipt.
 */
import { type Id, toHex, utf8 } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { digestOf } from '../../../base/hash.js'
import type { Timer } from '../../../protocol/machines/keyed-state-machine.js'
import { firedKeyOf, firingOf, isTimerKey, TIMER_PREFIX, timerIn } from '../../../protocol/machines/timers.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { defaultExpiry } from '../../../protocol/model/retention.js'
import { type Transaction, transactionId } from '../../../protocol/model/transaction.js'
import type { Executor } from '../../execution/executor.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import type { DurableValueStore } from '../../storage/value-store.js'
import { TimerIndex } from './timer-index.js'

/**
 * The number of firings in flight. A client's transaction may have to wait for all of them, so
 * their handlers should take about `workMs` together.
 */
const WINDOW = { first: 16, max: 256, workMs: 250 }

export interface Firing {
  key: string
  transaction: Transaction
  txId: Id
  /** When this signer last submitted it, by the monotonic clock. */
  submittedAt?: number
}

export class DueTimers {
  /** The first due timer at the latest call of `firings`, and for how long it had been due. */
  overdue: { name: string; overdueMs: number } | undefined
  readonly #index = new TimerIndex()
  readonly #firings = new Map<string, Firing>()
  readonly #txIds = new Set<Id>()
  /** For each timer that was set again while it was due, a digest of the keys that it then got. */
  readonly #rewritten = new Map<string, string>()
  /** A moving average of the handlers' durations. */
  #handlerMs = WINDOW.workMs / WINDOW.first
  #isRefilling = false

  constructor(
    private readonly executor: Executor,
    private readonly values: DurableValueStore,
    private readonly secret: Uint8Array,
  ) {}

  /** Reads the next stored timers if the index lacks them and has room. Throws `STORE_FAILED`. */
  async refill(timeMs: number): Promise<void> {
    if (this.#isRefilling || !this.#index.needsRefill(timeMs)) return
    this.#isRefilling = true
    await this.#index.refill(this.values, timeMs)
    this.#isRefilling = false
  }

  onCommit({ executed: { batch, timeMs = 0 }, values, outcomes }: StartedBatch): void {
    if (!batch.keys.some(isTimerKey)) return
    const fired = new Set(batch.transactions.flatMap((one, i) => (outcomes[i]?.receipt.ok && firedKeyOf(one)) || []))
    const changed = values?.changes?.map(([key]) => key) ?? batch.keys
    for (const key of new Set([...fired, ...changed.filter(isTimerKey)])) {
      const timer = this.#read(key)
      // A due timer that clients keep rewriting keeps its place, or it would never reach the front.
      // But a rewrite can make a firing fail. A timer that stayed at the front, or came there with
      // ever new keys, would take the room of the others without firing (TIMER-9).
      const isQueued = this.#index.isDue(key) && !this.#firings.has(key) && !fired.has(key)
      if (isQueued && timer && timer.atMs <= timeMs && this.#keepsKeys(key, timer)) continue
      this.#rewritten.delete(key)
      this.discard(key)
      // A timer that is set for a past time has been due only since this batch.
      this.#index.set(key, timer?.atMs, timeMs)
    }
  }

  #keepsKeys(key: string, { deps }: Timer): boolean {
    const digest = toHex(digestOf(utf8(JSON.stringify(deps))))
    return getOrAdd(this.#rewritten, key, () => digest) === digest
  }

  onApplied(txId: Id, durationMs: number): void {
    if (this.#txIds.has(txId)) this.#handlerMs += (durationMs - this.#handlerMs) / WINDOW.first
  }

  /** Returns the firings that should be in flight. */
  firings(manifest: Manifest, timeMs: number): Firing[] {
    const window = Math.min(WINDOW.max, Math.ceil(WINDOW.workMs / this.#handlerMs))
    const due = this.#index.firstDue(window, timeMs)
    const [first] = due
    this.overdue = first && {
      name: first[0].slice(TIMER_PREFIX.length),
      overdueMs: Math.max(0, Math.round(timeMs - first[1])),
    }
    // The next timers may have other handlers.
    if (due.length === 0) this.#handlerMs = WINDOW.workMs / WINDOW.first
    return due.flatMap(([key]) => this.#firingFor(key, manifest, timeMs) ?? [])
  }

  /** Makes the timer get a new firing. */
  discard(key: string): void {
    const firing = this.#firings.get(key)
    if (firing) this.#txIds.delete(firing.txId)
    this.#firings.delete(key)
  }

  #firingFor(key: string, manifest: Manifest, timeMs: number): Firing | undefined {
    const known = this.#firings.get(key)
    if (known && !this.#isCommitted(known.txId)) return known
    this.discard(key)
    const timer = this.#read(key)
    if (!timer || timer.atMs > timeMs) return void this.#index.set(key, timer?.atMs)
    const firing = this.#newFiring(key, timer, manifest, timeMs)
    this.#firings.set(key, firing)
    this.#txIds.add(firing.txId)
    return firing
  }

  /**
   * Signers with the same state build the same transaction, which is executed only once. A Byzantine
   * signer can therefore predict it, and have it executed before the timer is due. Every later copy
   * would be skipped as a duplicate, so the signer then takes a nonce that nobody can predict.
   */
  #newFiring(key: string, timer: Timer, manifest: Manifest, timeMs: number): Firing {
    const withNonce = (nonce: Uint8Array): Firing => {
      const transaction = firingOf(timer, nonce, commonExpiry(manifest, timeMs))
      return { key, transaction, txId: transactionId(manifest.clusterId, transaction) }
    }
    const common = withNonce(utf8(String(this.executor.heightOf(key))))
    if (!this.#isCommitted(common.txId)) return common
    return withNonce(digestOf(utf8(`musig/v1/timer-nonce\0${common.txId}`), this.secret).slice(0, 16))
  }

  #isCommitted(txId: Id): boolean {
    return this.executor.isExecuted(txId) && !this.executor.queue.earlyOutcomes.has(txId)
  }

  #read(key: string): Timer | undefined {
    return timerIn(key, this.values.get(key))
  }
}

/**
 * Returns a client's default expiry, rounded up so that signers with similar clocks agree on it.
 */
export function commonExpiry(manifest: Manifest, timeMs: number): number | null {
  const lifetime = defaultExpiry(manifest, 0)
  if (lifetime === null) return null
  const step = Math.floor(lifetime / 2)
  return Math.ceil(timeMs / 1000 / step) * step + lifetime
}
