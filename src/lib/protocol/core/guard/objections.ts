/**
 * Responds to NOTICE and INQUIRE with what speaks against a ballot or a certificate
 * (protocol/guard.md, GUARD-4, GUARD-5, GUARD-21 and GUARD-30). The asker waits only 2Δ, so a
 * response must bring everything that it needs to act.
 */

import { hasBit } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { getOrAdd } from '../../../base/collections.js'
import { type Certificate, rankOf } from '../../model/certificate.js'
import { isReconfiguration } from '../../model/dependency-keys.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { valueDigest } from '../../model/signed-statement-digests.js'
import { omitsBatch } from '../../model/vote-tally.js'
import { ConnectionMap } from '../connections.js'
import type { Certificates } from '../finality/handle-incoming-certificates.js'
import type { KnownBatch } from '../journal/batch-state.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { LinkWaits } from './link-waits.js'
import { forwardNotice, type NoticeState, type Notices } from './notices.js'

/**
 * Limits the size of the response to a NOTICE: with n signers, the response holds at most n times
 * this many certificates. The value equals the number of undecided batches that one signer may have
 * proposed.
 */
const MAX_CERTIFICATES_PER_SIGNER = LIMITS.undecidedPerInitiator
/** The maximum number of conflicting batches scanned when responding to one notice. */
const MAX_SCANNED_CONFLICTS = 64 * 1024

type ListedBatch = Pick<KnownBatch['batch'], 'id' | 'keys'>

export class Objections {
  /** The batches that this signer has committed while it was waiting for a link. */
  readonly #committedUnlinked = new Set<Id>()
  /** For each signer, the batches that have gone with a warning on the current link. */
  readonly #sentWithWarning: ConnectionMap<Set<Id>>
  /** For each signer, the batches for which it was sent the voiding batches on the current link. */
  readonly #warned: ConnectionMap<WeakSet<KnownBatch>>

  constructor(
    private readonly ctx: SignerContext,
    private readonly certificates: Certificates,
    private readonly notices: Notices,
    private readonly waits: LinkWaits,
  ) {
    this.#sentWithWarning = new ConnectionMap(ctx.connections, 'latest')
    this.#warned = new ConnectionMap(ctx.connections, 'latest')
  }

  beforeCommit(batchId: Id): void {
    if (this.waits.awaitsAnyLink) this.#committedUnlinked.add(batchId)
  }

  /** Responds to a verified NOTICE, once for each ballot and connection. */
  onNotice(from: number, known: KnownBatch, notice: MessageOf<'notice'>, noticed: NoticeState): void {
    const answered = getOrAdd(noticed.respondedTo, from, () => new Set())
    if (from === this.ctx.self || answered.has(notice.ballot)) return
    answered.add(notice.ballot)
    if (!this.ctx.rules.noticeAnswered) return
    this.certificates.sendCertificate(from, known)
    const { finals, isComplete } = this.#conflictingFinals(known, notice.heights)
    for (const certificate of finals) {
      this.#sendBatchIfNeeded(from, certificate)
      this.ctx.send(from, this.certificates.messageWith(certificate))
    }
    // The limit may have cut off the warning that matters. If the sender has only forwarded this
    // NOTICE, its own follows with higher heights, and must not be ignored as a repetition.
    if (!isComplete) answered.delete(notice.ballot)
  }

  /**
   * Sends the batch of a warning, if the recipient may need it at once (GUARD-5). A signer without
   * the batch cannot act on its fast certificate. That is usually harmless, because every quorum
   * has an honest voter of that certificate, who holds the batch and refuses the conflicting value.
   * But if this signer committed it while links were opening, that voter may never hear the
   * warning.
   */
  #sendBatchIfNeeded(signer: number, certificate: Certificate): void {
    const { batchId } = certificate
    if (certificate.type !== 'fast' || !this.#committedUnlinked.has(batchId)) return
    if (certificate.votes.entries.some(({ signers }) => hasBit(signers, signer))) return
    const sent = getOrAdd(this.#sentWithWarning, signer, () => new Set())
    if (!sent.has(batchId)) this.certificates.onFetch(signer, { type: 'fetch', ids: [batchId] })
    sent.add(batchId)
  }

  onInquire(from: number, { items }: MessageOf<'inquire'>): void {
    const { journal } = this.ctx
    const finals: { batchId: Id; valueDigest: Id }[] = []
    // Handle each batch only once, even if the message lists it repeatedly.
    const ranks = new Map(items.map((item) => [item.batchId, item.rank]))
    const listed: ListedBatch[] = []
    const undecided: KnownBatch[] = []
    // Old batches are read from disk, one at a time, because together they could fill the memory.
    for (const [batchId, rank] of ranks) {
      const known = journal.get(batchId)
      if (!known) continue
      listed.push({ id: batchId, keys: known.batch.keys })
      if (journal.undecided.has(batchId)) undecided.push(known)
      const held = known.committed ?? known.provisional
      if (held && rankOf(held.certificate) + 1 > rank)
        this.ctx.send(from, this.certificates.messageWith(held.certificate))
      finals.push(...finalsOf(this.ctx, known))
    }
    for (const notice of this.#noticesAgainst(listed, ranks)) forwardNotice(this.ctx, from, notice)
    if (finals.length > 0) this.ctx.send(from, { type: 'finals', items: finals })
    if (!this.ctx.rules.inquiryWarned) return
    // Once is enough, because a connected signer gets a NOTICE for every later decision.
    const warned = getOrAdd(this.#warned, from, () => new WeakSet())
    const unwarned = undecided.filter((known) => !warned.has(known))
    for (const known of unwarned) warned.add(known)
    // Send the batches too, because the inquirer has no time to fetch them. Each gets a response of
    // its own, so that large batches cannot crowd out the one that matters.
    for (const batchId of new Set(unwarned.flatMap((known) => this.#batchesVoiding(known))))
      this.certificates.onFetch(from, { type: 'fetch', ids: [batchId] })
  }

  /**
   * Returns the final certificates of the batches that conflict with the given batch and were
   * decided without listing it as a predecessor. Batches that the recipient has already executed
   * are skipped. `heights` identifies them by giving the recipient's log length for each dependency
   * key. `isComplete` is false if a limit has cut the result short.
   */
  #conflictingFinals(
    { batch }: KnownBatch,
    heights: ReadonlyMap<string, number>,
  ): { finals: Certificate[]; isComplete: boolean } {
    const { journal } = this.ctx
    const named = new Set(journal.pendingOn(batch.keys))
    for (const executed of journal.executedAbove(batch.keys, heights)) {
      if (named.size > MAX_SCANNED_CONFLICTS) break
      named.add(executed)
    }
    named.delete(batch.id)
    const finals: Certificate[] = []
    for (const id of named) {
      // Load batches one at a time and stop at the limit, because old batches are read from disk.
      if (finals.length === MAX_CERTIFICATES_PER_SIGNER * this.ctx.manifest.n) return { finals, isComplete: false }
      const committed = journal.get(id)?.committed
      if (committed && omitsBatch(committed.value, batch.id, journal.logs)) finals.push(committed.certificate)
    }
    return { finals, isComplete: named.size < MAX_SCANNED_CONFLICTS }
  }

  /**
   * Returns the batches that would make a fast certificate for an undecided batch void, if that
   * certificate agrees with this signer's vote: those that the vote leaves out and that were
   * decided by accepts without the undecided batch. Once they are executed, no NOTICE mentions them
   * any more.
   */
  #batchesVoiding(known: KnownBatch): Id[] {
    const { vote } = known
    if (!vote) return []
    return this.#conflictingFinals(known, vote.view.heights)
      .finals.filter(({ type, batchId }) => type === 'slow' && !vote.view.pending.includes(batchId))
      .map(({ batchId }) => batchId)
  }

  /**
   * Returns the NOTICE messages that announce ballots which could override the certificates listed
   * in an INQUIRE message. These are higher ballots of the listed batches, and ballots of
   * conflicting batches. All batches are looked up in one pass, because an INQUIRE may list a
   * thousand batches with a thousand keys each.
   */
  #noticesAgainst(listed: readonly ListedBatch[], ranks: ReadonlyMap<Id, number>): MessageOf<'notice'>[] {
    const { journal } = this.ctx
    /** For each key, how many of the batches listed in the INQUIRE use that key. */
    const counts = new Map<string, number>()
    for (const { keys } of listed) for (const key of keys) counts.set(key, (counts.get(key) ?? 0) + 1)
    const reconfigurations = listed.filter(({ keys }) => isReconfiguration(keys))
    const pending =
      listed.length > 0 ? journal.pendingOn(reconfigurations[0]?.keys ?? [...counts.keys()]) : new Set<Id>()
    return [...new Set([...listed.map(({ id }) => id), ...pending])].flatMap((batchId) => {
      const notice = this.notices.highestOf(batchId)
      const rank = ranks.get(batchId)
      if (!notice || rank === undefined || notice.ballot + 1 > rank) return notice ?? []
      const keys = journal.get(batchId)?.batch.keys ?? []
      const conflicts =
        reconfigurations.length > 0 || isReconfiguration(keys) || keys.some((key) => (counts.get(key) ?? 0) > 1)
      return listed.length > 1 && pending.has(batchId) && conflicts ? notice : []
    })
  }
}

/**
 * Returns the entry for a FINALS message that reports this batch as final, or no entry if the
 * batch must not be reported yet. A reconfiguration of the current epoch is not reported until
 * this signer has executed the reconfiguration that ends the epoch. Other signers would take an
 * earlier report as a sign that this signer no longer needs their help in this epoch.
 */
export function finalsOf(
  { journal, manifest, isVerifyingLog }: SignerContext,
  { batch, committed }: KnownBatch,
): MessageOf<'finals'>['items'] {
  const isEarly =
    isReconfiguration(batch.keys) && batch.epoch === manifest.epoch && journal.closingReconfiguration === undefined
  return committed && !isVerifyingLog && !isEarly
    ? [{ batchId: batch.id, valueDigest: valueDigest(manifest.clusterId, committed.value) }]
    : []
}
