/**
 * What each root signer owes for the time in which the others waited for its batches
 * (protocol/shares.md, SHARE-3). The debts do not record why a batch was slow, so they cover every
 * way to stay just within a timeout.
 */
import { getOrAdd } from '../../../base/collections.js'
import { invariant } from '../../../base/errors.js'

/** The debt beyond which the other signers turn a root signer's batches away. */
export const MAX_DEBT_MS = 1000
/**
 * How long a debt must last before the status names it (SHARE-9). Honest signers that contend for a
 * key exceed `MAX_DEBT_MS` for a moment now and then, which needs no operator's attention.
 */
export const LASTING_DEBT_MS = 3000
/**
 * The debt for each millisecond of a wait. All debtors together repay one millisecond in each
 * millisecond, so however many they are, they can hold the others up for a quarter of the time in
 * ordering, or for half of it in execution. Execution costs less because honest clients cause it.
 */
const CHARGE_FACTORS = { ordering: 4, execution: 2 }
/**
 * A root signer is in good standing if its debt has not reached `FIRST_DEBT_MS` for
 * `GOOD_STANDING_MS`. It then owes no more than that until it may propose again, so one slow job of
 * a client is forgiven. So is an attacker's burst of any length, once in that time.
 */
const FIRST_DEBT_MS = 5000
const GOOD_STANDING_MS = 600_000
/** For this long after its last batch, a root signer counts as one that a debtor could hold up. */
const ACTIVE_MS = 30_000
/** After this time, a hold-up of the ordering counts half in the status (SHARE-9). */
const HALF_LIFE_MS = 300_000

class Entry {
  debtMs = 0
  /** All the time for which the root signer was charged, including what was forgiven. */
  totalMs = 0
  activeAt = Number.NEGATIVE_INFINITY
  /** When the debt last reached `FIRST_DEBT_MS`. */
  peakedAt = Number.NEGATIVE_INFINITY
  isInGoodStanding = true
  /** When the debt exceeded `MAX_DEBT_MS`, if it has not fallen below half of that since. */
  exceededAt: number | undefined
  /** The time for which it has recently held up the ordering, as of the latest such charge. */
  recent = { ms: 0, at: Number.NEGATIVE_INFINITY }

  recentMs(now: number): number {
    return this.recent.ms * 0.5 ** (Math.max(0, now - this.recent.at) / HALF_LIFE_MS)
  }
}

export class HoldUpDebts<Root> {
  readonly #entries = new Map<Root, Entry>()
  readonly #debtors = new Set<Entry>()
  #settledAt = Number.NEGATIVE_INFINITY

  /** `byzantineBound` returns how many root signers may be Byzantine. */
  constructor(private readonly byzantineBound: () => number) {}

  usageOf(root: Root, now: number): { debtMs: number; holdUpMs: number; recentHoldUpMs: number } {
    this.#settle(now)
    const entry = this.#entryOf(root)
    return {
      debtMs: Math.ceil(entry.debtMs),
      holdUpMs: Math.round(entry.totalMs),
      recentHoldUpMs: Math.round(entry.recentMs(now)),
    }
  }

  /**
   * Whether a root signer is held back for a debt that has lasted. A brief dip below the limit does not
   * restart that time, because an attacker gets each of its batches in during such a dip.
   */
  isLasting(root: Root, now: number): boolean {
    this.#settle(now)
    const { debtMs, exceededAt = now } = this.#entryOf(root)
    return debtMs > MAX_DEBT_MS && now - exceededAt >= LASTING_DEBT_MS
  }

  /** Notes that a root signer has a batch in progress. */
  onActive(root: Root, now: number): void {
    this.#entryOf(root).activeAt = now
  }

  /** Charges each of these root signers for the same stretch of time. */
  charge(roots: Iterable<Root>, stage: keyof typeof CHARGE_FACTORS, durationMs: number, now: number): void {
    invariant(durationMs >= 0, 'a charge is never negative')
    this.#settle(now)
    const chargeMs = CHARGE_FACTORS[stage] * durationMs
    const charged = [...roots].map((root) => this.#entryOf(root))
    for (const entry of charged) {
      if (entry.debtMs <= MAX_DEBT_MS) entry.isInGoodStanding = now - entry.peakedAt > GOOD_STANDING_MS
      entry.totalMs += durationMs
      if (stage === 'ordering') entry.recent = { ms: entry.recentMs(now) + durationMs, at: now }
      entry.debtMs += chargeMs
      if (entry.debtMs >= FIRST_DEBT_MS) entry.peakedAt = now
      if (entry.isInGoodStanding) entry.debtMs = Math.min(entry.debtMs, FIRST_DEBT_MS)
      this.#debtors.add(entry)
    }
    this.#forgiveCommonDebt(now, charged, chargeMs)
    for (const entry of charged) if (entry.debtMs > MAX_DEBT_MS) entry.exceededAt ??= now
  }

  #settle(now: number): void {
    let leftMs = Math.max(0, now - this.#settledAt)
    this.#settledAt = Math.max(now, this.#settledAt)
    while (leftMs > 0 && this.#debtors.size > 0) {
      const { size } = this.#debtors
      const smallestMs = Math.min(...[...this.#debtors].map(({ debtMs }) => debtMs))
      this.#repay(Math.min(smallestMs, leftMs / size))
      leftMs -= smallestMs * size
    }
    if (this.#debtors.size > 0) this.#forgiveCommonDebt(now)
  }

  /**
   * Returns the debt that says nothing about a single root signer. If more than f of them owe it,
   * or all that have anything to propose, the cause is overload or the network, and holding one of
   * them back would help nobody.
   */
  #commonDebtMs(now: number): number {
    const debts = [...this.#debtors].map(({ debtMs }) => debtMs).sort((a, b) => b - a)
    const beyondBoundMs = debts[this.byzantineBound()] ?? 0
    for (const entry of this.#entries.values())
      if (!this.#debtors.has(entry) && now - entry.activeAt <= ACTIVE_MS) return beyondBoundMs
    return Math.max(beyondBoundMs, debts.at(-1) ?? 0)
  }

  /**
   * A root signer that is not in good standing, and would stay held back anyway, keeps its debt. With f
   * attackers in debt, each charge that they get placed on an honest signer would otherwise repay all theirs.
   * Its latest charge is forgiven like the others', or it would pay alone for an overload that all share.
   */
  #forgiveCommonDebt(now: number, charged: readonly Entry[] = [], chargeMs = 0): void {
    const commonMs = this.#commonDebtMs(now)
    const isForgiven = ({ isInGoodStanding, debtMs }: Entry) => isInGoodStanding || debtMs - commonMs <= MAX_DEBT_MS
    const repeatDebtors = charged.filter((entry) => !isForgiven(entry))
    this.#repay(commonMs, [...this.#debtors].filter(isForgiven))
    this.#repay(Math.min(commonMs, chargeMs), repeatDebtors)
  }

  #repay(eachMs: number, debtors: Iterable<Entry> = this.#debtors): void {
    for (const entry of debtors) {
      entry.debtMs = Math.max(0, entry.debtMs - eachMs)
      invariant(entry.debtMs >= 0, 'a debt is a time that is never negative')
      if (entry.debtMs < MAX_DEBT_MS / 2) entry.exceededAt = undefined
      if (entry.debtMs === 0) this.#debtors.delete(entry)
    }
  }

  #entryOf(root: Root): Entry {
    return getOrAdd(this.#entries, root, () => new Entry())
  }
}
