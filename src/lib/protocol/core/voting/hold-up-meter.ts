/**
 * Finds the root signers for whose undecided batches the others wait, and charges them for that
 * time (protocol/shares.md, SHARE-3). `RootShares` does the same for waits in the state machine.
 */
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { isReconfiguration, keysConflict } from '../../model/dependency-keys.js'
import type { Batch } from '../../model/transaction.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { OrderedBatch } from '../ordered-batch.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { RootShares } from '../shares/root-shares.js'
import type { Voter } from './voter.js'

/**
 * Checks come at this fraction of the shortest wait so far, so that a long stall causes few. If the
 * longest one counted, an attacker could space them out with an old batch that nobody waits for. Its
 * own hold-ups would then fit between two checks, and a short one of an honest signer would cost a second.
 */
const CHECK_FRACTION = 1 / 4
const MAX_CHECK_HOPS = 1 / 4
/**
 * An attacker can make the ballot of an honest coordinator take this many free waits, by withholding
 * first a promise and then a justification. With fewer, that coordinator would be held back for it.
 */
const RECOVERY_WAITS = 3

/** Stands for the transactions in other signers' queues, which a batch on the slow path holds up. */
const QUEUES = -1

interface Wait {
  readonly root: number
  readonly arrivedAt: number
  readonly levels: number
  /** The root signer of a rival that was in recovery first, and the latest check that found one. */
  rival?: { root: number; seenAt: number }
  /** The recovery ballot that the batch was in at the latest check, and since when. */
  recovery?: { ballot: number; since: number }
}

export class HoldUpMeter {
  /** The unexecuted batches, without reconfigurations, which wait for everything by design. */
  readonly #waits = new Map<Id, Wait>()
  #chargedUntil = Number.NEGATIVE_INFINITY
  /** Whether the next check is far away, because nobody could be charged at the last one. */
  #isResting = false

  constructor(
    private readonly ctx: SignerContext,
    private readonly shares: RootShares,
    private readonly voter: Voter,
  ) {}

  onBatchArrived(batch: Batch): void {
    const { manifest, now } = this.ctx
    if (isReconfiguration(batch.keys) || batch.epoch !== manifest.epoch) return
    const root = batch.initiator
    const wait = { root, arrivedAt: now, levels: this.ctx.levelsOf(batch) }
    this.#waits.set(batch.id, wait)
    this.shares.onActive(manifest, root, now)
    this.#checkAt(now + this.#freeMs(wait))
    this.#endRestIfNeeded()
  }

  onSlowPath(): void {
    this.#endRestIfNeeded()
  }

  /** A batch's free wait runs on in the state machine, so an attacker cannot use it up twice. */
  onBatchOrdered(ordered: OrderedBatch): void {
    const wait = this.#waits.get(ordered.batch.id)
    this.#waits.delete(ordered.batch.id)
    this.shares.onOrdered(this.ctx.manifest, ordered, wait && wait.arrivedAt + this.#freeMs(wait))
    if (this.#waits.size === 0) this.ctx.timers.clear('hold-ups')
  }

  #freeMs({ levels }: Wait): number {
    return levels * this.ctx.freeLevelWaitMs
  }

  #checkAt(time: number): void {
    this.ctx.timers.setIfEarlier('hold-ups', time, () => this.#check())
  }

  /** An attacker could otherwise hold the others up for free until the next check. */
  #endRestIfNeeded(): void {
    if (this.#isResting && this.#mayHoldUp) this.#checkAt(this.ctx.now)
  }

  /** The batches of a single root signer hold nobody up while they are on the fast path, however late they are. */
  get #mayHoldUp(): boolean {
    const [first] = this.#waits.values()
    for (const [batchId, { root, rival }] of this.#waits)
      if (root !== first?.root || rival || this.voter.isOnSlowPath(batchId)) return true
    return false
  }

  #check(): void {
    const { journal, manifest, now } = this.ctx
    this.#isResting = false
    const overdue = new Map<Id, Wait>()
    let shortestMs = Number.POSITIVE_INFINITY
    let nextOverdueAt = Number.POSITIVE_INFINITY
    for (const [batchId, wait] of this.#waits) {
      const overdueAt = wait.arrivedAt + this.#freeMs(wait)
      if (!journal.undecided.has(batchId) && !journal.waiting.has(batchId)) {
        this.#waits.delete(batchId)
        continue
      }
      shortestMs = Math.min(shortestMs, Math.max(now, overdueAt) - wait.arrivedAt)
      if (now < overdueAt) nextOverdueAt = Math.min(nextOverdueAt, overdueAt)
      else overdue.set(batchId, wait)
    }
    if (overdue.size === 0) return this.#waits.size > 0 ? this.#checkAt(nextOverdueAt) : undefined
    const longestMs = MAX_CHECK_HOPS * manifest.timing.hopTimeoutMs
    this.#isResting = !this.#mayHoldUp
    const intervalMs = Math.max(1, this.#isResting ? longestMs : Math.min(CHECK_FRACTION * shortestMs, longestMs))
    // The charge is for the time until the next check. If it were for the time since the last one,
    // a wait that ends just before each check would be free.
    if (this.#canJudge) this.#charge(overdue, now + intervalMs)
    this.#checkAt(now + intervalMs)
  }

  /** Without a quorum of voting signers, or while this one is catching up, no root signer is to blame. */
  get #canJudge(): boolean {
    const { connected, self, nonVoting, manifest, upcalls } = this.ctx
    const voters = [self, ...connected].filter((signer) => !nonVoting.includes(signer))
    return voters.length >= manifest.quorum && !upcalls.certificates.isFarBehind
  }

  #charge(overdue: ReadonlyMap<Id, Wait>, until: number): void {
    const { journal, manifest, upcalls, now } = this.ctx
    // A new batch can bring the next check forward, into time that has been charged already.
    const durationMs = until - Math.max(now, this.#chargedUntil)
    if (durationMs <= 0) return
    const waitingOf = new Map<number, Id[]>()
    for (const [batchId, wait] of overdue) {
      getOrAdd(waitingOf, this.voter.isOnSlowPath(batchId) ? QUEUES : wait.root, () => []).push(batchId)
      this.shares.onActive(manifest, wait.root, now)
    }
    const recovering = new Map<Id, Batch>()
    for (const batchId of journal.undecided) {
      const wait = this.#waits.get(batchId)
      const ballot = upcalls.ballots.ballotOf(batchId)
      const batch = ballot > 0 && journal.get(batchId)?.batch
      if (!wait || !batch) continue
      recovering.set(batchId, batch)
      // A ballot's time also runs while its batch waits for another one, but not before it has begun. A
      // root signer could otherwise get an honest coordinator charged, by showing its batch to few signers.
      if (wait.recovery?.ballot !== ballot || !upcalls.ballots.hasBegun(batchId, ballot))
        wait.recovery = { ballot, since: now }
    }
    const culprits = new Set<number>()
    for (const [waiter, ids] of waitingOf)
      for (const root of this.#findAwaitedRoots(ids, recovering)) if (root !== waiter) culprits.add(root)
    if (culprits.size === 0) return
    this.#chargedUntil = until
    this.shares.onHeldUp(manifest, culprits, durationMs, now)
  }

  /**
   * Returns the root signers of the undecided batches at which the waits of these batches end. This
   * signer is never among them. It knows that it does not delay its own batches, and an attacker
   * that showed it a rival later than the others could otherwise make it stop itself.
   */
  #findAwaitedRoots(ids: readonly Id[], recovering: ReadonlyMap<Id, Batch>): Set<number> {
    const { journal, self } = this.ctx
    const mayDelayVotes = (batchId: Id) => journal.undecided.has(batchId) && this.#waits.get(batchId)?.root !== self
    const roots = new Set<number>()
    const reached = new Set(ids)
    for (const batchId of reached) {
      const known = journal.get(batchId)
      if (!known) continue
      const named = known.committed?.value.predecessors ?? this.#rivalsAhead(known, recovering).filter(mayDelayVotes)
      const earlier = named.filter((other) => this.#waits.has(other))
      for (const other of earlier) reached.add(other)
      if (earlier.length === 0 && mayDelayVotes(batchId)) roots.add(this.#awaitedSignerOf(known))
    }
    roots.delete(self)
    return roots
  }

  /**
   * Returns the conflicting batches that an undecided batch may wait for: those that arrived before
   * it, and those of other root signers that are in recovery before it. A rival that this signer has
   * received late can have made another one refuse the batch. A recovery waits for no vote.
   */
  #rivalsAhead({ batch, frozen }: KnownBatch, recovering: ReadonlyMap<Id, Batch>): Id[] {
    if (recovering.has(batch.id)) return frozen.pending.filter((batchId) => recovering.has(batchId))
    const isRival = ({ initiator, keys }: Batch) => initiator !== batch.initiator && keysConflict(batch.keys, keys)
    const rivals = [...recovering.values()].filter(isRival)
    const wait = this.#waits.get(batch.id)
    if (wait && rivals[0]) wait.rival = { root: rivals[0].initiator, seenAt: this.ctx.now }
    return [...frozen.pending, ...rivals.map(({ id }) => id)]
  }

  /**
   * Returns who answers for an undecided batch: a root signer, or the coordinator of a slow ballot. A
   * rival answers only for the time that one recovery takes after its own. Two attackers could otherwise
   * pass their hold-ups to each other, so that each stays without a debt at some honest signer.
   */
  #awaitedSignerOf({ batch }: KnownBatch): number {
    const { manifest, now } = this.ctx
    const wait = this.#waits.get(batch.id)
    if (!wait) return batch.initiator
    const { recovery, rival } = wait
    const recoveryMs = RECOVERY_WAITS * this.#freeMs(wait)
    if (recovery && now - recovery.since > recoveryMs) return this.ctx.coordinatorOf(batch, recovery.ballot)
    // A Byzantine coordinator could otherwise get the root signer charged by letting its ballot fail.
    // One in debt is skipped, and loses nothing by more debt, so it could take on its accomplice's.
    const first = this.ctx.coordinatorOf(batch, 1)
    if (recovery?.ballot === 2 && !this.shares.isInDebt(manifest, first, now)) return first
    return rival && now - rival.seenAt <= recoveryMs ? rival.root : batch.initiator
  }
}
