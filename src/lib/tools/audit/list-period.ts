/**
 * Decides which transactions belong to the period of a list, and how much time a verified history
 * covers (protocol/histories.md, *The period of a list*).
 */
import { MusigError } from '../../base/errors.js'
import { timeText } from '../../base/time.js'
import type { Journal } from '../../protocol/core/journal/journal.js'
import type { OrderedBatch } from '../../protocol/core/ordered-batch.js'
import { canBeUntimely, checksTimestamps, timestampMsOf } from '../../protocol/model/batch-time.js'
import { decodeReconfiguration, type ReconfigurationStep } from '../../protocol/model/reconfiguration.js'
import type { HistoryList, HistoryOptions } from './history-verdict.js'

type Bounds = Pick<HistoryOptions, 'sinceMs' | 'untilMs'>

/** The time of a reconfiguration. It is final only at the end, because a later batch can lower it. */
export interface StepTime {
  timeMs: number
}

/** Throws `BAD_INPUT` unless the times describe the period of a list. */
export function checkPeriod({ sinceMs, untilMs, listFile }: Bounds & Pick<HistoryOptions, 'listFile'>): void {
  for (const [name, timeMs] of Object.entries({ sinceMs, untilMs })) {
    if (timeMs === undefined) continue
    if (listFile === undefined) throw new MusigError('BAD_INPUT', `${name} limits only a list; give listFile too`)
    if (!Number.isInteger(timeMs) || Number.isNaN(new Date(timeMs).getTime()))
      throw new MusigError('BAD_INPUT', `${name} is ${timeMs}; give a time in Unix milliseconds, as from Date.parse`)
  }
  if (sinceMs !== undefined && untilMs !== undefined && sinceMs >= untilMs)
    throw new MusigError(
      'BAD_INPUT',
      `the period from ${timeText(sinceMs, 'ms')} to before ${timeText(untilMs, 'ms')} is empty; give an end that is after the start`,
    )
}

export class ListPeriod {
  readonly #manifest: Journal['manifest']
  /** The latest renewal shows that every later transaction has at least this time. */
  #earliestMs: number
  /** No transaction of an earlier epoch has this time or a later one. Undefined until that is known. */
  #coveredSinceMs: number | undefined
  /** How far the covered time begins after the first checked batch, if the base does not tell its start. */
  #startMarginMs = 0
  /** No transaction of a later epoch has an earlier time. */
  #coveredUntilMs: number
  /** The reconfigurations that no batch with a checked time has followed yet. */
  #unboundedSteps: StepTime[] = []

  /**
   * The journal must be at the start of the first epoch of the audit. `mayFollowKeyless` says whether a
   * base may list transactions without keys.
   */
  constructor(
    { manifest, logs, epochs }: Pick<Journal, 'manifest' | 'logs' | 'epochs'>,
    readonly bounds: Bounds,
    mayFollowKeyless: boolean,
  ) {
    this.#manifest = manifest
    this.#earliestMs = this.#earliestAfter(epochs.renewedAt)
    this.#coveredUntilMs = logs.epochStartTimeMs
    const steps = epochs.reconfigurations.slice(-2).map(({ transaction }) => decodeReconfiguration(transaction).step)
    if (steps.length === 0) this.#coveredSinceMs = 0
    // A base lacks the times of such transactions, and they can follow the cut-off. Only a checked
    // timestamp shows when their epoch had ended, and it may be early by the time bound.
    else if (mayFollowKeyless)
      this.#startMarginMs = checksTimestamps(manifest) ? (manifest.timeBoundMs ?? 0) : Number.POSITIVE_INFINITY
    // A base does not tell when a recent step such as an upgrade was made, so the list could lack it.
    else if (steps.every(({ type }) => type === 'renew'))
      this.#coveredSinceMs = Math.max(logs.epochStartTimeMs + 1, 1000 * epochs.renewedAt)
  }

  /**
   * A quorum has approved that the cut-off time of a renewal has passed. With fair order that proves
   * nothing, because a waiting transaction keeps its arrival time in the next epoch (REPORT-4).
   */
  #earliestAfter(cutOffSeconds: number): number {
    return checksTimestamps(this.#manifest) ? 1000 * cutOffSeconds - (this.#manifest.timeBoundMs ?? 0) : 0
  }

  /**
   * Returns the time at which a transaction of the next batch counts. No other signer checks the
   * timestamp of a reconfiguration or of a batch without keys, so it cannot count as earlier than what
   * it follows. Otherwise one signer could date it into a period that an earlier audit has covered.
   */
  timeOf({ batch, timeMs, timesMs }: OrderedBatch, index: number): number {
    if (timeMs !== undefined && canBeUntimely(batch.keys)) return timesMs?.[index] ?? timeMs
    return Math.max(timestampMsOf(batch), timeMs ?? 0, this.#earliestMs)
  }

  includes(timeMs: number): boolean {
    const { sinceMs = timeMs, untilMs = Number.POSITIVE_INFINITY } = this.bounds
    return sinceMs <= timeMs && timeMs < untilMs
  }

  /** Takes note of a committed batch that is no reconfiguration. */
  onBatch({ batch, timeMs, value }: OrderedBatch): void {
    if (timeMs === undefined || !canBeUntimely(batch.keys) || value.untimely) return
    this.#coveredSinceMs ??= timeMs + this.#startMarginMs + 1
    this.#coveredUntilMs = Math.max(this.#coveredUntilMs, timeMs)
    // Otherwise one signer could keep an upgrade out of every list, by dating it far ahead.
    for (const step of this.#unboundedSteps) step.timeMs = Math.min(step.timeMs, timeMs)
    this.#unboundedSteps = []
  }

  /** Takes note of a committed reconfiguration, and returns its time. */
  onStep(executed: OrderedBatch, step: ReconfigurationStep): StepTime {
    if (step.type === 'renew') {
      this.#earliestMs = Math.max(this.#earliestMs, this.#earliestAfter(step.time))
      // This shows how long a cluster was idle, unless an earlier step with a later date may be missing from that time.
      if (this.#unboundedSteps.every(({ timeMs }) => timeMs <= 1000 * step.time))
        this.#coveredUntilMs = Math.max(this.#coveredUntilMs, this.#earliestMs)
    }
    const time = { timeMs: this.timeOf(executed, 0) }
    this.#unboundedSteps.push(time)
    return time
  }

  describe(): Pick<HistoryList, 'sinceMs' | 'untilMs' | 'covered' | 'isCovered'> {
    const { sinceMs = null, untilMs = null } = this.bounds
    const covered = this.#covered
    const isWithin = (timeMs: number | null): boolean =>
      timeMs === null || (covered !== null && covered.sinceMs <= Math.max(0, timeMs) && timeMs <= covered.untilMs)
    return { sinceMs, untilMs, covered, isCovered: isWithin(sinceMs) && isWithin(untilMs) }
  }

  /** Without a time bound, a transaction of any other epoch can have any time. */
  get #covered(): HistoryList['covered'] {
    const [sinceMs, untilMs] = [this.#coveredSinceMs, this.#coveredUntilMs]
    const isBounded = this.#manifest.timeBoundMs !== undefined
    return !isBounded || sinceMs === undefined || sinceMs >= untilMs ? null : { sinceMs, untilMs }
  }
}
