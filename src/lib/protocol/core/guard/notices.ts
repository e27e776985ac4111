/**
 * What this signer knows about the slow rounds that NOTICE messages have announced
 * (protocol/guard.md, *Announcing a slow round*). `notice-messages.ts` sends and verifies them.
 */

import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { heightsOn } from '../../model/arrival-view.js'
import type { MessageOf } from '../../model/message.js'
import { ConnectionMap } from '../connections.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Rechecks } from './rechecks.js'
import { ResponseWait } from './response-wait.js'

/** What this signer knows about the slow-path rounds of one batch from NOTICE messages. */
export interface NoticeState {
  /** The notice of the highest ballot seen so far, including its proof. */
  highest: MessageOf<'notice'>
  /**
   * For each ballot that this signer has announced by broadcasting NOTICE, the wait for objections.
   */
  announced: Map<number, ResponseWait>
  /**
   * For each signer, the ballots whose notices this signer has responded to on the current link.
   */
  respondedTo: Pick<ConnectionMap<Set<number>>, 'get' | 'set'>
  /** The waits of the inquiries about certificates that void others, by `ballot/its batch id`. */
  voidInquiries: Map<string, ResponseWait>
}

const MAX_EXEMPTIONS = 16_384

export class Notices {
  readonly #noticed = new Map<Id, NoticeState>()
  /**
   * The batches that were announced in a NOTICE but have not arrived, each with a deadline. Their
   * dependency keys are unknown, so until the deadline they are assumed to conflict with every
   * batch. Only the deadlines limit their number, or invented batches could displace real ones.
   */
  readonly #unknownBatchDeadlines = new Map<Id, ResponseWait>()
  /** Signers that sent a NOTICE for a batch that never arrived. */
  readonly #distrustedSigners = new Set<number>()
  /** The senders and needed batches of the notices that have counted regardless of trust. */
  readonly #exemptedNotices = new Set<string>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly rechecks: Rechecks,
  ) {}

  has(batchId: Id): boolean {
    return this.#noticed.has(batchId)
  }

  get(batchId: Id): NoticeState | undefined {
    return this.#noticed.get(batchId)
  }

  /** Whether this signer has already seen a valid proof that this ballot's round started. */
  hasSeenProof(batchId: Id, ballot: number): boolean {
    const noticed = this.#noticed.get(batchId)
    return noticed !== undefined && (noticed.highest.ballot === ballot || noticed.announced.has(ballot))
  }

  /** Whether this signer has broadcast its NOTICE for this ballot. */
  hasAnnounced(batchId: Id, ballot: number): boolean {
    return this.#noticed.get(batchId)?.announced.has(ballot) === true
  }

  highestOf(batchId: Id): MessageOf<'notice'> | undefined {
    return this.#noticed.get(batchId)?.highest
  }

  /** For each unexecuted batch, the NOTICE of the highest ballot seen so far. */
  get all(): MessageOf<'notice'>[] {
    return [...this.#noticed.values()].map(({ highest }) => highest)
  }

  /** Records a notice whose proof has been verified. */
  record(shown: MessageOf<'notice'>): NoticeState {
    this.#unknownBatchDeadlines.delete(shown.batchId)
    const known = this.#noticed.get(shown.batchId)
    if (known && known.highest.ballot >= shown.ballot) return known
    // Do not store the sender's log heights. When this signer forwards the notice, it fills in its
    // own heights.
    const notice = { ...shown, heights: new Map<string, number>() }
    const { rules, connections } = this.ctx
    const noticed = getOrAdd(this.#noticed, notice.batchId, () => ({
      highest: notice,
      announced: new Map(),
      respondedTo: rules.noticeAnsweredAgain ? new ConnectionMap<Set<number>>(connections, 'latest') : new Map(),
      voidInquiries: new Map(),
    }))
    noticed.highest = notice
    return noticed
  }

  /** Whether this batch was announced in a NOTICE, and must arrive within 4Δ of it. */
  awaitsBatch(batchId: Id): boolean {
    return this.#unknownBatchDeadlines.has(batchId)
  }

  /** Whether any batch announced in a NOTICE has not arrived yet. */
  get awaitsAnyBatch(): boolean {
    return this.#unknownBatchDeadlines.size > 0
  }

  /**
   * Records a NOTICE about a batch that has not arrived. Its keys are unknown, so it counts as
   * conflicting with every batch for 4Δ, the longest time that it may take to arrive (GUARD-6).
   *
   * Each sender gets 4Δ of its own. Otherwise a Byzantine signer could announce a batch early and
   * withhold it, and the wait would be over when an honest signer announces the same batch.
   *
   * A Byzantine signer could also keep all fast certificates provisional by announcing ever new
   * batches. A sender that has begun a wait, or whose batch never arrives, therefore gets no
   * further wait until it reconnects. Its first notice about a needed batch still counts, because
   * it may be an honest signer whose batch this signer turned away.
   */
  awaitBatch(from: number, batchId: Id, isNeeded = false): void {
    const isExempt = isNeeded && !this.#exemptedNotices.has(`${from} ${batchId}`)
    if (isExempt) dropOldest(this.#exemptedNotices.add(`${from} ${batchId}`), MAX_EXEMPTIONS)
    const { waits, journal } = this.ctx
    const name = `unread ${from} ${batchId}`
    if (!isExempt && (waits.has(name) || this.#distrustedSigners.has(from))) return
    const deadlines = this.#unknownBatchDeadlines
    const [isFirst, wait] = [!deadlines.has(batchId), new ResponseWait(this.ctx, 2).begin()]
    deadlines.set(batchId, wait)
    const expire = (): void => {
      // The FETCH may have been waiting for the disk when this timer was set (GUARD-48).
      if (!wait.isOver) return waits.set(name, wait.endsAt, expire)
      if (deadlines.get(batchId) === wait) deadlines.delete(batchId)
      if (isFirst || !journal.hasArrived(batchId)) this.#distrustedSigners.add(from)
      if (deadlines.size === 0) this.rechecks.recheckAll()
    }
    waits.set(name, wait.endsAt, expire)
  }

  trustAgain(signer: number): void {
    this.#distrustedSigners.delete(signer)
  }

  discard(batchId: Id): void {
    this.#noticed.delete(batchId)
  }
}

/** Sends a stored NOTICE with this signer's own log heights. */
export function forwardNotice(ctx: SignerContext, to: number, notice: MessageOf<'notice'>): void {
  const { journal } = ctx
  const known = journal.get(notice.batchId)
  if (known) ctx.send(to, { ...notice, heights: heightsOn(journal.scopeOf(known.batch.keys), journal.logs) })
}
