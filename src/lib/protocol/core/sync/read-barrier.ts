/**
 * Read barrier for linearizable reads, used by signers and by non-voting peers. A read may proceed
 * once this node has executed every batch that was committed before the read arrived.
 *
 * The node asks the signers which batches they hold that it has not executed. A quorum holds each
 * committed batch, so such a batch appears in a known minimum number of responses. A batch that
 * appears in fewer responses cannot have been committed and is ignored. Byzantine signers therefore
 * cannot stall reads by inventing batch ids.
 */
import type { Id } from '../../../base/bytes.js'
import { EPOCH_KEY, keysConflict } from '../../model/dependency-keys.js'
import { ExecutedWatermark } from '../../model/executed-batches-watermark.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import type { Event } from '../events-and-effects.js'
import { unexecutedNumbers } from '../journal/compute-executed-watermark.js'
import type { Journal } from '../journal/journal.js'
import type { NodeContext } from '../node-context.js'
import { ExecutedPrefixes, type LogPrefix, logAfter } from './executed-prefixes.js'
import { PrefixRefresher } from './prefix-refresher.js'

/** A read that waits until this node has caught up. It is abandoned at the time `until`. */
interface PendingRead extends Pick<Extract<Event, { type: 'level' }>, 'requestId' | 'keys'> {
  until: number
}

interface Response {
  readonly ids: ReadonlySet<Id>
  /** The listed batches for which the signer is in no quorum of accepts (READ-22). */
  readonly unlocked: ReadonlySet<Id>
}

/**
 * One round of the read barrier: a request to all signers for the batches that this node lacks, the
 * reads that wait for the result, and the responses so far.
 */
interface BarrierRound {
  readonly number: number
  readonly readers: Set<PendingRead>
  /**
   * The batch ids that each signer listed in its response, by signer index. This node's own
   * response is stored under the index −1.
   */
  readonly responses: Map<number, Response>
  /**
   * The listed batches that may be committed and are not executed here. Absent until enough signers
   * have responded.
   */
  needed?: Set<Id>
}

/** The reads that share rounds. */
interface ReadQueue {
  /** The reads that arrived after the last request was sent. They wait for the next round. */
  reads: PendingRead[]
  /** The round that does not have enough responses yet. At most one such round is in flight. */
  activeRound?: BarrierRound | undefined
}

/** The operations that signers and peers implement differently for the read barrier. */
export interface ReadBarrierOptions {
  /** Whether the effects of a batch are visible to reads at this node. */
  isExecuted(batchId: Id): boolean
  heightOf(key: string): number
  /** Whether this node is a voting signer with intact records, so that its own response counts. */
  isVotingSigner(): boolean
  /** Called when the given signer has executed batches that this node is missing. */
  onBehind(signer: number): void
  /** Fetches batches that are missing here, asking the `candidates` first. */
  fetchBatches(ids: readonly Id[], candidates: readonly number[]): void
}

/**
 * The maximum number of dependency keys in one read barrier request. It is one less than the
 * protocol limit, because every request also includes the key that reconfigurations use.
 */
const MAX_KEYS_PER_REQUEST = LIMITS.keysPerBatch - 1
/**
 * The number of times per `hopTimeoutMs` that a request is resent to signers that have not
 * responded.
 */
const RETRIES_PER_HOP_TIMEOUT = 4
const EMPTY_PREFIX: LogPrefix = { run: 0, length: 0 }

/**
 * Builds the response to a read barrier request (NEWS-REQUEST): the batches that this node holds
 * and the requester has not executed.
 */
export function buildReadBarrierResponse(
  ctx: NodeContext,
  { number, heights, reached, prefix }: MessageOf<'news-request'>,
): MessageOf<'news'> {
  const { journal } = ctx
  const log = prefix && reached?.epoch === journal.manifest.epoch ? logAfter(ctx, prefix) : undefined
  const incomplete: MessageOf<'news'> = { type: 'news', number, ids: [], isAll: false, ...(log && { log }) }
  if (log && log.from + log.ids.length < journal.logs.count) return incomplete
  // Garbage-collected batches cannot be listed, so the requester would seem to be up to date.
  if (journal.logs.acrossRestarts.hasDiscardedEpochAfter(heights.get(EPOCH_KEY) ?? 0)) return incomplete
  const ids = new Set<Id>()
  for (const batchId of executedBeyond(journal, heights, log ? null : reached)) {
    if (ids.size === LIMITS.idsPerPage) return incomplete
    ids.add(batchId)
  }
  // Catching up does not make the unexecuted batches fewer, so they have more room (READ-3).
  for (const batchId of journal.pendingOn(reached ? [EPOCH_KEY] : [...heights.keys()])) ids.add(batchId)
  if (ids.size > LIMITS.idsPerNews) return incomplete
  const isUnlocked = (batchId: Id) => journal.undecided.has(batchId) && !journal.get(batchId)?.acceptedLock
  const unlocked = journal.manifest.hasLockRound ? [...ids].filter(isUnlocked) : []
  return { ...incomplete, ids: [...ids], isAll: true, ...(unlocked.length > 0 && { unlocked }) }
}

function* executedBeyond(
  journal: Journal,
  heights: ReadonlyMap<string, number>,
  reached: ExecutedWatermark | null,
): Iterable<Id> {
  yield* journal.logs.acrossRestarts.above([...heights.keys()], heights)
  if (reached) yield* executedOutside(journal, reached)
}

/**
 * Batches that were restored without sequence numbers can only be counted. All of them are listed
 * if the watermark is too small to include them (READ-2).
 */
function* executedOutside(journal: Journal, reached: ExecutedWatermark): Iterable<Id> {
  const { logs, epochStartPosition, unnumberedCount } = journal
  let unlisted = logs.count - epochStartPosition
  for (const batchId of journal.executedOutside(reached)) {
    unlisted--
    yield batchId
  }
  for (const position of journal.ambiguousPositionsOutside(reached)) yield* logs.from(position, position + 1)
  if (epochStartPosition >= unnumberedCount || reached.epoch !== journal.manifest.epoch) return
  const ahead = unexecutedNumbers(journal).filter((batch) => reached.has(batch)).length
  if (reached.size - ahead < unlisted)
    yield* logs.from(epochStartPosition, Math.min(unnumberedCount, epochStartPosition + LIMITS.idsPerPage + 1))
}

function countIds(ids: readonly Id[]): Map<Id, number> {
  const counts = new Map<Id, number>()
  for (const batchId of ids) counts.set(batchId, (counts.get(batchId) ?? 0) + 1)
  return counts
}

export class ReadBarrier {
  /** A read without keys can need many round trips after a restart, and must not delay the others. */
  readonly #queues: Record<'keyed' | 'keyless', ReadQueue> = { keyed: { reads: [] }, keyless: { reads: [] } }
  readonly #refresher: PrefixRefresher
  readonly #rounds = new Map<number, BarrierRound>()
  #startedRounds = 0
  readonly #prefixes = new ExecutedPrefixes((batchId) => this.options.isExecuted(batchId))

  constructor(
    private readonly ctx: NodeContext,
    private readonly options: ReadBarrierOptions,
  ) {
    this.#refresher = new PrefixRefresher(ctx, (signer) =>
      this.#sendRequest(signer, this.#buildRequest({ number: this.#nextNumber(), readers: [{ keys: null }] })),
    )
  }

  /** Queues a read until this node has executed every batch committed before now. */
  wait({ requestId, keys, limitMs }: Extract<Event, { type: 'level' }>): void {
    if (!this.ctx.rules.levelAsked) return this.ctx.effect({ type: 'level', requestId })
    const queue = keys ? this.#queues.keyed : this.#queues.keyless
    queue.reads.push({ requestId, keys, until: this.ctx.now + limitMs })
    if (!queue.activeRound) this.#startRound(queue)
  }

  onConnected(signer: number): void {
    this.#refresher.onConnected(signer)
  }

  /** A signer may respond on a new link to a request of an earlier run (READ-24). */
  #nextNumber(): number {
    return this.ctx.runId + ++this.#startedRounds
  }

  #startRound(queue: ReadQueue): void {
    const keys = new Set<string>()
    const tooMany = queue.reads.findIndex((reader) => {
      for (const key of reader.keys ?? []) keys.add(key)
      return keys.size > MAX_KEYS_PER_REQUEST
    })
    const readers = new Set(queue.reads.splice(0, tooMany < 0 ? queue.reads.length : Math.max(1, tooMany)))
    if (readers.size === 0) return
    const round: BarrierRound = { number: this.#nextNumber(), readers, responses: new Map() }
    this.#rounds.set(round.number, round)
    queue.activeRound = round
    this.#sendRequests(round)
    if (!this.ctx.timers.has('level')) this.#scheduleRetry()
    if (!this.options.isVotingSigner()) return
    const request = this.#buildRequest(round)
    const prefix = request.prefix && { run: this.ctx.runId, length: this.ctx.journal.logs.count }
    this.onResponse(-1, buildReadBarrierResponse(this.ctx, { ...request, prefix }))
  }

  #buildRequest({
    number,
    readers,
  }: {
    number: number
    readers: Iterable<Pick<PendingRead, 'keys'>>
  }): MessageOf<'news-request'> {
    const { heightOf } = this.options
    const heights = new Map([[EPOCH_KEY, heightOf(EPOCH_KEY)]])
    for (const { keys } of readers) for (const key of keys ?? []) heights.set(key, heightOf(key))
    const request = { type: 'news-request', number, heights } as const
    if ([...readers].every(({ keys }) => keys)) return { ...request, reached: null }
    return { ...request, reached: new ExecutedWatermark(this.ctx.manifest.epoch), prefix: EMPTY_PREFIX }
  }

  onResponse(from: number, { number, ids, isAll, unlocked, log }: MessageOf<'news'>): void {
    // A response that is too late for its round still shortens the signer's next one.
    const isOfThisRun = log && number > this.ctx.runId && number <= this.ctx.runId + this.#startedRounds
    const hasAdvanced = isOfThisRun && this.#prefixes.add(from, log)
    if (hasAdvanced && !isAll) return this.#requestNextPart(from)
    const round = this.#rounds.get(number)
    if (!round) return
    if (!isAll) return this.options.onBehind(from)
    // A response without a log can miss a batch with a reused sequence number. An honest signer sends one
    // if it has entered the next epoch.
    const isKeyless = [...round.readers].some(({ keys }) => !keys)
    if (isKeyless && !log && this.#prefixes.of(from)) return this.options.onBehind(from)
    const earlier = round.responses.get(from)
    const response = { ids: new Set([...ids, ...(log?.ids ?? [])]), unlocked: new Set(unlocked) }
    // If every response replaced the last one, a read of a busy key might never end (READ-23).
    const isWithdrawn = (batchId: Id) => !response.ids.has(batchId) && !this.options.isExecuted(batchId)
    if (earlier && ![...earlier.ids].some(isWithdrawn)) return
    round.responses.set(from, response)
    const { manifest, byzantineBound: witnessBound } = this.ctx
    // Compute the threshold: every committed batch that this node lacks is listed in at least this
    // many responses. Only Byzantine signers, and signers outside the quorum that committed the
    // batch, can fail to list it.
    const threshold = round.responses.size - (manifest.n - manifest.quorum) - witnessBound
    if (threshold < 1) return
    const responses = [...round.responses.values()]
    const listed = countIds(responses.flatMap(({ ids }) => [...ids]))
    const locked = countIds(responses.flatMap(({ ids, unlocked }) => [...ids].filter((one) => !unlocked.has(one))))
    // Without a lock, only a fast quorum can have decided a batch. One that fewer signers hold may
    // never be decided, because the others can turn it away (READ-22).
    const fastThreshold = threshold + manifest.fastQuorum - manifest.quorum
    round.needed = new Set(
      [...listed].flatMap(([batchId, count]) => {
        const mayBeCommitted = count >= fastThreshold || (locked.get(batchId) ?? 0) >= threshold
        return mayBeCommitted && !this.options.isExecuted(batchId) ? [batchId] : []
      }),
    )
    this.#releaseReads(round)
    const queue = Object.values(this.#queues).find(({ activeRound }) => activeRound === round)
    if (!queue) return
    queue.activeRound = undefined
    this.#startRound(queue)
  }

  #requestNextPart(signer: number): void {
    const round = this.#queues.keyless.activeRound
    if (round && !round.responses.has(signer)) this.#sendRequest(signer, this.#buildRequest(round))
    else this.#refresher.schedule(signer)
  }

  /**
   * Rechecks the reads that wait for a batch, because its keys are known now that it has arrived.
   */
  onBatchArrived(batchId: Id): void {
    for (const round of this.#rounds.values()) if (round.needed?.has(batchId)) this.#releaseReads(round)
  }

  onBatchesExecuted(batchIds: readonly Id[]): void {
    this.#refresher.onBatchesExecuted()
    for (const round of this.#rounds.values()) {
      const before = round.needed?.size
      for (const batchId of batchIds) round.needed?.delete(batchId)
      if (round.needed?.size !== before) this.#releaseReads(round)
    }
  }

  /** Releases the reads that no longer wait for any batch. */
  #releaseReads(round: BarrierRound): void {
    const { needed, readers } = round
    // Release no reads once a reconfiguration has ended the epoch. The read barrier must then be
    // repeated with the signers of the next epoch.
    if (!needed || this.ctx.journal.closingReconfiguration !== undefined) return
    for (const reader of readers) {
      if ([...needed].some((batchId) => this.#affectsRead(reader, batchId))) continue
      readers.delete(reader)
      this.ctx.effect({ type: 'level', requestId: reader.requestId })
    }
    if (readers.size === 0) this.#rounds.delete(round.number)
  }

  #affectsRead({ keys }: PendingRead, batchId: Id): boolean {
    const batch = this.ctx.journal.summaryOf(batchId)
    return !batch || !keys || keysConflict(batch.keys, keys)
  }

  /**
   * Resends requests periodically while reads are waiting, because responses can be late or lost
   * when a connection drops.
   */
  #scheduleRetry(): void {
    const { timers, now, manifest } = this.ctx
    timers.set('level', now + manifest.timing.hopTimeoutMs / RETRIES_PER_HOP_TIMEOUT, () => {
      for (const round of this.#rounds.values()) this.#retryRound(round)
      if (this.#rounds.size > 0) this.#scheduleRetry()
      for (const queue of Object.values(this.#queues)) {
        queue.reads = queue.reads.filter(({ until }) => until > this.ctx.now)
        if (queue.activeRound && !this.#rounds.has(queue.activeRound.number)) queue.activeRound = undefined
        if (!queue.activeRound) this.#startRound(queue)
      }
    })
  }

  #retryRound(round: BarrierRound): void {
    for (const reader of round.readers) if (reader.until <= this.ctx.now) round.readers.delete(reader)
    if (round.readers.size === 0) return void this.#rounds.delete(round.number)
    const { journal } = this.ctx
    const needed = [...(round.needed ?? [])]
    // A signer that was still in an earlier epoch may have listed a batch that is never executed.
    const doubtful = needed.filter((batchId) => !journal.hasArrived(batchId) || journal.isOfEarlierEpoch(batchId))
    this.#sendRequests(round, doubtful)
    for (const batchId of needed) {
      if (journal.hasArrived(batchId)) continue
      // Fetch a missing batch only now, when the request is retried. At the first attempt, the
      // batch is usually already in flight to this node.
      this.options.fetchBatches(
        [batchId],
        [...round.responses].flatMap(([signer, { ids }]) => (signer >= 0 && ids.has(batchId) ? [signer] : [])),
      )
    }
  }

  /** Sends the request to the connected signers that have not responded, or list one of `doubtful`. */
  #sendRequests(round: BarrierRound, doubtful: readonly Id[] = []): void {
    const request = this.#buildRequest(round)
    for (const signer of this.ctx.connected) {
      const ids = round.responses.get(signer)?.ids
      if (!ids || doubtful.some((batchId) => ids.has(batchId))) this.#sendRequest(signer, request)
    }
  }

  #sendRequest(signer: number, request: MessageOf<'news-request'>): void {
    if (!request.prefix) return this.ctx.sendImmediately(signer, request)
    this.#refresher.onRequested(signer)
    this.ctx.sendImmediately(signer, { ...request, prefix: this.#prefixes.of(signer) ?? request.prefix })
  }
}
