/**
 * Transactions from clients (protocol.md, *Transactions and batches*). Checks them, and packs those
 * that come while the last batch is under way into the next one. Holds back those whose keys are in
 * phase 3, and keeps to the window of undecided batches. Decides when a batch is made. `queue.ts`
 * has the waiting transactions, which are not durable until their batch is; `backlog.ts` says
 * whether there is room for more.
 */
import type { Id } from '../base/bytes.js'
import { Backlog, windowOf } from './backlog.js'
import type { Context } from './context.js'
import { isAhead } from './model/change.js'
import { isChange } from './model/dependency-keys.js'
import { LIMITS } from './model/limits.js'
import { type Batch, makeBatch, type Transaction, transactionId } from './model/transaction.js'
import { heightBytesOf } from './model/view.js'
import { packNext } from './packing.js'
import { Queue } from './queue.js'
import type { Rounds } from './round/round.js'
import type { ClientRequest, ExecutedBatch } from './steppable.js'
import type { Admission } from './voting/admission.js'
import type { Votes } from './voting/votes.js'

/**
 * Longest time that transactions wait to be packed while another own batch is under way, in
 * milliseconds.
 */
const MAX_PACK_WAIT_MS = 1000
/**
 * This many transactions do not wait for the one own batch that is under way: they are enough for a
 * batch of their own, and signers work on one while the other travels.
 */
const ENOUGH = 400
/**
 * In milliseconds: how long all signers hold back proposals when a change of the signers is coming,
 * and how long the change waits for batches under way.
 */
const PAUSE_MS = 2000
const MAX_CHANGE_WAIT_MS = 1000
/**
 * After `hopTimeoutMs` divided by this, all have heard of the change, and their earlier proposals
 * are here.
 */
const HEARD_SHARE = 10
/**
 * The length of a pause that a signer requests, times this number, must pass before its next
 * request counts. So a liar can stop the cluster for a twentieth of the time at most.
 */
const PAUSE_SHARE = 20

/** What a client hears of its transaction, as in `steppable.ts`. */
type Answer =
  | { status: 'taken' | 'known' }
  | { status: 'rejected'; reason: string }
  | { status: 'busy'; reason: string; afterMs?: number }

export class Intake {
  readonly #queue: Queue
  readonly #backlog: Backlog
  /** Whether some of them are held back. */
  #isHolding = false
  /** Own undecided batches, with the time of their proposal. */
  readonly #undecided = new Map<Id, number>()
  /** Those of them that may still be decided without phase 3. New transactions wait for them. */
  readonly #underWay = new Set<Id>()
  /** How long the last batch without phase 3 took, in milliseconds. */
  #lastTripMs = 0
  /** Until when only a change of the signers is proposed here. */
  #pausedUntil = Number.NEGATIVE_INFINITY
  /** The clients' clock: seconds since 1970 at the time `at`. */
  #clock = { time: 0, at: 0 }

  constructor(
    private readonly ctx: Context,
    private readonly admission: Admission,
    private readonly votes: Votes,
    private readonly rounds: Rounds,
  ) {
    this.#queue = new Queue(ctx)
    this.#backlog = new Backlog(ctx, this.#queue)
  }

  /** Sets the clock to these seconds since 1970. */
  setClock(time: number): void {
    this.#clock = { time, at: this.ctx.now }
  }

  /** Takes transactions from clients. `limitMs`: the time that clients wait for their execution. */
  submit(requests: readonly ClientRequest[], time: number, limitMs = Number.POSITIVE_INFINITY): void {
    this.setClock(time)
    const { length } = this.#queue.waiting
    for (const request of requests) this.#take(request, time, limitMs)
    if (this.#queue.waiting.length > length) this.#pack(false)
  }

  /** Drops transactions for which nobody waits, unless they are in a batch. */
  withdraw(txIds: readonly Id[]): void {
    this.ctx.effect({ type: 'withdrawn', txIds: this.#queue.withdraw(txIds) })
  }

  #take({ requestId, transaction }: ClientRequest, time: number, limitMs: number): void {
    const txId = transactionId(this.ctx.manifest.clusterId, transaction)
    const answer = this.#answerTo(txId, transaction, time, limitMs)
    this.ctx.effect({ type: 'reply', requestId, txId, ...answer })
    if (answer.status !== 'taken') return
    this.#queue.add(txId, transaction)
    if (!isChange(transaction.deps) || !this.ctx.rules.pauses) return
    // A change conflicts with every batch. While other batches are proposed it takes seconds, and
    // all later ones wait for it.
    for (const signer of this.ctx.connected) this.ctx.send(signer, { type: 'rest' })
    this.#pause()
  }

  #answerTo(txId: Id, transaction: Transaction, time: number, limitMs: number): Answer {
    const { manifest, journal, options, hasSeat, hasLostRecords } = this.ctx
    // First, because a change that was made is not valid again.
    if (this.#queue.has(txId) || journal.hasExecuted(txId)) return { status: 'known' }
    const busy = (reason: string): Answer => ({ status: 'busy', reason })
    if (isAhead(manifest, transaction))
      return busy(`it is in epoch ${manifest.epoch} still; submit to a signer that has gone on`)
    const { expiry } = transaction
    const fault =
      (expiry !== null && expiry < Math.max(time, journal.epochs.renewedAt) ? 'past its expiry' : undefined) ??
      options.objection?.(transaction) ??
      this.ctx.faultOf(transaction) ??
      (isChange(transaction.deps) ? this.#noRoomForChange() : undefined)
    if (fault !== undefined) return { status: 'rejected', reason: fault }
    if (!hasSeat) return busy(`it is no signer in epoch ${manifest.epoch}; submit to one that is`)
    if (hasLostRecords)
      return busy('it has lost part of its records and only follows the others; submit to another signer')
    const refusal = this.#backlog.refusal(limitMs)
    return refusal ? { status: 'busy', ...refusal } : { status: 'taken' }
  }

  /** A signer has a change of the signers, so nothing else is proposed until that is made. */
  onPause(from: number): void {
    if (this.ctx.grants('pause', from, PAUSE_SHARE * PAUSE_MS)) this.#pause()
  }

  #pause(): void {
    const { timers, now } = this.ctx
    this.#pausedUntil = now + PAUSE_MS
    timers.set('pause', this.#pausedUntil, () => this.#pack(true))
  }

  /**
   * Why a change of the signers cannot be taken in, or undefined: each view of it speaks of all
   * keys.
   */
  #noRoomForChange(): string | undefined {
    const { journal, manifest } = this.ctx
    const keys = journal.logs.keys()
    const most = Math.min(LIMITS.changeViewBytes / 2, Math.floor(LIMITS.keysBeforeChange / manifest.n))
    const bytes = heightBytesOf(keys)
    if (bytes > most || keys.length > LIMITS.keysPerChange / 2)
      return `${keys.length} keys of ${bytes} bytes have a history; ${manifest.n} signers can change with ${LIMITS.keysPerChange / 2} keys of ${most} bytes at most`
    const keyless = journal.keyless().length
    if (keyless <= LIMITS.keylessBeforeChange) return undefined
    return `${keyless} batches without keys were executed in this epoch; the signers can change with ${LIMITS.keylessBeforeChange} at most`
  }

  /** Transactions that wait for a batch. */
  get waiting(): readonly Transaction[] {
    return this.#queue.waiting.map(({ transaction }) => transaction)
  }

  /** Takes up own undecided batches after a restart, and transactions that came meanwhile. */
  restored(): void {
    const { journal, self } = this.ctx
    for (const batchId of [...journal.undecided]) {
      const known = journal.get(batchId)
      if (!known || (known.batch.initiator === self && !this.ctx.maySign(known))) continue
      this.#queue.arrived(known.batch)
      if (known.batch.initiator !== self) continue
      this.#undecided.set(batchId, this.ctx.now)
      this.#underWay.add(batchId)
      this.rounds.resume(known.batch)
    }
    // An evicted signer proposes nothing any more. Clients that ask again are sent to another one.
    if (this.ctx.hasSeat) this.#takeUpLeftOver()
    this.#pack(this.#underWay.size === 0)
  }

  /** Takes up own transactions from batches of earlier epochs that were not executed. */
  #takeUpLeftOver(): void {
    const { journal, manifest } = this.ctx
    for (const { batch } of journal.leftOver()) {
      const before = journal.epochs.manifestOf(batch.epoch)
      if (!before || this.ctx.seatIn(before) !== batch.initiator) continue
      for (const transaction of batch.transactions) {
        const txId = transactionId(manifest.clusterId, transaction)
        if (!this.#queue.has(txId) && !journal.hasExecuted(txId) && this.ctx.faultOf(transaction) === undefined)
          this.#queue.add(txId, transaction)
      }
    }
  }

  committed(batchId: Id): void {
    const proposed = this.#undecided.get(batchId)
    if (proposed !== undefined) {
      this.#undecided.delete(batchId)
      if (this.#underWay.delete(batchId)) this.#lastTripMs = this.ctx.now - proposed
    } else if (!this.#isHolding && !this.#isPaused) return
    this.#pack(this.#underWay.size === 0)
  }

  /** A batch needs phase 3, which takes long, so others do not wait for it. */
  slow(batchId: Id): void {
    if (this.#underWay.delete(batchId)) this.#pack(this.#underWay.size === 0)
  }

  /** Called when a batch has its place in the arrival order. */
  arrived(batch: Batch): void {
    this.#queue.arrived(batch)
  }

  executed(executed: readonly ExecutedBatch[]): void {
    this.#queue.executed(executed)
    this.#backlog.executed(executed)
  }

  /**
   * Proposes the next batch, if it is time. An idle signer proposes at once. A busy one waits until
   * its last batch is decided, for two at a time share what the cluster can do and take longer
   * each. It waits at most four times as long as the last trip took, so that a batch that hangs
   * does not hold up others. A full batch goes as soon as the window allows, and ENOUGH
   * transactions beside a single other batch.
   */
  #pack(isDue: boolean): void {
    const { timers, now, batchSize } = this.ctx
    if (this.#isPaused) return this.#packChange()
    let goes = isDue
    // After a change nothing is executed in its epoch, so new transactions wait for the next one.
    while (
      this.#queue.waiting.length > 0 &&
      this.#undecided.size < windowOf(this.ctx.manifest) &&
      !this.ctx.isSilent &&
      this.ctx.journal.end === undefined
    ) {
      const enough = this.#underWay.size === 1 ? Math.min(ENOUGH, batchSize) : batchSize
      if (this.#underWay.size > 0 && !goes && this.#queue.waiting.length < enough) {
        if (!timers.has('pack'))
          timers.set('pack', now + Math.min(4 * this.#lastTripMs, MAX_PACK_WAIT_MS), () => this.#pack(true))
        return
      }
      const { taken, isSplit } = this.#takeBatch()
      if (taken.length === 0) return
      // The remaining transactions, and new ones, wait for this batch.
      timers.clear('pack')
      // Transactions that need a batch of their own go right after it.
      goes = isDue || isSplit
      this.#propose(taken)
    }
  }

  get #isPaused(): boolean {
    return this.ctx.now < this.#pausedUntil
  }

  /**
   * Proposes the change for which all hold back, once no other batch is under way, also none that
   * others proposed before they heard of it.
   */
  #packChange(): void {
    const { timers, now, journal, isSilent, manifest } = this.ctx
    const change = this.#queue.waiting.find(({ transaction }) => isChange(transaction.deps))
    if (!change || isSilent || journal.end !== undefined) return
    const heardAt = change.since + manifest.timing.hopTimeoutMs / HEARD_SHARE
    const latest = change.since + MAX_CHANGE_WAIT_MS
    const until = now < heardAt ? heardAt : latest
    if (now < until && (now < heardAt || journal.undecided.size > 0))
      return timers.set('change', until, () => this.#pack(true))
    this.#queue.leave(new Set([change]))
    this.#propose([change.transaction])
  }

  /**
   * Takes the transactions of the next batch. None is held back for longer than the recovery
   * time-out, for a liar can keep a key in phase 3.
   */
  #takeBatch(): { taken: Transaction[]; isSplit: boolean } {
    const { rules, manifest, now, timers, journal, self, batchSize } = this.ctx
    const { recoveryTimeoutMs } = manifest.timing
    const slow = rules.holdBack ? this.votes.slowKeys() : new Set<string>()
    const { present, later } = this.#queue.present()
    if (later !== undefined) timers.set('elsewhere', later, () => this.#pack(this.#underWay.size === 0))
    const { taken, held, isSplit } = packNext(present, batchSize, {
      isHeld: (key, since) => slow.has(key) && now < since + recoveryTimeoutMs,
      isContested: (key) => journal.isPendingOn(key, (initiator) => initiator !== self),
    })
    this.#queue.leave(taken)
    this.#isHolding = held !== undefined
    if (held && !timers.has('held')) timers.set('held', held.since + recoveryTimeoutMs, () => this.#pack(true))
    return { taken: [...taken].map(({ transaction }) => transaction), isSplit }
  }

  #propose(transactions: Transaction[]): void {
    const { crypto, manifest, journal, self, options, now } = this.ctx
    // The last client may have come long ago.
    const time = this.#clock.time + Math.floor((now - this.#clock.at) / 1000)
    const body = { epoch: manifest.epoch, initiator: self, sequence: journal.nextSequence(self), time, transactions }
    const batch = makeBatch(crypto.ed25519, manifest.clusterId, options.linkSecretKey, body, { isRead: true })
    this.#undecided.set(batch.id, now)
    this.#backlog.proposed(batch.id)
    this.#underWay.add(batch.id)
    this.admission.take(batch)
    this.rounds.propose(batch)
    const vote = () => this.votes.tryVote(batch.id)
    // An idle signer signs its vote after the batch is on its way. The vote is needed only when
    // those of others are here, and timers run before any event.
    if (this.#undecided.size === 1) this.ctx.timers.set(`own vote ${batch.id}`, now, vote)
    else vote()
  }
}
