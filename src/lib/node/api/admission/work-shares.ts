/** Gives each payer a `WorkAllowance`, and divides a token's budget among its holders. */
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { FadingSum, WorkAllowance } from './work-allowance.js'

/**
 * How long one token's calls in flight should take. A token may use every signer at once, so it
 * gets more than `min` only in proportion to its part, through this signer, of all recent work.
 */
const BUDGET_MS = { min: 250, max: 1000 }
/**
 * One transaction always fits, so a token could keep a worker of every node busy through each
 * signer. It therefore rests for up to this many times the time by which one exceeded its budget.
 */
const REST_FACTOR = 3
const RECENT_HALF_LIFE_MS = 5000
/** The number of idle holders of a token whose costs are remembered. */
const MAX_IDLE_HOLDERS = 4096

/** Whose share of the state machine some work uses. */
export interface Payer {
  token: string
  /** The share of the member to which the token belongs, if it belongs to one. */
  share?: string | undefined
  /**
   * A user's account, or one name for all guests. It is never a guest's key, because anyone could
   * then get further shares by making further keys.
   */
  holder?: string
}

interface Token {
  /** The tokens of the same member that have calls, including this one while it has any. */
  siblings: Set<Token>
  recentMs: FadingSum
  active: Map<string, WorkAllowance>
  idle: Map<string, WorkAllowance>
}

export class WorkShares {
  readonly #tokens = new Map<string, Token>()
  readonly #active = new Set<Token>()
  readonly #activeByShare = new Map<string, Set<Token>>()
  readonly #recentMs = new FadingSum(RECENT_HALF_LIFE_MS)

  /** Add work to the result at once, because an idle allowance may be forgotten. */
  allowanceOf({ token: name, share, holder = '' }: Payer, quotaMs = 0): WorkAllowance {
    const token = getOrAdd(this.#tokens, name, () => ({
      siblings: share === undefined ? new Set<Token>() : getOrAdd(this.#activeByShare, share, () => new Set<Token>()),
      recentMs: new FadingSum(RECENT_HALF_LIFE_MS),
      active: new Map(),
      idle: new Map(),
    }))
    const known = token.idle.get(holder)
    token.idle.delete(holder)
    this.#active.add(token)
    token.siblings.add(token)
    const budgetMs = () => this.#budgetOf(token) / Math.max(1, token.active.size)
    const allowance = getOrAdd(token.active, holder, () => known ?? new WorkAllowance(budgetMs))
    allowance.quotaMs = quotaMs
    return allowance
  }

  /** Counts a transaction that the node has executed. It has no payer if it came another way. */
  countWork(durationMs: number, payer: Payer | undefined): void {
    this.#recentMs.add(durationMs)
    const token = payer && this.#tokens.get(payer.token)
    if (!token) return
    token.recentMs.add(durationMs)
    if (durationMs <= BUDGET_MS.min) return
    const budgetMs = this.#budgetOf(token)
    // A token that brings in all the work through this signer needs no rest.
    const contention = Math.min(1, (BUDGET_MS.max - budgetMs) / (BUDGET_MS.max - BUDGET_MS.min))
    const restMs = Math.round(REST_FACTOR * contention * (durationMs - budgetMs))
    if (restMs > 0) token.active.get(payer.holder ?? '')?.rest(restMs)
  }

  /** Lets the holders that have no calls left give their part of the budget back. */
  retireIdle(): void {
    for (const token of this.#active) {
      for (const [holder, allowance] of token.active) {
        if (!allowance.isIdle) continue
        token.active.delete(holder)
        dropOldest(token.idle.set(holder, allowance), MAX_IDLE_HOLDERS)
      }
      if (token.active.size > 0) continue
      this.#active.delete(token)
      token.siblings.delete(token)
    }
  }

  #budgetOf({ recentMs, siblings }: Token): number {
    const part = recentMs.value / Math.max(this.#recentMs.value, BUDGET_MS.max)
    return Math.max(BUDGET_MS.min / Math.max(1, siblings.size), part * BUDGET_MS.max)
  }
}
