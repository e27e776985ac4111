/** Runs a holder's background tasks, each in its own lane, and reports what needs an operator. */

import { backoffMs } from '../../../base/backoff.js'
import { reasonOf } from '../../../base/errors.js'
import { platform } from '../../../client/platform/node.js'
import type { Account } from '../../machine/keys.js'
import type { Partners } from './partners.js'
import type { Reconciler } from './reconciler.js'

/** What one server process knows about its company's sealed values. */
export interface SealedStatus {
  /** One sentence for each thing that needs attention; empty if all is well. */
  problems: string[]
  /** The values that a row needs, and that neither the store nor a partner has delivered. */
  missing: number
  /** The erased values and accounts that the store has failed to delete. */
  awaitingErasure: number
  /** The stored values that no row had ever had at the last audit. `purge` destroys them. */
  setAside: number
  /** The enrolled accounts whose pseudonym the store has lost. Erase each, or link its person with `formerUser`. */
  unlinkedAccounts: Account[]
  /** The partners whose last request has failed. */
  failingPartners: string[]
  /** The erasures from before this time have been handled; null until the first ones have. */
  followedAtMs: number | null
  /** When the last complete audit began. */
  auditedAtMs: number | null
}

/** The methods of `Holder` that the tasks need. */
interface StoreKeeper {
  ready(): Promise<void>
  probeStore(): Promise<boolean>
}

const TICK_MS = 2_000
const WRITE_EVERY_MS = 10_000
const WRITE_TIMEOUT_MS = 30_000
const MINUTE_MS = 60_000
const DAY_MS = 86_400_000

const [FOLLOWING, AUDIT, PROBE] = ['following the erasures', 'the audit', 'asking the partners']
const [WRITING, RECHECK] = ['writing to the store', 'checking the accounts without a pseudonym']

/** `dueAt` is a time of `performance.now()`, so that a jump of the clock postpones nothing. */
type Lane = { dueAt: number; running?: Promise<void> | undefined; failure?: string | undefined; doneAtMs?: number }

export class Upkeep {
  // Servers that start together would otherwise report one another.
  readonly #lanes = new Map<string, Lane>([[PROBE, { dueAt: performance.now() + MINUTE_MS }]])
  #timer: NodeJS.Timeout | undefined
  #warned = { text: '', at: Number.NEGATIVE_INFINITY }
  /** Whether the store may have lost erasures or links since the last audit began. */
  #needsAudit = false
  #unansweredProbes = 0

  constructor(
    private readonly keeper: StoreKeeper,
    private readonly reconciler: Reconciler,
    private readonly partners: Partners,
  ) {}

  start(warn: (message: string) => unknown): void {
    const tick = () => {
      this.#runIfDue(FOLLOWING, 0, () => this.reconciler.followChanges())
      this.#runIfDue(WRITING, WRITE_EVERY_MS, () => this.#probeStore())
      this.#runIfDue(AUDIT, DAY_MS, () => this.#audit(), this.#needsAudit)
      this.#runIfDue(RECHECK, MINUTE_MS, () => this.reconciler.pseudonyms.recheck())
      this.#runIfDue(PROBE, MINUTE_MS, () => this.partners.probe())
      for (const origin of this.reconciler.missing.origins)
        this.#runIfDue(copying(origin), 0, () => this.reconciler.copyMissing(origin, performance.now()))
      this.#warnOfNews(warn).catch((error) => platform.warn(`onWarning has failed: ${reasonOf(error)}`))
    }
    this.#timer = setInterval(tick, TICK_MS).unref()
    tick()
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  /** Runs every task now, without the pauses between attempts. */
  async runAll({ audit = false } = {}): Promise<SealedStatus> {
    const { reconciler } = this
    await this.#run(WRITING, WRITE_EVERY_MS, () => this.#probeStore())
    await this.#run(FOLLOWING, 0, () => reconciler.followChanges())
    const lane = this.#lanes.get(AUDIT)
    await lane?.running
    if (audit || this.#needsAudit || lane?.doneAtMs === undefined || lane.failure !== undefined)
      await this.#run(AUDIT, DAY_MS, () => this.#audit())
    await this.#run(RECHECK, MINUTE_MS, () => reconciler.pseudonyms.recheck())
    await this.#run(PROBE, MINUTE_MS, () => this.partners.probe())
    const copy = (origin: string) =>
      this.#run(copying(origin), 0, () => reconciler.copyMissing(origin, Number.POSITIVE_INFINITY))
    await Promise.all(reconciler.missing.origins.map(copy))
    return this.status()
  }

  status(): SealedStatus {
    const { missing, undeleted, setAside, pseudonyms } = this.reconciler
    const { failed, untracked } = missing
    const [stuck] = undeleted
    const unlinked = [...pseudonyms.unlinked].sort()
    const count = failed.length + untracked
    const tasksByFailure = new Map([...this.#lanes].reverse().map(([task, { failure }]) => [failure, task]))
    const problems = [
      ...[...tasksByFailure].map(([failure, task]) => failure && `${task} has failed: ${failure}`),
      this.#hasRunFor(FOLLOWING, 5 * MINUTE_MS) &&
        'the erasures are more than five minutes behind; check whether the store responds',
      this.#hasRunFor(WRITING, WRITE_TIMEOUT_MS) && 'the store has not been opened or written to for 30 seconds',
      this.#hasRunFor(AUDIT, DAY_MS) && 'the audit has run for more than a day; restart the server',
      unlinked.length > 0 &&
        `accounts whose pseudonym is lost: ${unlinked.length}, such as ${unlinked[0]}; restore a later backup, link their people again, or erase them`,
      stuck && `erasures that the store fails: ${undeleted.size}, such as ${stuck[0]}: ${stuck[1]}`,
      count > 0 && `values that no holder delivers: ${count}${failed[0] ? `, such as ${failed[0]}` : ''}`,
      ...[...this.partners.problems].map(([name, reason]) => `cannot copy from the partner ${name}: ${reason}`),
    ]
    return {
      problems: problems.filter((problem) => typeof problem === 'string'),
      missing: count,
      awaitingErasure: undeleted.size,
      setAside,
      unlinkedAccounts: unlinked,
      failingPartners: [...this.partners.problems.keys()].sort(),
      followedAtMs: this.#lanes.get(FOLLOWING)?.doneAtMs ?? null,
      auditedAtMs: this.#lanes.get(AUDIT)?.doneAtMs ?? null,
    }
  }

  /** The other tasks do not touch the store while the queue is empty, so they would not notice that it is down. */
  async #probeStore(): Promise<void> {
    // While a synchronous standby is down, each probe keeps a connection, and reads would soon find none.
    const timeoutMs = backoffMs({ first: WRITE_TIMEOUT_MS, max: DAY_MS }, this.#unansweredProbes++)
    const probe = this.keeper.probeStore().finally(() => this.#unansweredProbes--)
    const mayHaveLostWrites = await withinTimeout(probe, timeoutMs)
    // A store that comes back after a failure can be a backup or a standby, even if it does not say so.
    if (mayHaveLostWrites || this.#lanes.get(WRITING)?.failure !== undefined) this.#needsAudit = true
  }

  #audit(): Promise<void> {
    this.#needsAudit = false
    return this.reconciler.audit()
  }

  /** A store that hangs, or a queue that grows faster than it is handled, causes no failure. */
  #hasRunFor(task: string, ms: number): boolean {
    const lane = this.#lanes.get(task)
    return lane?.running !== undefined && performance.now() - lane.dueAt > ms
  }

  #runIfDue(task: string, everyMs: number, work: () => Promise<void>, isUrgent = false): void {
    const lane = this.#lanes.get(task)
    if (lane?.running) return
    if (!lane || isUrgent || lane.dueAt <= performance.now()) void this.#run(task, everyMs, work)
  }

  /** It never rejects, and records a failure for the status. */
  async #run(task: string, everyMs: number, work: () => Promise<void>): Promise<void> {
    const lane = this.#lanes.get(task) ?? { dueAt: 0 }
    this.#lanes.set(task, lane)
    while (lane.running) await lane.running
    lane.dueAt = performance.now()
    const startedAtMs = Date.now()
    const end = (failure: string | undefined, pauseMs: number) => {
      Object.assign(lane, { failure, dueAt: performance.now() + pauseMs, running: undefined })
      if (failure === undefined) lane.doneAtMs = startedAtMs
    }
    lane.running = this.keeper
      .ready()
      .then(work)
      .then(
        () => end(undefined, everyMs),
        (error: unknown) => end(reasonOf(error), everyMs >= MINUTE_MS ? MINUTE_MS : 2 * TICK_MS),
      )
    await lane.running
  }

  async #warnOfNews(warn: (message: string) => unknown): Promise<void> {
    if (performance.now() - this.#warned.at < MINUTE_MS) return
    const { problems } = this.status()
    if (problems.join() === this.#warned.text) return
    this.#warned = { text: problems.join(), at: performance.now() }
    for (const problem of problems) await warn(`sealed values: ${problem}`)
  }
}

/** A connection that a failover has cut may never answer, and the next probe can get another. */
function withinTimeout<Result>(work: Promise<Result>, timeoutMs: number): Promise<Result> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('it does not respond')), timeoutMs)
    timer.unref()
    work.then(resolve, reject).finally(() => clearTimeout(timer))
  })
}

function copying(origin: string): string {
  return `copying the values of ${origin}`
}
