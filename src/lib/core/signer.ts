/**
 * A signer: `step(event) → effects` (see `steppable.ts`). Owns its life: restoring, starting, and
 * ending with its epoch or its log. `parts.ts` has what decides, `handlers.ts` who gets which
 * message.
 */
import type { Id } from '../base/bytes.js'
import { MusigError, unreachable } from '../base/errors.js'
import { Context, type SignerOptions } from './context.js'
import { FOLLOWED, type Handlers, handlersOf } from './handlers.js'
import type { LeftOutline } from './journal/history-entries.js'
import type { Journal } from './journal/journal.js'
import { decodeSnapshot } from './journal/snapshot.js'
import { noticeSignature } from './loss/lost-records.js'
import type { Returning } from './loss/recall.js'
import { batchIdOf, type Message } from './model/message.js'
import type { DurableRecord } from './model/record.js'
import { type Parts, partsOf } from './parts.js'
import type { Effect, Event, ExecutedBatch, Steppable } from './steppable.js'

export type { SignerOptions } from './context.js'

export class Signer implements Steppable {
  readonly #ctx: Context
  /** Others may look at them, as `musig inspect` does, but must not call what changes them. */
  readonly parts: Parts
  readonly #handlers: Handlers
  /** How many batches were executed when it started. */
  #heldAtStart = 0
  /** Whether it does nothing any more, because it starts over or goes on in the next epoch. */
  #isOver = false

  constructor(options: SignerOptions) {
    this.#ctx = new Context(options)
    this.parts = partsOf(this.#ctx, {
      stands: () => this.#takeUp(),
      falls: (reason, stands) => this.#startOver(reason, stands),
      returns: () => this.#signAgain(),
    })
    this.#handlers = handlersOf(this.#ctx, this.parts)
  }

  /** All that this signer must not forget. Others must not change it. */
  get journal(): Journal {
    return this.#ctx.journal
  }

  /** Its index in the manifest of the present epoch; −1 if it has no seat. */
  get self(): number {
    return this.#ctx.self
  }

  /** Whether it is a signer of the present epoch. */
  get hasSeat(): boolean {
    return this.#ctx.hasSeat
  }

  /** Whether records of it are lost, so that it signs nothing. */
  get hasLostRecords(): boolean {
    return this.#ctx.hasLostRecords
  }

  /** What it waits for before it signs again, if its operator accepted the loss. */
  get returning(): Returning | undefined {
    return this.#ctx.isReturning ? this.parts.recall.state : undefined
  }

  /**
   * Whether it restarted and does not know yet whether its log still stands. It signs nothing until
   * then.
   */
  get isComparing(): boolean {
    return this.#ctx.isComparing
  }

  /** The signers to which it is connected. */
  get connected(): ReadonlySet<number> {
    return this.#ctx.connected
  }

  /**
   * A missing batch that all connected signers have pruned, if there is one. Then this signer
   * cannot catch up.
   */
  get beyondReach(): Id | undefined {
    return this.parts.logSync.beyondReach
  }

  /**
   * Whether it cannot get from others what it lacks, and must begin from a snapshot: some have
   * pruned that. Only if nothing is given up for it, for this signer has no word that counts: it
   * came later and has executed nothing, or it has lost its records.
   */
  get needsSnapshot(): boolean {
    const { journal, hasLostRecords, hasSeat, isReturning } = this.#ctx
    const hasNothing = journal.logs.count === 0 && (hasLostRecords || !hasSeat)
    return this.parts.logSync.prunedBy > 0 && (isReturning || hasNothing)
  }

  /**
   * Whether every other signer has said that it holds the first `executed` batches of this one's
   * log.
   */
  isHeldByAll(executed: number): boolean {
    const { manifest, self } = this.#ctx
    return manifest.signers.every((_, signer) => signer === self || this.parts.logSync.isHeldBy(signer, executed))
  }

  /**
   * Restores the snapshot that stands for pruned records, before later records are restored.
   * Errors: `BAD_ENCODING`.
   */
  restoreSnapshot(past: Iterable<LeftOutline>, snapshot: Uint8Array): void {
    this.journal.restore(past, decodeSnapshot(this.#ctx.manifest.clusterId, snapshot))
    if (this.journal.hasRejoined) this.#ctx.hasLostRecords = this.#ctx.isLossOpen
    // It began from another signer's snapshot, which does not tell what it had said itself.
    else if (this.journal.told > 0) this.#ctx.hasLostRecords = true
  }

  /**
   * Takes back the records written before a restart, oldest first, in one or more portions, before
   * `start`. Returns the batches that were executed, in order, for the state machine.
   */
  restore(records: Iterable<DurableRecord>): ExecutedBatch[] {
    const executed: ExecutedBatch[] = []
    const { oneVote, arrivalKept } = this.#ctx.rules
    const kept = oneVote && arrivalKept ? records : forgetful([...records], oneVote)
    for (const record of kept) {
      if (record.type === 'loss') this.#ctx.hasLostRecords = true
      if (record.type === 'rejoin' || record.type === 'return') this.#ctx.hasLostRecords = this.#ctx.isLossOpen
      if (record.type === 'forget')
        executed.length = Math.min(executed.length, Math.max(0, record.stands - this.journal.pruned))
      executed.push(...this.#ctx.journal.apply(record))
      if (record.type === 'certificate' || record.type === 'lock') noticeSignature(this.#ctx, record.certificate)
    }
    return executed
  }

  get wakeAt(): number | undefined {
    return this.#isOver ? undefined : this.#ctx.timers.next
  }

  step(event: Event): Effect[] {
    if (this.#isOver) return []
    this.#ctx.now = Math.max(this.#ctx.now, event.now)
    this.#ctx.timers.run(this.#ctx.now)
    this.#happen(event)
    const { self } = this.#ctx
    for (let own = this.#ctx.takeOwnMessage(); own; own = this.#ctx.takeOwnMessage()) this.#receive(self, own)
    if (this.parts.succession.isDue) this.#beginEpoch()
    return this.#ctx.takeEffects()
  }

  /** Ends this object. The next epoch is begun by a new one, made from the records. */
  #beginEpoch(): void {
    this.#isOver = true
    this.#ctx.effect({ type: 'persist', record: { type: 'epoch' } })
    this.#ctx.effect({ type: 'next-epoch', transactions: this.parts.intake.waiting })
  }

  #happen(event: Event): void {
    const { intake, level, peerService } = this.parts
    switch (event.type) {
      case 'start':
        intake.setClock(event.time ?? 0)
        return this.#start()
      case 'submit':
        return intake.submit(event.requests, event.time, event.limitMs)
      case 'withdraw':
        return intake.withdraw(event.txIds)
      case 'level':
        return level.wait(event)
      case 'message':
        return this.#onMessage(event.from, event.message)
      case 'connected':
        return peerService.isPeer(event.signer) ? undefined : this.#connected(event.signer)
      case 'disconnected':
        return peerService.isPeer(event.signer)
          ? peerService.disconnected(event.signer)
          : this.#disconnected(event.signer)
      case 'signed':
      case 'verified':
        return this.#ctx.answered(event)
      case 'tick':
        return undefined
      default:
        return unreachable(event)
    }
  }

  #onMessage(from: number, message: Message): void {
    const { peerService, otherEpochs, certificates, gossip } = this.parts
    if (peerService.isPeer(from)) return peerService.receive(from, message)
    this.#receive(from, message)
    // Others have observed the batches of a long log when these were new.
    const isHistory = message.type === 'have' && certificates.isFarBehind
    if (this.hasSeat && !otherEpochs.isAbout(message) && !isHistory) gossip.receive(from, message)
  }

  #connected(signer: number): void {
    const { certificates, rounds, notices, ballots, restartCheck, recall, vouchers } = this.parts
    this.#ctx.connected.add(signer)
    for (const part of [certificates.missing, rounds, notices, ballots, restartCheck, recall, vouchers])
      part.connected(signer)
    this.parts.succession.tell(signer)
    if (this.hasSeat) this.parts.gossip.connected(signer)
    this.parts.logSync.compareWith(signer)
  }

  #disconnected(signer: number): void {
    const { pace, logSync, vouchers, restartCheck, ballots, rounds } = this.parts
    this.#ctx.connected.delete(signer)
    for (const part of [pace, logSync, vouchers, restartCheck, ballots, rounds]) part.disconnected(signer)
  }

  #start(): void {
    const { guard, ballots, restartCheck, succession, certificates, logSync, recall } = this.parts
    guard.unsettle()
    this.#heldAtStart = this.journal.logs.count
    for (const batchId of this.journal.undecided) ballots.watch(batchId)
    if (this.hasSeat && (this.#ctx.options.isToCompare ?? true)) restartCheck.begin()
    succession.executed()
    certificates.restored()
    this.#takeUp()
    logSync.start()
    recall.begin()
  }

  /** The signer knows again what it had said, and goes on as after any restart. */
  #signAgain(): void {
    this.#ctx.hasLostRecords = false
    for (const { batch, vote } of this.journal.open()) if (vote) this.parts.rounds.voted(batch.id)
    this.#takeUp()
  }

  /** Goes on with what is undecided. */
  #takeUp(): void {
    if (this.#ctx.isComparing) return
    for (const batchId of [...this.journal.undecided]) {
      this.parts.votes.tryVote(batchId)
      // It was under way before, and had its time.
      this.parts.ballots.lookSoon(batchId)
    }
    this.parts.rounds.signsAgain()
    this.parts.ballots.returned()
    this.parts.intake.restored()
  }

  /**
   * While this signer was down the others went on without what it had taken for final. Their log
   * counts.
   */
  #startOver(reason: string, stands: number): void {
    if (this.#isOver) return
    this.#isOver = true
    const falling = this.journal.logs.count - stands
    if (this.#ctx.isComparing && this.#heldAtStart === this.journal.pruned)
      throw new MusigError(
        'STORE_FAILED',
        `${reason}, and nothing but pruned records speaks for the own one: more signers lie than the cluster can bear; begin with an empty store under a new key`,
      )
    this.#ctx.persist({ type: 'forget', stands })
    this.#ctx.effect({
      type: 'start-over',
      reason: `${reason}; ${falling} of the batches that it had executed count no longer, and it takes the others’ log`,
    })
  }

  #receive(from: number, message: Message): void {
    // A pruned batch needs nothing more: every signer holds it, or has said so.
    if (this.journal.pastOf(batchIdOf(message) ?? '')) return
    if (this.parts.otherEpochs.take(from, message) || (!this.#ctx.hasSeat && !FOLLOWED.has(message.type))) return
    const handle = this.#handlers[message.type] as (from: number, message: Message) => void
    handle(from, message)
  }
}

/** For tests: records as they would be if the arrival order were not kept, or no votes either. */
function forgetful(records: DurableRecord[], keepsVotes: boolean): DurableRecord[] {
  const batches = records.filter((record) => record.type === 'batch').reverse()
  return [...batches, ...records.filter((record) => record.type !== 'batch' && (keepsVotes || record.type !== 'vote'))]
}
