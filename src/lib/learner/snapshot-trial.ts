/**
 * The trial of a snapshot that a peer or signer has and does not believe yet. It executes the
 * batches after the snapshot, in memory alone, and compares its state with those that signers
 * state, until more of them than may lie confirm it.
 *
 * Signers under load are hardly ever at the same point of the order. So each states its own point,
 * and the peer goes to each in turn: it executes exactly the batches that this signer had executed,
 * holds back all others, and compares.
 */
import type { Id } from '../base/bytes.js'
import type { FollowerContext } from '../core/follower-context.js'
import type { PastDigest } from '../core/journal/history-entries.js'
import type { MessageOf } from '../core/model/message.js'
import { type StateStatement, stateDigest } from '../core/model/statement.js'
import type { ExecutedBatch } from '../core/steppable.js'
import type { Learner } from './learner.js'
import type { TrialMachine } from './trial-machine.js'

export interface SnapshotTrialOptions {
  ctx: FollowerContext
  /** Follows the signers from the snapshot on. */
  learner: Pick<Learner, 'journal' | 'beyondReach'>
  trialMachine: TrialMachine
  /** The digest over the entries of the snapshot, and whether they are the lasting past. */
  digest: PastDigest
  isLasting: boolean
  /** How many batches the snapshot contains. */
  executed: number
  /** The signer that made the snapshot. */
  provider: number
  /** How many signers must confirm the snapshot; its provider counts as one. */
  needed: number
  /** The signers that may be asked. */
  signers: () => Iterable<number>
  /** The link key of a signer; empty if it is none any more. */
  linkKeyOf: (signer: number) => Uint8Array
  /** The snapshot is confirmed, at the point where the state machine is. */
  confirmed: (signers: readonly number[]) => void
  /** The snapshot failed. */
  failed: (reason: string) => void
}

/** The point of a signer to which the trial goes. */
interface Target {
  signer: number
  missing: Set<Id>
  /**
   * What the signer says of its state there. Undefined if it had executed more batches than it
   * could list, so that this is only a step on the way.
   */
  statement: StateStatement | undefined
}

/**
 * Ids before the own point that are asked for too. Signers may execute independent batches in
 * different orders, and this is how far apart they may be.
 */
const REACH_BACK = 2048
/**
 * In milliseconds: how long an answer is awaited before the same signer is asked again, and how
 * long the trial waits for the batches up to a signer's point.
 */
const ANSWER_MS = 60_000
const TARGET_MS = 30_000
/**
 * Milliseconds between questions. The wait doubles up to the second number while nothing comes of
 * them.
 */
const AGAIN_MS = 500
const AGAIN_MOST_MS = 8_000
/**
 * The time without progress, although enough signers could be asked, after which the trial fails.
 */
const STALL_MS = 180_000

export class SnapshotTrial {
  readonly #options: SnapshotTrialOptions
  readonly #said = { confirmed: new Set<number>(), contradicted: new Set<number>(), unsound: new Set<number>() }
  readonly #asked = new Map<number, number>()
  readonly #answers = new Map<number, MessageOf<'state'>>()
  /** Batches from the learner that are not applied, in its order, and their keys. */
  readonly #held = new Map<Id, ExecutedBatch>()
  #heldKeys = new Set<string>()
  /** Batches that were applied since the snapshot. */
  readonly #applied = new Set<Id>()
  readonly #heights: Map<string, number>
  /** The encoded entries of these batches. */
  readonly entries: Uint8Array[] = []
  #target: Target | undefined
  #againMs = AGAIN_MS
  #isOver = false

  constructor(options: SnapshotTrialOptions) {
    const { logs } = options.learner.journal
    this.#options = options
    this.#heights = new Map(logs.keys().map((key) => [key, logs.heightOf(key)]))
    this.#said.confirmed.add(options.provider)
  }

  begin(): void {
    this.#watch()
    this.#judge()
    this.review()
  }

  /** How many batches are executed at the point where the state machine is. */
  get executed(): number {
    return this.#options.executed + this.#applied.size
  }

  /** Signers that are in the state that follows from the snapshot. */
  get confirmed(): readonly number[] {
    return [...this.#said.confirmed].sort((a, b) => a - b)
  }

  get contradicted(): readonly number[] {
    return [...this.#said.contradicted].sort((a, b) => a - b)
  }

  /** Ends the trial without a verdict. */
  stop(): void {
    this.#isOver = true
    for (const name of ['trial', 'target', 'again']) this.#options.ctx.timers.clear(name)
  }

  /** The learner hands a batch on. */
  derived(executed: ExecutedBatch): void {
    if (this.#isOver) return
    if (this.#target?.missing.has(executed.batch.id)) this.#tryApply(executed)
    else this.#hold(executed)
    this.review()
  }

  disconnected(signer: number): void {
    this.#asked.delete(signer)
    this.#answers.delete(signer)
  }

  /** Takes in a signer's statement about its state. */
  onState(from: number, message: MessageOf<'state'>): void {
    const { ctx, linkKeyOf } = this.#options
    if (this.#isOver || !this.#asked.delete(from)) return
    const { manifest, crypto } = ctx
    if (!crypto.ed25519.verify(linkKeyOf(from), stateDigest(manifest, message), message.signature)) {
      this.#said.unsound.add(from)
      return ctx.suspect(from, 'a statement of its state that it did not sign')
    }
    this.#answers.set(from, message)
    this.review()
  }

  /** Goes to the next known point, or asks for points. */
  review(): void {
    while (!this.#isOver && !this.#target) {
      const next = this.#nextTarget()
      if (!next) break
      this.#goTo(next)
    }
    const { timers, now } = this.#options.ctx
    if (this.#isOver || this.#target || timers.has('again')) return
    this.#ask()
    timers.set('again', now + this.#againMs, () => {
      if (this.#options.learner.beyondReach !== undefined) return this.#fail('what came after it is pruned everywhere')
      this.#againMs = Math.min(2 * this.#againMs, AGAIN_MOST_MS)
      this.review()
    })
  }

  #watch(): void {
    const { ctx, needed, signers } = this.#options
    const [executed, verdicts] = [this.executed, this.#verdicts]
    ctx.timers.set('trial', ctx.now + STALL_MS, () => {
      const askable = [...signers()].filter((signer) => !this.#said.confirmed.has(signer)).length
      const isStalled = this.executed === executed && this.#verdicts === verdicts
      if (isStalled && this.#said.confirmed.size + askable >= needed) this.#fail('nobody confirms it')
      else this.#watch()
    })
  }

  get #verdicts(): number {
    return this.#said.confirmed.size + this.#said.contradicted.size
  }

  #isApplied(batchId: Id): boolean {
    return this.#applied.has(batchId) || this.#options.learner.journal.pastOf(batchId) !== undefined
  }

  #ask(): void {
    const { ctx, signers, isLasting } = this.#options
    const type = isLasting ? 'lasting-state-request' : 'state-request'
    const { confirmed, contradicted, unsound } = this.#said
    for (const signer of signers()) {
      if (confirmed.has(signer) || contradicted.has(signer) || unsound.has(signer)) continue
      if (ctx.now - (this.#asked.get(signer) ?? Number.NEGATIVE_INFINITY) < ANSWER_MS) continue
      this.#asked.set(signer, ctx.now)
      ctx.send(signer, { type, from: Math.max(0, this.executed - REACH_BACK) })
    }
  }

  /**
   * The nearest point ahead that a signer has named. Points behind are useless, for their signers
   * have gone on. A point that does not exist costs a wait, and then another answer has its turn.
   */
  #nextTarget(): Target | undefined {
    const answers = [...this.#answers].sort(([, a], [, b]) => a.executed - b.executed)
    for (const [signer, { from, ids, ...statement }] of answers) {
      this.#answers.delete(signer)
      const missing = new Set(ids.filter((batchId) => !this.#isApplied(batchId)))
      // If the numbers add up, everything applied here is among what the signer has executed.
      if (this.executed + missing.size === statement.executed) return { signer, missing, statement }
      if (from + ids.length < statement.executed && missing.size > 0) return { signer, missing, statement: undefined }
    }
    return undefined
  }

  #goTo(target: Target): void {
    const { timers, now } = this.#options.ctx
    this.#target = target
    timers.clear('again')
    timers.set('target', now + TARGET_MS, () => {
      this.#target = undefined
      this.review()
    })
    const held = [...this.#held.values()]
    this.#held.clear()
    this.#heldKeys = new Set()
    for (const executed of held) {
      if (this.#target?.missing.has(executed.batch.id)) this.#tryApply(executed)
      else this.#hold(executed)
    }
    this.#lookAround()
  }

  #hold(executed: ExecutedBatch): void {
    const { id, keys } = executed.batch
    this.#held.set(id, executed)
    for (const key of keys) this.#heldKeys.add(key)
  }

  #tryApply(executed: ExecutedBatch): void {
    const { batch, heights } = executed
    if (batch.keys.some((key) => this.#heldKeys.has(key))) {
      // The signer left out an earlier batch on a key, which no signer does that keeps to the
      // order.
      this.#hold(executed)
      return this.#leave((signer) => this.#said.contradicted.add(signer))
    }
    for (const entry of this.#options.trialMachine.execute(executed, this.#options.isLasting)) {
      this.#options.digest.add(entry)
      this.entries.push(entry)
    }
    this.#applied.add(batch.id)
    for (const [key, height] of heights) this.#heights.set(key, height)
    this.#target?.missing.delete(batch.id)
    this.#lookAround()
  }

  /** If the trial is at a signer's point, compares the states. */
  #lookAround(): void {
    if (!this.#target || this.#target.missing.size > 0) return
    const { statement } = this.#target
    this.#againMs = AGAIN_MS
    this.#leave((signer) => {
      if (statement) this.#said[this.#isAt(statement) ? 'confirmed' : 'contradicted'].add(signer)
    })
  }

  #isAt({ orderDigest, machineDigest, pastDigest }: StateStatement): boolean {
    const { learner, trialMachine, digest } = this.#options
    return (
      learner.journal.logs.orderDigestAt((key) => this.#heights.get(key) ?? 0) === orderDigest &&
      trialMachine.machineDigest() === machineDigest &&
      digest.digest() === pastDigest
    )
  }

  #leave(verdict: (signer: number) => void): void {
    if (this.#target) verdict(this.#target.signer)
    this.#target = undefined
    this.#options.ctx.timers.clear('target')
    this.#judge()
  }

  #judge(): void {
    const { ctx, needed, confirmed } = this.#options
    if (this.#isOver) return
    if (this.#said.contradicted.size > ctx.witnessBound)
      return this.#fail(`signers ${this.contradicted.join(', ')} are in another state`)
    if (this.#said.confirmed.size < needed) return
    this.stop()
    for (const signer of this.contradicted)
      ctx.suspect(signer, `another state than ${this.#said.confirmed.size} signers are in`, null, 'other-history')
    confirmed(this.confirmed)
  }

  #fail(reason: string): void {
    this.stop()
    this.#options.failed(reason)
  }
}
