/**
 * Keeps the log pages that arrive while a node reads another signer's log, and fetches their batches
 * if that scan does not supply them (protocol/catch-up.md, SYNC-27). The log that is being read may
 * be invented, and the quorum may need this node meanwhile.
 *
 * Only batches that a waiting page lists count as progress on that page. A Byzantine signer could
 * otherwise look busy with further pages, or with batches that would have arrived anyway.
 */

import type { Id } from '../../../base/bytes.js'
import type { MessageOf } from '../../model/message.js'
import { LIMITS } from '../../model/protocol-limits.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { NodeContext } from '../node-context.js'

/** The maximum number of waiting pages. The first page of each signer is always kept. */
const MAX_PAGES = 32
/** How long a request has to itself, as a multiple of `catchUpWaitMs`. It covers a round trip. */
const RESPONSE_WAITS = 2
/** A request counts as lost after this multiple of `hopTimeoutMs`. */
const LOST_AFTER_HOPS = 4
/** Slow requests are repeated so rarely that they occupy a link for about one part in this many. */
const SLOW_REQUEST_INTERVAL = 16

export interface WaitingPage {
  readonly from: number
  readonly page: MessageOf<'page'>
  /** The listed batches that this node has not committed, in log order. */
  readonly missing: Set<Id>
  /** The page is overdue from this time on. Each of its batches that arrives postpones it. */
  dueAt: number
  /** When the latest of its batches arrived. */
  suppliedAt: number
}

interface Request {
  readonly missing: Set<Id>
  readonly at: number
  /** By when the batches that have arrived so far would have arrived at a useful rate. */
  dueAt: number
  /** How long the request took if it was slow or is lost, and otherwise 0. */
  slowMs: number
}

export class WaitingPages {
  #pages: WaitingPage[] = []
  /** The latest request to each signer. It outlasts the connection, so reconnecting gains no turn. */
  readonly #requests = new Map<number, Request>()

  constructor(private readonly ctx: NodeContext) {}

  /** Returns whether the page lists a batch that this node lacks. */
  add(from: number, page: MessageOf<'page'>): boolean {
    const { journal, now, manifest } = this.ctx
    if (this.#pages.length >= MAX_PAGES && this.has(from)) return false
    const missing = new Set(page.ids.filter((batchId) => !journal.isDecided(batchId)))
    // Most of the missing batches are probably in flight.
    const dueAt = now + manifest.timing.catchUpWaitMs
    this.#pages.push({ from, page, missing, dueAt, suppliedAt: Number.NEGATIVE_INFINITY })
    return missing.size > 0
  }

  has(signer: number): boolean {
    return this.#pages.some(({ from }) => from === signer)
  }

  get isEmpty(): boolean {
    return this.#pages.length === 0
  }

  takeAll(): WaitingPage[] {
    return this.#pages.splice(0)
  }

  /** Removes and returns a page that needs no turn, because this node has all of its batches. */
  takeComplete(source: number): WaitingPage | undefined {
    const complete = this.#firstPages(source).find(({ missing }) => missing.size === 0)
    if (complete) this.#pages.splice(this.#pages.indexOf(complete), 1)
    return complete
  }

  dropPagesOf(signer: number): void {
    this.#pages = this.#pages.filter(({ from }) => from !== signer)
    // A request that is lost with its connection says nothing about the speed of this node's link.
    const request = this.#requests.get(signer)
    if (request) request.slowMs = 0
  }

  /** Returns the first page of each signer but the `source`, whose log is being read. */
  #firstPages(source: number): WaitingPage[] {
    const first = new Map<number, WaitingPage>()
    for (const page of this.#pages) if (page.from !== source && !first.has(page.from)) first.set(page.from, page)
    return [...first.values()]
  }

  overdue(source: number): WaitingPage[] {
    const patienceMs = this.#patienceMs(source)
    return this.#firstPages(source).filter(
      ({ missing, dueAt, suppliedAt }) => missing.size > 0 && this.ctx.now >= Math.max(dueAt, suppliedAt + patienceMs),
    )
  }

  /**
   * Returns how long the source may pause between two batches because this node's own link is slow.
   * Further requests would fetch every batch twice over that link, and make it slower still. If the
   * source is Byzantine, one of f other signers is honest, so it cannot feign a slow link.
   */
  #patienceMs(source: number): number {
    const { now, byzantineBound } = this.ctx
    const needed = Math.max(1, byzantineBound)
    const durations = [...this.#requests].flatMap(([signer, { at, slowMs }]) => {
      const isCurrent = now >= at + slowMs && now < at + SLOW_REQUEST_INTERVAL * needed * slowMs
      return signer !== source && isCurrent ? slowMs : []
    })
    return durations.sort((a, b) => b - a)[needed - 1] ?? 0
  }

  /**
   * Requests up to `count` batches of one overdue page. The signers take turns, because such a page
   * may be invented too.
   */
  fetchOverdue(source: number, count: number): void {
    const { now, manifest, byzantineBound, timeoutFactor } = this.ctx
    const { hopTimeoutMs, catchUpWaitMs } = manifest.timing
    const isOpen = (request: Request | undefined): boolean =>
      request !== undefined && request.missing.size > 0 && now < request.at + LOST_AFTER_HOPS * hopTimeoutMs
    const open = [...this.#requests].filter(([signer, request]) => signer !== source && isOpen(request))
    // If the source is Byzantine, one of f other signers is honest. If the source is honest and this
    // node's link is slow, each further request only slows that link, so the pauses grow.
    const responseMs = RESPONSE_WAITS * catchUpWaitMs * timeoutFactor
    const pauseMs = responseMs * 2 ** (open.length - 1)
    if (open.length >= Math.max(1, byzantineBound) || open.some(([, { at }]) => now < at + pauseMs)) return
    const askedAt = ({ from }: WaitingPage): number => this.#requests.get(from)?.at ?? -1
    const [next] = this.overdue(source)
      .filter((page) => !isOpen(this.#requests.get(page.from)) && !lacksPrunedBatch(page))
      .sort((a, b) => askedAt(a) - askedAt(b))
    if (!next) return
    const ids = [...next.missing].slice(0, count)
    const slowMs = LOST_AFTER_HOPS * hopTimeoutMs
    this.#requests.set(next.from, { missing: new Set(ids), at: now, dueAt: now + responseMs, slowMs })
    this.ctx.send(next.from, { type: 'fetch', ids })
  }

  hasRequested(batchId: Id): boolean {
    return [...this.#requests.values()].some(({ missing }) => missing.has(batchId))
  }

  /** Returns whether the batch was the last one of a request. */
  onBatchCommitted(batchId: Id): boolean {
    const { now, manifest } = this.ctx
    const requests = [...this.#requests.values()].filter(({ missing }) => missing.delete(batchId))
    for (const request of requests) {
      request.dueAt += this.#earnedMs(batchId)
      if (request.missing.size > 0) continue
      request.slowMs = now > request.dueAt ? Math.min(request.slowMs, now - request.at) : 0
    }
    // Requested batches count too. Otherwise a page that was overdue once would stay so, however fast
    // the source is, because each request asks for the very batches that the source sends next.
    for (const page of this.#pages) {
      if (!page.missing.delete(batchId)) continue
      page.dueAt = Math.min(Math.max(page.dueAt, now) + this.#earnedMs(batchId), now + manifest.timing.hopTimeoutMs)
      page.suppliedAt = now
    }
    return requests.some(({ missing }) => missing.size === 0)
  }

  /**
   * Returns how long a batch takes at a useful rate: a full window of small batches, or the bytes of
   * one full batch, in each `hopTimeoutMs`. A few batches at long intervals are not enough.
   */
  #earnedMs(batchId: Id): number {
    const { journal, manifest } = this.ctx
    const bytes = journal.get(batchId)?.batch.bytes.length ?? 0
    return manifest.timing.hopTimeoutMs * (1 / THRESHOLDS.batchesInFlight + bytes / LIMITS.batchBytes)
  }
}

/** The sender cannot supply such a batch, and the later ones may depend on it. */
function lacksPrunedBatch({ page, missing }: WaitingPage): boolean {
  return page.ids.slice(0, Math.max(0, page.pruned - page.from)).some((batchId) => missing.has(batchId))
}
