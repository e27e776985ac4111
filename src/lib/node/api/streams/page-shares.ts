/** Divides the memory and the time for pushed pages among the callers (reference/limits.md, *Shares of tokens*). */
import { MusigError, present } from '../../../base/errors.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import {
  type Caller,
  type CallerSignal,
  type Claimant,
  controllerFor,
  VISITOR_LEVELS,
  withPurpose,
} from '../../../system/caller.js'
import { FairSeats } from '../../../system/fair-seats.js'
import { FairPool, type Occupancy, RecentUse } from '../../../system/fair-shares.js'
import { sharesOf } from '../../../system/process-limits.js'
import { Tally } from '../../../system/tally.js'

/** Every page counts at least this much, so the limit on memory also limits their number. */
const MIN_PAGE_LENGTH = 16 * 1024
/** A message counts as one more for each this many characters. */
const LENGTH_OF_MESSAGE = 4 * 1024
/** After this many messages, the node's other work gets a turn. */
const MESSAGES_PER_TURN = 64
/** Each has up to 64 calls waiting for the application, so together they fill half of its queue. */
const LOADS_AT_ONCE = 8

/** The memory of one page, which counts for one of its watchers. */
export interface PageClaim {
  /** Returns false if the caller's share has no room for this many characters. */
  resize(length: number): boolean
  end(): void
}

export class PageShares {
  /** The seats for reading pages from the disk, and for checking their keys. */
  readonly loads = new FairSeats(LOADS_AT_ONCE)
  readonly #memory = new FairPool('bytes of pages', () => Math.min(API_LIMITS.pageBytes, sharesOf().queryBytes))
  readonly #pages = new Tally()
  readonly #turns = new FairSeats(1)
  readonly #used = new RecentUse()
  /** How many messages the node has yet to pause for. */
  #debt = 0

  /**
   * The number of pages, and how many of their mean size would fit. The limit is one on memory, so a
   * fixed maximum would show room that large pages have already taken.
   */
  get occupancy(): Occupancy {
    const [memory, pages] = [this.#memory.occupancy, this.#pages.amount]
    const meanLength = Math.max(MIN_PAGE_LENGTH, memory.used / Math.max(1, pages))
    return { used: pages, max: Math.floor(memory.max / meanLength) }
  }

  /** Returns undefined if the caller's account or address has all the pages that it may have. */
  claim(claimant: Claimant): PageClaim | undefined {
    const { caller } = claimant
    const ofVisitor = this.#pages.along(caller.names)[VISITOR_LEVELS - 1]?.own ?? 0
    if (caller.type === 'user' && ofVisitor >= API_LIMITS.pagesPerVisitor) return undefined
    this.#pages.add(caller.names, 1)
    const hold = this.#memory.open(claimant)
    return {
      resize: (length) => {
        const growth = Math.max(MIN_PAGE_LENGTH, length) - hold.amount
        try {
          if (growth > 0) this.#memory.makeRoom(caller, growth)
        } catch (error) {
          if (error instanceof MusigError) return false
          throw error
        }
        hold.add(growth)
        return true
      },
      end: () => {
        hold.end()
        this.#pages.add(caller.names, -1)
      },
    }
  }

  /**
   * Returns the signal under which a page waits for its turns. It is that of the watcher who has had
   * the least, or a greedy one could slow a popular page down for everybody by watching it too.
   */
  signalFor(watchers: Iterable<{ caller: Caller }>): CallerSignal {
    const watcher = present(this.#used.next(watchers), 'a watcher of the page')
    return controllerFor(withPurpose(watcher.caller, 'pages')).signal
  }

  /** Counts the work for a message of this length. Later turns wait for it. */
  spend(caller: Caller, length: number): void {
    const messages = 1 + Math.floor(length / LENGTH_OF_MESSAGE)
    this.#debt += messages
    this.#used.add(caller, messages, performance.now())
  }

  /** Whether the running turn should end. */
  get isTurnOver(): boolean {
    return this.#debt >= MESSAGES_PER_TURN
  }

  async inTurn<Result>(signal: CallerSignal, work: () => Result): Promise<Result> {
    const leave = await this.#turns.take(signal)
    try {
      return work()
    } finally {
      if (this.isTurnOver) {
        setTimeout(leave, (1000 * this.#debt) / API_LIMITS.pageMessagesPerSecond).unref()
        this.#debt = 0
      } else leave()
    }
  }
}
