/**
 * Waits until the signers have prepared an upgrade, and finds out directly before its submission whether it would
 * fail. A claim counts once so many signers make it that one of them is honest. Fewer signers can delay the upgrade
 * for a limited time, but can neither vouch for it, nor stop it if other signers or a rehearsal contradict them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { listOf } from '../../../base/normalize-user-input.js'
import type { PreparationStatus } from '../../../protocol/contract/machine-status.js'
import { describeFailedEntries, quoteReason } from '../status/upgrade-progress.js'

const TIMING = {
  pollMs: 250,
  progressMs: 5000,
  /** Once a quorum has covered all entries, the command waits until no progress has been made for this long. */
  stragglerMs: 30_000,
}

/** What one signer says about the upgrade's file. */
export interface SignerPreparation extends PreparationStatus {
  name: string
}

export interface UpgradeCheckOptions {
  /** Asks the signers. Those that are not up to date, or say nothing about this file, are left out. */
  poll(): Promise<SignerPreparation[]>
  /** Throws `CHECK_FAILED` if the upgrade fails on a fresh copy. Returns the reason if it cannot be rehearsed. */
  rehearse(distrusted: readonly string[]): Promise<string | undefined>
  /** How many signers must make a claim, and how many must be ready for writes not to wait. */
  witnesses: number
  quorum: number
  /** How long to wait while the preparation makes no progress. */
  timeoutMs: number
  /** Whether the operator accepts the risk of a halt. The check then neither rehearses nor refuses. */
  onlyWarns: boolean
  signal: AbortSignal
  progress(line: string): void
  warn(line: string): void
  timing?: typeof TIMING
}

export class UpgradeCheck {
  readonly #timing: typeof TIMING
  #reportedAt = Number.NEGATIVE_INFINITY
  /** Only the progress of an honest signer restarts the timeout, or one signer could do so a hundred times. */
  readonly #honest = new Progress()
  readonly #slowest = new Progress()

  constructor(private readonly options: UpgradeCheckOptions) {
    this.#timing = options.timing ?? TIMING
  }

  /** Returns the last answers. Throws `CHECK_FAILED` if the upgrade would fail. */
  async awaitPreparation(): Promise<SignerPreparation[]> {
    const { poll, witnesses, onlyWarns, signal } = this.options
    for (let wasFailing = false; ; await this.#pause()) {
      const answers = await poll()
      signal.throwIfAborted()
      const failing = inState(answers, 'failing')
      // A signer may not have seen a write of the last moment yet, whether that breaks an entry or corrects it.
      const needsSecondLook: boolean = failing.length > 0 && !wasFailing
      wasFailing = failing.length > 0
      if (needsSecondLook) continue
      if (failing.length >= witnesses && onlyWarns) return answers
      if (failing.length >= witnesses) throw wouldFail(failing, 'Correct the data or the file, and try again')
      if (!this.#shouldWait(answers)) return answers
      this.#reportProgress(answers)
    }
  }

  /** Submit the upgrade as soon as this resolves. Throws like `awaitPreparation`. */
  async confirm(): Promise<void> {
    const { witnesses, onlyWarns, rehearse, warn } = this.options
    if (onlyWarns) return this.#warnOfUnprepared(await this.awaitPreparation())
    /** The signers whose claim of a failure a rehearsal has contradicted. Each can cause only one rehearsal. */
    const refuted: string[] = []
    for (let isRehearsed = false; ; isRehearsed = true) {
      const answers = await this.awaitPreparation()
      const claims = inState(answers, 'failing').filter(({ name }) => !refuted.includes(name))
      const isVouchedFor = inState(answers, 'ready', 'unneeded').length >= witnesses
      if (isVouchedFor || (isRehearsed && claims.length === 0)) return this.#warnOfUnprepared(answers)
      refuted.push(...claims.map(({ name }) => name))
      const obstacle = await rehearse(refuted)
      if (obstacle === undefined) continue
      if (claims.length > 0) throw wouldFail(claims, `Too few signers confirm that, and ${obstacle}`)
      warn(`too few signers have checked the upgrade on the present state, and ${obstacle}`)
      return this.#warnOfUnprepared(answers)
    }
  }

  /** The wait ends without an error, or customers could prevent every upgrade by writing faster than it is prepared. */
  #shouldWait(answers: readonly SignerPreparation[]): boolean {
    const { witnesses, quorum, timeoutMs } = this.options
    const preparing = inState(answers, 'preparing')
    if (preparing.length === 0) return false
    const percents = preparing.map(({ percent }) => percent).sort((a, b) => b - a)
    this.#honest.note(percents[witnesses - 1] ?? 0)
    this.#slowest.note(Math.min(...percents))
    const scanning = percents.filter((percent) => percent < 100).length
    const hasQuorumFinished = answers.length - scanning >= quorum
    if (hasQuorumFinished && this.#slowest.stalledMs >= this.#timing.stragglerMs) return false
    return this.#honest.stalledMs < timeoutMs
  }

  #reportProgress(answers: readonly SignerPreparation[]): void {
    if (performance.now() - this.#reportedAt < this.#timing.progressMs) return
    const isFirst = this.#reportedAt < 0
    this.#reportedAt = performance.now()
    this.options.progress(isFirst ? 'Waiting for the signers to prepare the upgrade' : `  ${describeProgress(answers)}`)
  }

  #warnOfUnprepared(answers: readonly SignerPreparation[]): void {
    const { warn } = this.options
    const unable = inState(answers, 'unable')
    for (const reason of new Set(unable.map((one) => one.reason))) {
      const names = namesOf(unable.filter((one) => one.reason === reason))
      warn(`${names} cannot prepare, and will execute nothing while migrating: ${quoteReason(reason)}`)
    }
    const [late, failing] = [inState(answers, 'preparing'), inState(answers, 'failing')]
    if (late.length > 0) warn(`the rest of the migration will run at the upgrade: ${describeProgress(late)}`)
    if (failing.length > 0) warn(`nodes may halt at the upgrade. ${describeClaims(failing)}`)
  }

  #pause(): Promise<void> {
    return sleep(this.#timing.pollMs, undefined, { signal: this.options.signal })
  }
}

/** Measures for how long a percentage has not risen. */
class Progress {
  #percent = -1
  #risenAt = 0

  get stalledMs(): number {
    return performance.now() - this.#risenAt
  }

  note(percent: number): void {
    if (percent <= this.#percent) return
    this.#percent = percent
    this.#risenAt = performance.now()
  }
}

function inState(answers: readonly SignerPreparation[], ...states: PreparationStatus['state'][]): SignerPreparation[] {
  return answers.filter(({ state }) => states.includes(state))
}

function namesOf(answers: readonly SignerPreparation[]): string {
  return listOf(answers.map(({ name }) => name).sort())
}

function describeProgress(answers: readonly SignerPreparation[]): string {
  return answers
    .map(({ name, state, percent }) => `${name} ${state === 'preparing' ? `${percent} %` : state}`)
    .join(', ')
}

function describeClaims(failing: readonly SignerPreparation[]): string {
  return `According to ${namesOf(failing)}, the migration fails on ${describeFailedEntries(failing).join('; ')}`
}

function wouldFail(failing: readonly SignerPreparation[], advice: string): MusigError {
  return new MusigError(
    'CHECK_FAILED',
    `nothing was ordered, because the upgrade would halt the cluster. ${describeClaims(failing)}. ${advice}`,
  )
}
