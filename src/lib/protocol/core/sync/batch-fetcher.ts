/**
 * Fetches batches of which this node knows only the id (protocol/catch-up.md, *Fetching batches*).
 * It first asks the signers that have named a batch, and then all signers in turn. It also runs
 * the callbacks that wait for a batch to arrive.
 *
 * A signer's word for a batch is a *mention*, and may be invented. A verified certificate or value
 * that names the batch proves a *need*. Mentions neither displace nor slow down a need.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd, inChunks } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { NodeContext } from '../node-context.js'

interface PendingFetch {
  /** The signers that have named the batch. */
  readonly holders: Set<number>
  /** Those of them that wait for their turn to be asked, in order. */
  readonly candidates: Set<number>
  tries: number
  triedAt: number
  /** One bit for each signer that has had its turn in the current round. */
  asked: bigint
  /** The callbacks that wait for the batch, by the first signer that they expect it from. */
  retries?: Map<number | undefined, Set<() => void>>
}

/** The longest wait for a response while the batch is likely to exist, in `hopTimeoutMs`. */
const SHORT_WAIT_HOPS = 2
/** The longest wait for a needed batch, and for any batch until every signer has been asked. */
const LONG_WAIT_HOPS = 16
/** The longest wait for a batch that nobody has supplied or named again. It is probably invented. */
const MAX_BACKOFF_HOPS = 4096
/** The maximum number of callbacks that may wait for one batch on behalf of one signer. */
export const RETRIES_PER_BATCH = 64

export class BatchFetcher {
  readonly #pendingFetches = new Map<Id, PendingFetch>()
  /** These are never dropped. The caller limits those that no honest signer may have admitted. */
  readonly #needed = new Set<Id>()
  /** The other fetches, by each of their holders. The oldest comes first. */
  readonly #mentions = new Map<number, Set<Id>>()

  /**
   * `isUnneeded` returns true for a batch that has already arrived or will never be admitted.
   * `onArrived` is called for every arrival, also if the fetch has been dropped.
   * `isFutile` returns true if this node would only turn that signer's copy away again (SYNC-26).
   */
  constructor(
    private readonly ctx: NodeContext,
    private readonly isUnneeded: (batchId: Id) => boolean,
    private readonly onArrived?: (batchId: Id) => void,
    private readonly isFutile?: (batchId: Id, signer: number) => boolean,
  ) {}

  /** Fetches batches that the `holders` have mentioned. */
  request(ids: readonly Id[], holders: readonly number[]): void {
    if (holders.length > 0) this.#add(ids, holders, 'mention')
  }

  /** Fetches batches that a verified certificate or value names, first from the `holders`. */
  requestNeeded(ids: readonly Id[], holders: readonly number[]): void {
    this.#add(ids, holders, 'need')
  }

  /** Fetches these batches, asking the `holders` first, and runs `retry` as each one arrives. */
  afterArrival(ids: readonly Id[], holders: readonly number[], retry: () => void): void {
    this.request(ids, holders)
    for (const batchId of ids) {
      const fetch = this.#pendingFetches.get(batchId)
      if (!fetch) continue
      fetch.retries ??= new Map()
      dropOldest(getOrAdd(fetch.retries, holders[0], () => new Set()).add(retry), RETRIES_PER_BATCH)
    }
  }

  /** Asks a holder at once for the batches that are being fetched, unless it has had its turn. */
  hurry(ids: readonly Id[], holder: number): void {
    const bit = 1n << BigInt(holder)
    const wanted = ids.filter((batchId) => {
      const fetch = this.#pendingFetches.get(batchId)
      if (!fetch || (fetch.asked & bit) !== 0n || !this.ctx.connected.has(holder)) return false
      fetch.asked |= bit
      fetch.candidates.delete(holder)
      return true
    })
    this.#fetch(holder, wanted)
  }

  #add(ids: readonly Id[], holders: readonly number[], reason: 'mention' | 'need'): void {
    const requests = new Map<number, Id[]>()
    for (const batchId of ids) {
      if (this.isUnneeded(batchId)) continue
      const fetch = getOrAdd(this.#pendingFetches, batchId, newFetch)
      if (reason === 'need') this.#markNeeded(batchId, fetch)
      for (const signer of holders) this.#addHolder(batchId, fetch, signer)
      if (fetch.tries === 0)
        for (const signer of this.#nextSigners(fetch)) getOrAdd(requests, signer, () => []).push(batchId)
      // A Byzantine signer may have named the batch long before it existed, so that the next
      // attempt is an hour away.
      this.#scheduleRetry(batchId, fetch)
      this.#makeRoom()
    }
    for (const [signer, wanted] of requests) this.#fetch(signer, wanted)
  }

  #markNeeded(batchId: Id, fetch: PendingFetch): void {
    this.#needed.add(batchId)
    for (const signer of fetch.holders) this.#mentions.get(signer)?.delete(batchId)
    fetch.tries = Math.min(fetch.tries, SHORT_WAIT_HOPS)
  }

  #addHolder(batchId: Id, fetch: PendingFetch, signer: number): void {
    // Several messages of one signer often name a batch while its response is still in transit.
    if (fetch.holders.has(signer) && fetch.tries <= SHORT_WAIT_HOPS) return
    fetch.holders.add(signer)
    fetch.candidates.add(signer)
    fetch.tries = Math.min(fetch.tries, SHORT_WAIT_HOPS)
    if (!this.#needed.has(batchId)) getOrAdd(this.#mentions, signer, () => new Set()).add(batchId)
  }

  /** The signer with the most mentions loses its oldest, so invented ids displace one another. */
  #makeRoom(): void {
    while (this.#pendingFetches.size - this.#needed.size > THRESHOLDS.mentionedBatches) {
      const [signer, ids] = [...this.#mentions].reduce((most, next) => (next[1].size > most[1].size ? next : most))
      const batchId = present(ids.values().next().value, 'the oldest mention')
      const { holders } = present(this.#pendingFetches.get(batchId), 'the fetch of a mention')
      ids.delete(batchId)
      holders.delete(signer)
      if (holders.size === 0) this.#remove(batchId)
    }
  }

  #remove(batchId: Id): void {
    for (const signer of this.#pendingFetches.get(batchId)?.holders ?? []) this.#mentions.get(signer)?.delete(batchId)
    this.#needed.delete(batchId)
    this.#pendingFetches.delete(batchId)
    this.ctx.timers.clear(`want ${batchId}`)
  }

  get neededCount(): number {
    return this.#needed.size
  }

  isFetching(batchId: Id): boolean {
    return this.#pendingFetches.has(batchId)
  }

  /** Requests all missing batches from a newly connected signer, which may be their only holder. */
  onConnected(signer: number): void {
    this.#fetch(signer, [...new Set([...this.#needed, ...this.#pendingFetches.keys()])])
  }

  #fetch(signer: number, all: readonly Id[]): void {
    const useful = all.filter((batchId) => !this.isFutile?.(batchId, signer))
    for (const ids of inChunks(useful, LIMITS.idsPerFetch)) this.ctx.send(signer, { type: 'fetch', ids })
  }

  /**
   * Begins an attempt, and returns whom to ask. Every attempt asks a signer that has not had its
   * turn in this round. Otherwise a Byzantine signer could take all turns by repeating its mention.
   */
  #nextSigners(fetch: PendingFetch): number[] {
    const { connected, now } = this.ctx
    fetch.tries++
    fetch.triedAt = now
    for (const signer of fetch.candidates) if (!connected.has(signer)) fetch.candidates.delete(signer)
    const [candidate] = fetch.candidates
    if (candidate !== undefined) fetch.candidates.delete(candidate)
    // Byzantine signers change this list with their links, so a position alone could skip a signer.
    const others = [...connected]
    const isDue = (signer: number) => (fetch.asked & (1n << BigInt(signer))) === 0n
    if (!others.some(isDue)) fetch.asked = 0n
    const next =
      candidate !== undefined && isDue(candidate)
        ? candidate
        : (others.slice(fetch.tries % Math.max(1, others.length)).find(isDue) ?? others.find(isDue))
    if (next === undefined) return []
    fetch.asked |= 1n << BigInt(next)
    return candidate === undefined || candidate === next ? [next] : [candidate, next]
  }

  #waitHops(batchId: Id, { tries, candidates }: PendingFetch): number {
    const isNeeded = this.#needed.has(batchId)
    const late = tries - LONG_WAIT_HOPS - this.ctx.manifest.n
    if (candidates.size > 0 || (isNeeded && late <= 0)) return Math.min(tries, SHORT_WAIT_HOPS)
    if (isNeeded || late <= 0) return Math.min(tries, LONG_WAIT_HOPS)
    return Math.min(LONG_WAIT_HOPS * 2 ** late, MAX_BACKOFF_HOPS)
  }

  /** The wait counts from the last attempt, so calling this again never postpones the next one. */
  #scheduleRetry(batchId: Id, fetch: PendingFetch): void {
    const { manifest, now, timeoutFactor } = this.ctx
    const waitMs = manifest.timing.hopTimeoutMs * this.#waitHops(batchId, fetch)
    const retry = () => {
      for (const signer of this.#nextSigners(fetch)) this.#fetch(signer, [batchId])
      this.#scheduleRetry(batchId, fetch)
    }
    if (fetch.triedAt + waitMs * timeoutFactor <= now) this.ctx.timers.setIfEarlier(`want ${batchId}`, now, retry)
    else this.ctx.setAdaptiveTimer(`want ${batchId}`, waitMs, retry, 1, fetch.triedAt)
  }

  /** Cancels all pending fetches. */
  stop(): void {
    for (const batchId of this.#pendingFetches.keys()) this.#remove(batchId)
  }

  /** Stops fetching a batch that has arrived and runs the callbacks that waited for it. */
  onBatchArrived(batchId: Id): void {
    const fetch = this.#pendingFetches.get(batchId)
    if (fetch) this.#remove(batchId)
    this.onArrived?.(batchId)
    for (const retries of fetch?.retries?.values() ?? []) for (const retry of retries) retry()
  }
}

function newFetch(): PendingFetch {
  return { holders: new Set(), candidates: new Set(), tries: 0, triedAt: 0, asked: 0n }
}
