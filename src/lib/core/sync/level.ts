/**
 * Whether a member is level: all that was committed before a moment is executed here. A committed
 * batch is held by a quorum, so enough signers that are asked after that moment name it. A batch
 * that fewer name cannot have been committed, even if liars invent it. Asks the questions, counts
 * the answers, and keeps the waiting readers. For signers and learners.
 */
import type { Id } from '../../base/bytes.js'
import type { FollowerContext } from '../follower-context.js'
import type { Journal } from '../journal/journal.js'
import { EPOCH_KEY, shareKey } from '../model/dependency-keys.js'
import { LIMITS } from '../model/limits.js'
import type { MessageOf } from '../model/message.js'
import type { Reached } from '../model/reached.js'
import type { Event } from '../steppable.js'

/** A reader that waits until this member is level. */
interface Reader extends Pick<Extract<Event, { type: 'level' }>, 'requestId' | 'keys' | 'reached'> {
  until: number
}

/** A question, the readers that came before it, and its answers. */
interface Round {
  readonly number: number
  readonly readers: Set<Reader>
  /** The batches that each signer names; those that this one holds are under −1. */
  readonly news: Map<number, ReadonlySet<Id>>
  /**
   * Named batches that may have been committed and are not executed here; absent while too few have
   * answered.
   */
  needed?: Set<Id>
}

/** What signers and learners answer in different ways. */
export interface LevelOptions {
  /** Whether readers here can see what a batch did. */
  isExecuted(batchId: Id): boolean
  heightOf(key: string): number
  /** Whether this member is a signer that still has all its records. */
  isWitness(): boolean
  /** Another signer's history reaches further. */
  behind(signer: number): void
  /** Others hold batches that are missing here. */
  want(ids: readonly Id[], candidates: readonly number[]): void
}

/** Keys in one question. There is room for one more, which is that of changes of the signers. */
const MOST_KEYS = LIMITS.keysPerBatch - 1
/** How often signers that do not answer are asked again in each `hopTimeoutMs`. */
const ASKED_AGAIN = 4

/** The answer to a NEWS-REQUEST: batches that are held here and not executed there. */
export function newsFor(journal: Journal, { number, heights, reached }: MessageOf<'news-request'>): MessageOf<'news'> {
  const ids = new Set<Id>()
  for (const batchId of held(journal, heights, reached)) {
    if (ids.size === LIMITS.idsPerPage) return { type: 'news', number, ids: [], isAll: false }
    ids.add(batchId)
  }
  return { type: 'news', number, ids: [...ids], isAll: true }
}

function* held(journal: Journal, heights: ReadonlyMap<string, number>, reached: Reached | null): Iterable<Id> {
  const keys = [...heights.keys()]
  yield* journal.pendingOn(reached ? [EPOCH_KEY] : keys)
  yield* journal.logs.above(keys, heights)
  if (reached) yield* journal.executedOutside(reached)
}

export class Level {
  /** Readers that came after the last question. */
  #next: Reader[] = []
  /** The question that too few have answered so far. There is one at a time. */
  #asking: Round | undefined
  readonly #rounds = new Map<number, Round>()
  #lastRound = 0

  constructor(
    private readonly ctx: FollowerContext,
    private readonly options: LevelOptions,
  ) {}

  /** Takes in a reader. */
  wait({ requestId, keys, reached, limitMs }: Extract<Event, { type: 'level' }>): void {
    if (!this.ctx.rules.levelAsked) return this.ctx.effect({ type: 'level', requestId })
    this.#next.push({ requestId, keys, reached, until: this.ctx.now + limitMs })
    if (!this.#asking) this.#begin()
  }

  #begin(): void {
    const keys = new Set<string>()
    const tooMany = this.#next.findIndex((reader) => {
      for (const key of reader.keys ?? []) keys.add(key)
      return keys.size > MOST_KEYS
    })
    const readers = new Set(this.#next.splice(0, tooMany < 0 ? this.#next.length : Math.max(1, tooMany)))
    if (readers.size === 0) return
    const round: Round = { number: ++this.#lastRound, readers, news: new Map() }
    this.#rounds.set(round.number, round)
    this.#asking = round
    this.#ask(round)
    if (!this.ctx.timers.has('level')) this.#remind()
    if (this.options.isWitness()) this.onNews(-1, newsFor(this.ctx.journal, this.#question(round)))
  }

  #question({ number, readers }: Round): MessageOf<'news-request'> {
    const { heightOf } = this.options
    const heights = new Map([[EPOCH_KEY, heightOf(EPOCH_KEY)]])
    let reached: Reached | null = null
    for (const reader of readers) {
      for (const key of reader.keys ?? []) heights.set(key, heightOf(key))
      if (!reader.keys) reached = reader.reached
    }
    return { type: 'news-request', number, heights, reached }
  }

  onNews(from: number, { number, ids, isAll }: MessageOf<'news'>): void {
    const round = this.#rounds.get(number)
    if (!round) return
    if (!isAll) return this.options.behind(from)
    round.news.set(from, new Set(ids))
    const { manifest, witnessBound } = this.ctx
    // All signers that answered name a committed batch, except for those outside its quorum, and
    // liars.
    const least = round.news.size - (manifest.n - manifest.quorum) - witnessBound
    if (least < 1) return
    const counts = new Map<Id, number>()
    for (const named of round.news.values())
      for (const batchId of named) counts.set(batchId, (counts.get(batchId) ?? 0) + 1)
    round.needed = new Set(
      [...counts].flatMap(([batchId, count]) => (count >= least && !this.options.isExecuted(batchId) ? [batchId] : [])),
    )
    this.#review(round)
    if (this.#asking !== round) return
    this.#asking = undefined
    this.#begin()
  }

  /** A batch has arrived, so its keys are known. */
  arrived(batchId: Id): void {
    for (const round of this.#rounds.values()) if (round.needed?.has(batchId)) this.#review(round)
  }

  executed(batchIds: readonly Id[]): void {
    for (const round of this.#rounds.values()) {
      const before = round.needed?.size
      for (const batchId of batchIds) round.needed?.delete(batchId)
      if (round.needed?.size !== before) this.#review(round)
    }
  }

  /** Tells readers that wait for nothing any more. */
  #review(round: Round): void {
    const { needed, readers } = round
    // After a change of the signers others are asked again, in the next epoch.
    if (!needed || this.ctx.journal.end !== undefined) return
    for (const reader of readers) {
      if ([...needed].some((batchId) => this.#concerns(reader, batchId))) continue
      readers.delete(reader)
      this.ctx.effect({ type: 'level', requestId: reader.requestId })
    }
    if (readers.size === 0) this.#rounds.delete(round.number)
  }

  #concerns({ keys }: Reader, batchId: Id): boolean {
    const batch = this.ctx.journal.outlineOf(batchId)
    return !batch || !keys || shareKey(batch.keys, keys)
  }

  /**
   * Asks again while readers wait, for answers get lost with their links, and some signers answer
   * late.
   */
  #remind(): void {
    const { timers, now, manifest } = this.ctx
    timers.set('level', now + manifest.timing.hopTimeoutMs / ASKED_AGAIN, () => {
      this.#next = this.#next.filter(({ until }) => until > this.ctx.now)
      for (const round of this.#rounds.values()) this.#again(round)
      if (this.#asking && !this.#rounds.has(this.#asking.number)) this.#asking = undefined
      if (this.#rounds.size > 0) this.#remind()
      if (!this.#asking) this.#begin()
    })
  }

  #again(round: Round): void {
    for (const reader of round.readers) if (reader.until <= this.ctx.now) round.readers.delete(reader)
    if (round.readers.size === 0) return void this.#rounds.delete(round.number)
    this.#ask(round)
    for (const batchId of round.needed ?? []) {
      if (this.ctx.journal.hasArrived(batchId)) continue
      // Mostly it is on its way.
      this.options.want(
        [batchId],
        [...round.news].flatMap(([signer, ids]) => (signer >= 0 && ids.has(batchId) ? [signer] : [])),
      )
    }
  }

  /** Asks all signers that have not answered. */
  #ask(round: Round): void {
    const question = this.#question(round)
    for (const signer of this.ctx.connected) if (!round.news.has(signer)) this.ctx.passOn(signer, question)
  }
}
