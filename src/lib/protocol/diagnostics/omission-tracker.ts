/**
 * Tracks omissions: the messages that a signer's neighbours in the tree of a batch still owe it. Its
 * parent owes the proposal and the certificate, and each child an answer. A message counts however
 * late it arrives, so a slow signer clears its record, and only one that omits messages keeps it.
 *
 * The caller passes every step of the signer to `recordStep`, and may call `report` at any time. The
 * protocol never reads the tracker, and a restart or a new epoch clears it.
 */
import type { Id } from '../../base/bytes.js'
import { getOrAdd } from '../../base/collections.js'
import { invariant, present } from '../../base/errors.js'
import { type Effect, type Event, partsOf } from '../core/events-and-effects.js'
import type { Signer } from '../core/signer.js'
import { treeOf } from '../model/aggregation-tree.js'
import { type Certificate, rankOf } from '../model/certificate.js'
import type { Message } from '../model/message.js'
import type { Batch } from '../model/transaction.js'
import type { Duties, Duty, MissingMessage } from './omission-report.js'

export const OMISSION_LIMITS = {
  /** The root signers share this many batches equally, so that none displaces those of another. */
  batches: 1024,
  batchesPerRoot: { min: 4, max: 64 },
  /** For each sender, the messages about batches that have not arrived. */
  earlyMessages: 256,
  /**
   * No batch is displaced before this age. Under load, the tracker therefore holds a sample, instead
   * of batches that are all too young to be judged.
   */
  keepMs: 60_000,
  /** The longest wait for a message after its batch was decided. */
  patienceMs: 30_000,
} as const

/** The shortest wait for a message after its batch was decided, in hop timeouts. */
export const PATIENCE_HOPS = 2

const DUTIES_OF_PARENT = ['proposal', 'certificate'] as const

interface TrackedBatch {
  readonly root: number
  readonly parent: number | undefined
  readonly children: readonly number[]
  readonly arrivedAt: number
  /** The batch's timestamp on this signer's monotonic clock, but no later than its arrival. */
  readonly proposedAt: number
  /** Whether the link to the root signer was old enough for this batch when the batch arrived. */
  readonly wasRootLiable: boolean
  /** The children that this signer has asked, and those of them that have not answered. */
  readonly asked: readonly number[]
  readonly unanswered: Set<number>
  /** What the parent has not sent. */
  readonly awaited: Set<Duty>
  /** When this signer had to pass each message on to its children. */
  readonly heldAt: { proposal?: number; certificate?: number }
  /** Whether this signer has promised a recovery ballot. */
  hasPromised?: boolean
  /** `isOfRoot`: an honest root signer has the certificate too, and passes it on (ACCEPT-11). */
  decision?: { at: number; isOfRoot: boolean }
}

/** A signer that withholds only the messages of its own batches must not clear itself by forwarding others. */
function taskOf(signer: number, duty: Duty, root: number): string {
  return `${signer} ${duty} ${signer === root}`
}

export class OmissionTracker {
  readonly #batches = new Map<Id, TrackedBatch>()
  readonly #idsByRoot = new Map<number, Id[]>()
  /** By sender, the messages that came before their batch, each as its duty and its batch id. */
  readonly #early = new Map<number, Set<string>>()
  /** For each linked signer, the time from which it is liable for its messages. It can lie in the future. */
  readonly #liableFrom = new Map<number, number>()
  /** For each signer, the longest time by which one of its messages came after the decision. */
  readonly #latenessMs = new Map<number, number>()
  #readyAt = 0
  #steppedAt = 0
  /** For how long the oldest unhandled message of this process had waited at the latest step. */
  #backlogMs = 0
  /** The end of the latest pause of this process. */
  #resumedAt = Number.NEGATIVE_INFINITY
  /** The wall clock minus the monotonic clock. */
  #wallOffsetMs = 0

  constructor(private readonly signer: () => Signer) {}

  recordStep(event: Event, effects: readonly Effect[]): void {
    const { now } = event
    if ('time' in event && event.time !== undefined) this.#wallOffsetMs = 1000 * event.time - now
    if (this.#wasPausedUntil(now)) this.#resumedAt = now
    this.#steppedAt = now
    this.#backlogMs = now - Math.min(event.waitingSince ?? now, event.unreadSince ?? now)
    if (event.type === 'start') this.#clear(now)
    for (const part of partsOf(event))
      if (part.type === 'connected') this.#onConnected(part.signer, now)
      else if (part.type === 'disconnected') this.#liableFrom.delete(part.signer)
    // A signer that catches up does not take part in every round.
    if (this.signer().components.certificates.isFarBehind) this.#readyAt = now
    for (const effect of effects) {
      if (effect.type !== 'persist') continue
      const { record } = effect
      if (record.type === 'batch') this.#onBatch(record.batch, now, effects)
      else if (record.type === 'promise') this.#onPromised(record.batchId)
      else if (record.type === 'lock' || record.type === 'certificate') this.#onDecided(record.certificate, now)
    }
    if (event.type === 'message') this.#onMessage(event.from, event.message, now)
  }

  /** The number of batches and early messages in memory. */
  get size(): number {
    return [...this.#early.values()].reduce((sum, { size }) => sum + size, this.#batches.size)
  }

  /** A signer with a link takes a step at least whenever it compares its log with another one. */
  #wasPausedUntil(now: number): boolean {
    const { syncIntervalMs, hopTimeoutMs } = this.signer().journal.manifest.timing
    return this.#liableFrom.size > 0 && now - this.#steppedAt > syncIntervalMs + hopTimeoutMs
  }

  #clear(now: number): void {
    for (const map of [this.#batches, this.#idsByRoot, this.#early, this.#liableFrom, this.#latenessMs]) map.clear()
    this.#readyAt = now
  }

  /** The messages from before a link opened may have been lost. A peer owes nothing. */
  #onConnected(node: number, now: number): void {
    if (node < this.signer().journal.manifest.n) this.#excuseUntil(node, now)
  }

  /** Holds no message against a signer that it owed before this time. */
  #excuseUntil(signer: number, at: number): void {
    this.#liableFrom.set(signer, at)
    this.#early.delete(signer)
    this.#latenessMs.delete(signer)
  }

  #onMessage(from: number, message: Message, now: number): void {
    if (message.type === 'propose') this.#onDelivered(from, 'proposal', message.batch.id, now)
    else if (message.type === 'certificate') this.#onDelivered(from, 'certificate', message.certificate.batchId, now)
    else if (message.type === 'vote') this.#onDelivered(from, 'answer', message.batchId, now)
  }

  #onDelivered(from: number, duty: Duty, batchId: Id, now: number): void {
    const tracked = this.#batches.get(batchId)
    if (!tracked) {
      if (duty !== 'answer') this.#onEarlyMessage(from, duty, batchId, now)
      return
    }
    // A child that has committed the batch answers with the certificate (PROPOSE-5).
    const wasOwed =
      from === tracked.parent ? tracked.awaited.delete(duty) : duty !== 'proposal' && tracked.unanswered.delete(from)
    if (wasOwed && tracked.decision)
      this.#latenessMs.set(from, Math.max(this.#latenessMs.get(from) ?? 0, now - tracked.decision.at))
    if (duty !== 'answer') this.#recordHeld(batchId, tracked, now)
  }

  #onEarlyMessage(from: number, duty: Duty, batchId: Id, now: number): void {
    if (!this.#liableFrom.has(from) || this.signer().journal.hasArrived(batchId)) return
    const early = getOrAdd(this.#early, from, () => new Set())
    early.add(duty + batchId)
    // An honest signer forwards invented batches too, so what is forgotten must not count as missing.
    // Neither must the next batches, because a root signer can date a forgotten batch ahead.
    if (early.size > OMISSION_LIMITS.earlyMessages) this.#excuseUntil(from, now + OMISSION_LIMITS.patienceMs)
  }

  /** Removes and returns the messages that came before this batch. */
  #takeEarlyMessages(batchId: Id): { from: number; duty: Duty }[] {
    const taken: { from: number; duty: Duty }[] = []
    for (const [from, messages] of this.#early) {
      if (messages.size === 0) continue
      for (const duty of DUTIES_OF_PARENT) if (messages.delete(duty + batchId)) taken.push({ from, duty })
    }
    return taken
  }

  #onBatch(batch: Batch, now: number, effects: readonly Effect[]): void {
    const { journal, self } = this.signer()
    const { id, initiator: root } = batch
    const early = this.#takeEarlyMessages(id)
    if (self < 0 || batch.epoch !== journal.manifest.epoch || this.#batches.has(id)) return
    if (!this.#makeRoomFor(root, now)) return
    const tree = treeOf(id, root, journal.manifest, batch.bytes.length)
    const [parent, children] = [tree.parentOf(self), tree.childrenOf(self)]
    // Only the copy that this signer has verified obliges a child. It forwards other copies too.
    const asked = effects
      .flatMap((one) =>
        one.type === 'send' && one.message.type === 'propose' && one.message.batch === batch ? one.to : [],
      )
      .filter((signer) => children.includes(signer))
    const proposedAt = root === self ? now : Math.min(now, 1000 * batch.time - this.#wallOffsetMs)
    const tracked: TrackedBatch = {
      ...{ root, parent, children, asked, arrivedAt: now, heldAt: {} },
      proposedAt,
      wasRootLiable: this.#isLiableSince(root, proposedAt + 1000),
      unanswered: new Set(asked),
      awaited: new Set(parent === undefined ? [] : DUTIES_OF_PARENT),
    }
    for (const { from, duty } of early) if (from === parent) tracked.awaited.delete(duty)
    this.#batches.set(id, tracked)
    getOrAdd(this.#idsByRoot, root, () => []).push(id)
    this.#recordHeld(id, tracked, now)
  }

  /** Drops the oldest batch of a root signer whose share is full. Returns false if that batch is too young. */
  #makeRoomFor(root: number, now: number): boolean {
    const { batches, batchesPerRoot, keepMs } = OMISSION_LIMITS
    const equalShare = Math.floor(batches / this.signer().journal.manifest.n)
    const share = Math.min(batchesPerRoot.max, Math.max(batchesPerRoot.min, equalShare))
    const ids = this.#idsByRoot.get(root) ?? []
    if (ids.length < share) return true
    const oldestId = present(ids[0], 'the oldest batch of a full share')
    const oldest = present(this.#batches.get(oldestId), 'a listed batch')
    if (now - oldest.arrivedAt < keepMs) return false
    this.#batches.delete(oldestId)
    ids.shift()
    return true
  }

  #onPromised(batchId: Id): void {
    const tracked = this.#batches.get(batchId)
    if (tracked) tracked.hasPromised = true
  }

  #onDecided(certificate: Certificate, now: number): void {
    const tracked = this.#batches.get(certificate.batchId)
    if (!tracked) return
    // With a lock round, other signers can assemble a slow certificate of ballot 0 too (LOCK-19).
    const isOfRoot = rankOf(certificate) <= (this.signer().journal.manifest.hasLockRound ? -1 : 0)
    // A Byzantine coordinator can give the root signer the certificate of its own ballot, which does
    // not travel down the tree, and the others a fast one that it has completed from their votes.
    tracked.decision ??= { at: now, isOfRoot: isOfRoot && !tracked.hasPromised }
    this.#recordHeld(certificate.batchId, tracked, now)
  }

  /**
   * Records since when this signer has had the messages that it must pass on. It asks the round,
   * because the arrival of a message is not enough. A Byzantine parent could send an invalid one, and
   * this signer would be blamed for not passing it on.
   */
  #recordHeld(batchId: Id, { heldAt }: TrackedBatch, now: number): void {
    const round = this.signer().components.rounds.get(batchId)
    if (round?.isProposed) heldAt.proposal ??= now
    if (round?.passed?.down) heldAt.certificate ??= now
  }

  /** `now` is the time on the clock of the events. */
  report(now: number): Duties {
    this.#checkInvariants()
    const { self, journal } = this.signer()
    const decided = [...this.#batches].filter(([, { decision }]) => decision)
    // Right after a pause, the messages of that time are still on their way, in both directions.
    const isResuming = this.#wasPausedUntil(now) || now - this.#resumedAt < journal.manifest.timing.hopTimeoutMs
    const roots = new Map<number, number>()
    for (const [, { root, proposedAt, arrivedAt, wasRootLiable, awaited, unanswered }] of decided) {
      // A new link excuses the messages that are missing. If none is, the batch stays examined after a partition.
      const isComplete = wasRootLiable && awaited.size === 0 && unanswered.size === 0
      if (root === self || isComplete || this.#isLiableSince(root, proposedAt + 1000))
        roots.set(root, Math.round(now - arrivedAt))
    }
    const deliveredAt = this.#latestDeliveries()
    return {
      epoch: journal.manifest.epoch,
      readyForMs: isResuming ? 0 : Math.round(now - this.#readyAt),
      batches: decided.length,
      roots: [...roots].map(([signer, ageMs]) => ({ signer, ageMs })),
      held: { proposal: this.#heldBatchIds('proposal', now), certificate: this.#heldBatchIds('certificate', now) },
      missing: isResuming
        ? []
        : decided.flatMap(([batchId, tracked]) => this.#overdueIn(batchId, tracked, now, deliveredAt)),
    }
  }

  /**
   * These hold whatever other nodes send. They are checked for a report and not after a step, where
   * they would slow every batch down, and where a bug in the diagnostics would stop the signer.
   */
  #checkInvariants(): void {
    let listed = 0
    for (const [root, ids] of this.#idsByRoot) {
      invariant(ids.length <= OMISSION_LIMITS.batchesPerRoot.max, 'a root signer has at most its share of batches')
      for (const id of ids) invariant(this.#batches.get(id)?.root === root, 'a batch is listed under its root signer')
      listed += ids.length
    }
    invariant(listed === this.#batches.size, 'every tracked batch is listed once, so that it can be displaced')
    for (const { size } of this.#early.values())
      invariant(size <= OMISSION_LIMITS.earlyMessages, 'the early messages of a sender are within their limit')
    for (const { parent, children, unanswered, awaited } of this.#batches.values()) {
      for (const signer of unanswered) invariant(children.includes(signer), 'only a child owes an answer')
      invariant(parent !== undefined || awaited.size === 0, 'a signer without a parent awaits nothing')
    }
  }

  /** Leaves out a batch if the link to a child has opened since, because that child got nothing. */
  #heldBatchIds(duty: 'proposal' | 'certificate', now: number): Id[] {
    const patienceMs = PATIENCE_HOPS * this.signer().journal.manifest.timing.hopTimeoutMs
    return [...this.#batches].flatMap(([batchId, { heldAt, children }]) => {
      const at = heldAt[duty]
      if (at === undefined || children.length === 0) return []
      // A child can have waited since long before this signer got the message, which is now on its way.
      if (now - at < patienceMs) return []
      return children.some((child) => (this.#liableFrom.get(child) ?? at) > at) ? [] : batchId
    })
  }

  /** Returns, for each `taskOf`, the arrival of the latest batch in which that message was delivered. */
  #latestDeliveries(): Map<string, number> {
    const deliveredAt = new Map<string, number>()
    for (const { root, parent, asked, unanswered, awaited, arrivedAt } of this.#batches.values()) {
      for (const child of asked) if (!unanswered.has(child)) deliveredAt.set(taskOf(child, 'answer', root), arrivedAt)
      for (const duty of DUTIES_OF_PARENT)
        if (parent !== undefined && !awaited.has(duty)) deliveredAt.set(taskOf(parent, duty, root), arrivedAt)
    }
    return deliveredAt
  }

  #overdueIn(
    batchId: Id,
    tracked: TrackedBatch,
    now: number,
    deliveredAt: ReadonlyMap<string, number>,
  ): MissingMessage[] {
    const { root, parent, awaited, unanswered, arrivedAt, proposedAt, decision } = tracked
    if (!decision) return []
    const { hopTimeoutMs } = this.signer().journal.manifest.timing
    const missing = (signer: number, duty: Duty, isCertain: boolean): MissingMessage[] => {
      // A busy machine delays an answer about as much as it has delayed the batch.
      const slowestMs = Math.max(this.#latenessMs.get(signer) ?? 0, duty === 'answer' ? decision.at - arrivedAt : 0)
      const patienceMs = Math.max(PATIENCE_HOPS * hopTimeoutMs, Math.min(OMISSION_LIMITS.patienceMs, 2 * slowestMs))
      const owedAt = duty === 'answer' ? arrivedAt : proposedAt
      // An inner signer may have sent the message at any time, so it can be anywhere in the backlog.
      if (!isCertain && this.#backlogMs > hopTimeoutMs) return []
      if (now - this.#backlogMs - decision.at < patienceMs || !this.#isLiableSince(signer, owedAt)) return []
      const hasResumed = (deliveredAt.get(taskOf(signer, duty, root)) ?? arrivedAt) > arrivedAt
      return [{ signer, duty, batchId, ageMs: Math.round(now - owedAt), isCertain, hasResumed }]
    }
    return [
      ...[...unanswered].flatMap((child) => missing(child, 'answer', true)),
      ...[...awaited].flatMap((duty) =>
        parent === undefined
          ? []
          : missing(parent, duty, parent === root && (duty === 'proposal' || decision.isOfRoot)),
      ),
    ]
  }

  #isLiableSince(signer: number, at: number): boolean {
    return (this.#liableFrom.get(signer) ?? Number.POSITIVE_INFINITY) <= at && this.signer().connected.has(signer)
  }
}
