/**
 * The check after a restart (protocol/guard.md). While a signer was down others may have decided
 * otherwise about batches that only this signer held as final. So with the guard on it signs
 * nothing, and reports nothing as final, until it knows that its log still stands: enough others
 * have executed the same, or the batches that they lack would become final if they were checked
 * now. Owns the questions and the verdict; `signer.ts` acts on it.
 */
import { type Id, toHex } from '../../base/bytes.js'
import { getOrAdd, inParts } from '../../base/collections.js'
import type { Context } from '../context.js'
import { reachedIn } from '../journal/reached-in.js'
import { rankOf } from '../model/certificate.js'
import { LIMITS } from '../model/limits.js'
import type { MessageOf } from '../model/message.js'
import type { Reached } from '../model/reached.js'
import type { Earlier, Reach } from '../ordering/key-logs.js'
import type { Guard } from './guard.js'

/**
 * Own batches that another signer may lack and still count. Two that lost their stores may need
 * this one before they can catch up, so neither may wait for the other.
 */
const MOST_MISSING = 64 * 1024
/** Batches that one of two signers may lack if their logs are compared as a whole. */
const MOST_APART = 4096

/** What another signer has shown. */
interface Shown {
  /**
   * The keys whose heads it is asked for, page by page, and where the next page begins. Absent
   * while whole logs are compared.
   */
  keys?: Reach
  next: number
  /** Own executed batches that the other signer has not executed. */
  missing: Set<Id>
  /** When it had answered about all keys. */
  throughAt?: number
}

export class RestartCheck {
  /** How far the own logs reached at the start. */
  #heights: Reach = reachOf([])
  readonly #shown = new Map<number, Shown>()
  /** When each awaited signer was asked. Answers of other signers are ignored. */
  readonly #asked = new Map<number, number>()
  /** Signers that decided otherwise: where, in words, and from which own batches on. */
  readonly #other = new Map<number, { where: string; from: Set<Id | undefined> }>()
  /**
   * Signers that say that their records are lost. What they lack tells nothing about the log, and
   * they may not catch up before it stands.
   */
  readonly #lost = new Set<number>()
  /** Signers that were asked for the digest of their logs, and have not answered yet. */
  readonly #askedForAll = new Set<number>()
  /** When each signer was last told a digest of the own logs, which may take long to make. */
  readonly #toldAt = new Map<number, number>()

  /**
   * `stands`: called when the own log stands. `falls`: called when it does not. `reason`: for
   * people; `stands`: how many of the first executed batches still count.
   */
  constructor(
    private readonly ctx: Context,
    private readonly guard: Guard,
    private readonly stands: () => void,
    private readonly falls: (reason: string, stands: number) => void,
  ) {}

  /** Begins the check, if there is a log to compare. */
  begin(): void {
    const { journal, isGuarded, rules } = this.ctx
    if (!isGuarded || !rules.headsCompared || this.guard.others === 0 || journal.logs.count === 0) return
    this.#heights = journal.logs.reach()
    this.ctx.isComparing = true
    this.#judgeLater()
  }

  connected(signer: number): void {
    if (this.ctx.isComparing) this.#ask(signer)
  }

  disconnected(signer: number): void {
    this.#forget(signer)
    this.#lost.delete(signer)
  }

  /** A signer says that its records are lost. */
  hasLost(signer: number): void {
    this.#lost.add(signer)
    this.#forget(signer)
  }

  /** Forgets what a signer has shown. It may come back with another log. */
  #forget(signer: number): void {
    this.#asked.delete(signer)
    this.#askedForAll.delete(signer)
    this.#other.delete(signer)
    this.#shown.delete(signer)
  }

  /**
   * How many others must agree. With those that lost their records gone there may be fewer than the
   * guard wants, and then all of them must.
   */
  get #enough(): number {
    return Math.min(this.guard.enoughOthers, Math.max(1, this.guard.others - this.#lost.size))
  }

  /** Another signer compares its logs with the own ones as a whole. */
  onLogsRequest(from: number, { reached }: MessageOf<'logs-request'>): void {
    const { journal, now, hasLostRecords, manifest } = this.ctx
    if (hasLostRecords) return
    const own = reachedIn(journal)
    const isDue = now >= (this.#toldAt.get(from) ?? Number.NEGATIVE_INFINITY) + manifest.timing.recoveryTimeoutMs
    const digest = own && isDue ? this.#logsWithin(reached)?.digest : undefined
    if (digest !== undefined) this.#toldAt.set(from, now)
    this.ctx.send(from, { type: 'logs', whole: own && digest !== undefined ? { reached: own, digest } : null })
  }

  /** Where logs are alike as a whole, only keys of batches that the other signer lacks are left. */
  onLogs(from: number, { whole }: MessageOf<'logs'>): void {
    if (!this.ctx.isComparing || !this.#askedForAll.delete(from)) return
    this.#asked.delete(from)
    const { logs } = this.ctx.journal
    const both = whole && this.#logsWithin(whole.reached)
    const shown: Shown = { keys: this.#heights, next: 0, missing: new Set() }
    if (both && both.digest === whole.digest)
      shown.keys = reachOf([...both.heights.keys()].map((key) => [key, logs.heightOf(key)]))
    this.#shown.set(from, shown)
    this.#goOn(from, shown)
  }

  /** The own logs without the batches that are not in a set; undefined if these are too many. */
  #logsWithin(reached: Reached): Earlier | undefined {
    const later: Id[] = []
    for (const batchId of this.ctx.journal.executedOutside(reached))
      if (later.push(batchId) > MOST_APART) return undefined
    return this.ctx.journal.logs.without(later)
  }

  /** The heads of another signer for the keys that it was asked about. */
  onHeads(from: number, { heads }: MessageOf<'heads'>): void {
    if (!this.ctx.isComparing || !this.#asked.has(from)) return
    const shown = this.#shownBy(from)
    const page = this.#page(shown)
    // This is a second answer to an earlier question.
    const asked = new Set(page.map(([key]) => key))
    if ([...heads.keys()].some((key) => !asked.has(key))) return
    this.#asked.delete(from)
    for (const [key, height] of page) {
      const answer = heads.get(key)
      // An honest signer never shows heights above those asked about.
      const reached = answer && answer.height <= height ? answer.height : 0
      if (reached > 0 && answer?.head !== toHex(this.ctx.journal.logs.headOf(key, reached)))
        this.#differs(from, `key ${key} up to height ${reached}`, this.#firstOn(key))
      this.#collect(key, reached, height, shown.missing)
    }
    // It is far behind, and is asked again once it has caught up some more.
    if (shown.missing.size >= MOST_MISSING) return this.#anew(shown)
    shown.next += LIMITS.keysPerBatch
    this.#goOn(from, shown)
  }

  #goOn(signer: number, shown: Shown): void {
    if (shown.next < (shown.keys?.size ?? 0)) return this.#ask(signer)
    shown.throughAt = this.ctx.now
    if (shown.missing.size > 0) this.#inquire(signer, shown.missing)
    if (this.#sure() >= this.#enough) this.#end()
  }

  /** A signer that lacked something is asked for the same heads again. */
  #anew(shown: Shown): void {
    shown.next = 0
    shown.missing.clear()
    delete shown.throughAt
  }

  /** Takes in what is final for another signer. */
  onFinals(from: number, { items }: MessageOf<'finals'>): void {
    if (!this.ctx.isComparing || from === this.guard.leaving) return
    for (const { batchId, valueDigest: digest } of items) {
      const own = this.ctx.finalOf(batchId)
      if (own && own.valueDigest !== digest) this.#differs(from, `batch ${batchId}`, batchId)
    }
  }

  #differs(signer: number, where: string, from: Id | undefined): void {
    getOrAdd(this.#other, signer, () => ({ where, from: new Set<Id | undefined>() })).from.add(from)
  }

  /** The first own batch on a key that is not pruned. */
  #firstOn(key: string): Id | undefined {
    const { journal } = this.ctx
    return [...journal.logs.above([key], new Map())].find((batchId) => !journal.pastOf(batchId))
  }

  #shownBy(signer: number): Shown {
    return getOrAdd(this.#shown, signer, () => ({ next: 0, missing: new Set() }))
  }

  #page({ keys, next }: Shown): [key: string, height: number][] {
    return keys?.page(next, next + LIMITS.keysPerBatch) ?? []
  }

  /** How many others have executed all the same batches. */
  #sure(): number {
    return [...this.#shown].filter(
      ([signer, shown]) => shown.throughAt !== undefined && shown.missing.size === 0 && !this.#other.has(signer),
    ).length
  }

  /** Collects own batches on a key that another signer has not executed. */
  #collect(key: string, from: number, to: number, ids: Set<Id>): void {
    for (let height = from + 1; height <= to && ids.size < MOST_MISSING; height++) {
      const batchId = this.ctx.journal.logs.batchAt(key, height)
      if (batchId !== undefined) ids.add(batchId)
    }
  }

  #ask(signer: number): void {
    const shown = this.#shownBy(signer)
    const isSilent = signer === this.guard.leaving || this.#lost.has(signer)
    if (shown.throughAt !== undefined || this.#asked.has(signer) || isSilent) return
    this.#asked.set(signer, this.ctx.now)
    const reached = shown.keys ? undefined : reachedIn(this.ctx.journal)
    if (reached) {
      this.#askedForAll.add(signer)
      return this.ctx.send(signer, { type: 'logs-request', reached })
    }
    shown.keys ??= this.#heights
    this.ctx.send(signer, { type: 'heads-request', heights: new Map(this.#page(shown)) })
  }

  /**
   * Asks what contradicts the certificates of these batches. A signer that has not executed them
   * may have begun another ballot, or decided otherwise.
   */
  #inquire(signer: number, ids: Iterable<Id>): void {
    const items = [...ids].flatMap((batchId) => {
      const certificate = this.ctx.journal.get(batchId)?.committed?.certificate
      return certificate ? [{ batchId, rank: rankOf(certificate) + 1 }] : []
    })
    for (const part of inParts(items, LIMITS.idsPerPage)) this.ctx.send(signer, { type: 'inquire', items: part })
  }

  /** Heads take 2Δ, and answers about batches that others lack 2Δ more. */
  #judgeLater(): void {
    const { timers, now, manifest } = this.ctx
    timers.set('compare', now + 4 * manifest.deltaMs, () => {
      this.#judge()
      if (!this.ctx.isComparing) return
      // Asks again: signers that lacked something may have caught up, and answers get lost.
      for (const shown of this.#shown.values())
        if (shown.throughAt !== undefined && shown.missing.size > 0) this.#anew(shown)
      // Not before the answer can be here, for a slow machine would only get more to answer.
      const patienceMs = Math.max(4 * manifest.deltaMs, manifest.timing.hopTimeoutMs)
      for (const [signer, at] of this.#asked) {
        if (at > this.ctx.now - patienceMs) continue
        this.#asked.delete(signer)
        // Signers of older versions do not compare whole logs.
        this.#shownBy(signer).keys ??= this.#heights
      }
      for (const signer of this.ctx.connected) this.#ask(signer)
      this.#judgeLater()
    })
  }

  #judge(): void {
    const { journal, now, manifest } = this.ctx
    if (this.#other.size >= this.#enough) {
      const signers = [...this.#other.keys()].sort((a, b) => a - b).join(', ')
      const others = [...this.#other.values()]
      return this.#fall(
        `signers ${signers} have another log (${others[0]?.where})`,
        new Set(others.flatMap(({ from }) => [...from])),
      )
    }
    // A signer that lacks batches was asked what contradicts them, and that answer takes 2Δ.
    const isThrough = ({ throughAt = Number.POSITIVE_INFINITY, missing }: Shown) =>
      throughAt + (missing.size > 0 ? 2 * manifest.deltaMs : 0) <= now
    const through = [...this.#shown]
      .filter(([signer, shown]) => isThrough(shown) && !this.#other.has(signer))
      .map(([, shown]) => shown)
    if (through.length < this.#enough || now < this.guard.settledAt) return
    const missing = [...new Set(through.flatMap((shown) => [...shown.missing]))]
    const unconfirmed = missing.filter(
      (batchId) => through.filter((shown) => !shown.missing.has(batchId)).length < this.#enough,
    )
    const doubtful = unconfirmed.filter((batchId) => {
      const known = journal.get(batchId)
      return known?.committed && !this.guard.isFinal(known, known.committed.certificate, known.committed.value)
    })
    if (doubtful.length === 0) return this.#end()
    // A notice of a batch that is still on its way may be what contradicts them.
    if (!this.guard.hasUnread) this.#fall(`batch ${doubtful[0]} is not final any more`, new Set(unconfirmed))
  }

  /**
   * Reports that the log does not stand. The batches before the first of `from` count; where one of
   * them is unknown only pruned batches do.
   */
  #fall(reason: string, from: ReadonlySet<Id | undefined>): void {
    const { logs, pruned } = this.ctx.journal
    const places = [...from].flatMap((batchId) => (batchId === undefined ? 0 : (logs.placeOf(batchId) ?? [])))
    this.falls(reason, Math.max(pruned, places.length === 0 ? 0 : Math.min(...places)))
  }

  #end(): void {
    this.ctx.isComparing = false
    this.ctx.timers.clear('compare')
    this.stands()
  }
}

function reachOf(heights: [key: string, height: number][]): Reach {
  return { size: heights.length, page: (from, to) => heights.slice(from, to) }
}
