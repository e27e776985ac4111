/**
 * Ends a stall without knowing its cause (protocol/backstop.md). While a batch is overdue, the
 * signers take turns to ignore f of their number, by a rota that depends only on the clock. In one
 * turn they ignore all Byzantine signers, and only have to recover from crashes. Ignoring a signer
 * is a network delay, so this is safe only without the synchrony guard.
 */
import { inChunks } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Ballots } from './ballots.js'
import type { IgnoredSigners } from './ignored-signers.js'
import { type Stall, StallDetector, type StallSuspect } from './stall-detector.js'

/** Durations, in recovery timeouts. A turn begins with a cut, and everybody is heard after it. */
const ANNOUNCE_TIMEOUTS = 2
const TURN_TIMEOUTS = 3
const MIN_REST_TIMEOUTS = 36
/**
 * A cut is shorter than the default time bound. A held batch would otherwise become untimely, and
 * its honest root signer would propose nothing more until its stalled batch is executed (TIME-15).
 */
const CUT_TIMEOUTS = 1.8
/** The rota begins this many turns into a stall, which lets a slow honest ballot finish first. */
const TURNS_BEFORE_ROTA = 3
/** These turns allow for signers that have noticed the stall at different times. */
const SPARE_TURNS = 2
/** Durations, in hop timeouts: of a ballot during a cut, and between two checks. */
const BALLOT_HOPS = 3
const CHECK_HOPS = 1 / 2

export interface IgnoredSigner {
  readonly signer: number
  /**
   * `order` is the public name of a mute. `rota` says nothing against the signer, because every
   * signer has its turn.
   */
  readonly reason: 'order' | 'suspect' | 'rota'
}

/** What the backstop sees and does, as of its last check. */
export interface BackstopState {
  readonly stall: Stall | undefined
  readonly ignored: readonly IgnoredSigner[]
  /** The muted signers that are heard, because the quorum needs them. */
  readonly skippedMutes: readonly number[]
  /** Empty unless there is a stall. */
  readonly suspects: readonly StallSuspect[]
  /** How often this signer has begun to ignore others without a mute, in this epoch and run. */
  readonly cuts: number
}

interface Turn {
  readonly cut: readonly IgnoredSigner[]
  readonly endsAt: number
}

/** Returns all sets of f signers. With f > 2 they are too many, and only cover each signer once. */
export function rotaOf(n: number, f: number): number[][] {
  const all = [...Array(n).keys()]
  if (f !== 2) return [...inChunks(all, f)].map((set) => [...set])
  // Neighbours come first, so that a single signer is soon in a set.
  return all.slice(1).flatMap((gap) => all.slice(gap).map((signer) => [signer - gap, signer]))
}

export class Backstop {
  readonly #detector: StallDetector
  /** The signers that the operator has muted, which means ordered this signer to ignore. */
  readonly #mutedUntil = new Map<number, number>()
  #turn: Turn | undefined
  /** The signers of the current cut, which may include this one, and since when. */
  #cut = { signers: '', since: 0 }
  #state: BackstopState = { stall: undefined, ignored: [], skippedMutes: [], suspects: [], cuts: 0 }
  #checkedAt = 0

  constructor(
    private readonly ctx: SignerContext,
    private readonly ballots: Ballots,
    private readonly links: IgnoredSigners,
  ) {
    this.#detector = new StallDetector(ctx, ballots)
  }

  get state(): BackstopState {
    return this.#state
  }

  /** Ignores a signer for the operator. A duration of 0 ends that. */
  mute(signer: number, durationMs: number): void {
    const { manifest, self, now } = this.ctx
    if (!manifest.hasLockRound || signer === self || !manifest.signers[signer]) return
    this.#mutedUntil.set(signer, now + durationMs)
    this.#check()
  }

  /** A mute applies as soon as a quorum of voting signers is linked without its signer. */
  onLinkChanged(): void {
    if (this.#mutedUntil.size > 0) this.#check()
  }

  /** Keeps the timer running while there is anything to watch. No message can postpone it. */
  watch(): void {
    const { journal, timers, now, manifest } = this.ctx
    const batches = this.#isEnabled ? journal.undecided.size + journal.waiting.size + this.#detector.waits.size : 0
    if (batches + this.#mutedUntil.size > 0)
      timers.setIfEarlier('backstop', now + CHECK_HOPS * manifest.timing.hopTimeoutMs, () => this.#check())
  }

  get #isEnabled(): boolean {
    return this.ctx.manifest.hasLockRound && this.ctx.byzantineBound > 0 && this.ctx.rules.backstop
  }

  #check(): void {
    const { now, self, manifest } = this.ctx
    this.#measureWaits()
    const { stall } = this.#detector
    // A turn can outlast its stall, and others may have begun one before this signer does.
    if (stall) this.ctx.delaysExcusedUntil = now + TURN_TIMEOUTS * manifest.timing.recoveryTimeoutMs
    const suspects = stall ? this.#detector.suspects : []
    for (const [signer, until] of this.#mutedUntil) if (until <= now) this.#mutedUntil.delete(signer)
    const muted = [...this.#mutedUntil.keys()]
    const cut = this.#keepingQuorum([...because('order', muted), ...this.#cutOfTurn(stall, suspects)])
    const signers = signersOf(cut).join()
    if (signers !== this.#cut.signers) this.#cut = { signers, since: now }
    const ignored = cut.filter(({ signer }) => signer !== self)
    const skippedMutes = muted.filter((signer) => !signersOf(ignored).includes(signer))
    const isNewCut = ignored.some(isAutomatic) && !this.#state.ignored.some(isAutomatic)
    this.#state = { stall, ignored, skippedMutes, suspects, cuts: this.#state.cuts + Number(isNewCut) }
    this.links.ignoreOnly(signersOf(ignored))
    this.#requestBallots(cut.length > 0)
    this.#report(suspects)
  }

  #measureWaits(): void {
    const { now, manifest, isNonVoting } = this.ctx
    // A signer that was paused has not yet read the messages that would have ended its waits.
    const elapsedMs = Math.min(now - this.#checkedAt, manifest.timing.recoveryTimeoutMs)
    this.#checkedAt = now
    if (this.#isEnabled && !isNonVoting && this.links.hasQuorumWithout([])) this.#detector.advance(elapsedMs)
    else this.#detector.reset()
  }

  /**
   * Returns whom the current turn ignores. A cut that works ends the stall with the oldest batches.
   * It still runs to its end, or the younger ones would have to wait for the next round.
   */
  #cutOfTurn(stall: Stall | undefined, suspects: readonly StallSuspect[]): readonly IgnoredSigner[] {
    const { now, manifest } = this.ctx
    const gapMs = (TURN_TIMEOUTS - CUT_TIMEOUTS) * manifest.timing.recoveryTimeoutMs
    if (this.#detector.waits.size === 0 || (this.#turn && now >= this.#turn.endsAt)) this.#turn = undefined
    if (stall) this.#turn ??= this.#beginTurn(stall, suspects)
    return this.#turn && now < this.#turn.endsAt - gapMs ? this.#turn.cut : []
  }

  /** The suspects are ignored only in the first turn, because the suspicion may be wrong. */
  #beginTurn({ waitedMs }: Stall, suspects: readonly StallSuspect[]): Turn | undefined {
    const { manifest, now, timeMs, byzantineBound } = this.ctx
    const { recoveryTimeoutMs } = manifest.timing
    const turnMs = TURN_TIMEOUTS * recoveryTimeoutMs
    const overdueMs = waitedMs - this.#detector.overdueAfterMs
    if (overdueMs < turnMs) {
      const cut = because('suspect', signersOf(suspects))
      return cut.length > 0 ? { cut, endsAt: now + turnMs - overdueMs } : undefined
    }
    const rotaMs = overdueMs - TURNS_BEFORE_ROTA * turnMs
    const rota = rotaOf(manifest.n, byzantineBound)
    // The cause may be a slow network, which needs time without any cut.
    const roundMs = (rota.length + SPARE_TURNS) * turnMs
    const restMs = Math.max(roundMs, MIN_REST_TIMEOUTS * recoveryTimeoutMs)
    if (rotaMs < 0 || rotaMs % (roundMs + restMs) >= roundMs) return undefined
    const number = Math.floor(timeMs / turnMs)
    const set = present(rota[number % rota.length], 'a turn of the rota')
    // While other signers are down, the quorum needs the last ones of the set, so these change.
    const first = Math.floor(number / rota.length) % set.length
    const cut = because('rota', [...set.slice(first), ...set.slice(0, first)])
    return { cut, endsAt: now + turnMs - (timeMs % turnMs) }
  }

  /**
   * Returns as many of these signers as a linked quorum can do without, the first ones first. A turn
   * ends by itself. A mute would stop all writes for as long as another signer cannot vote, and a
   * signer that has lost its store needs the muted one to vote again.
   */
  #keepingQuorum(wanted: readonly IgnoredSigner[]): IgnoredSigner[] {
    const cut = new Map<number, IgnoredSigner>()
    for (const one of wanted) {
      const nonVoting = isAutomatic(one) ? [] : this.links.nonVoting
      if (!cut.has(one.signer) && this.links.hasQuorumWithout([...cut.keys(), one.signer, ...nonVoting]))
        cut.set(one.signer, one)
    }
    return [...cut.values()]
  }

  /**
   * Announces old batches, and paces the ballots of public ones during a cut. This bypasses the
   * backoff, the window and the early recoveries, which an attacker may have left in any state.
   */
  #requestBallots(isCut: boolean): void {
    const { journal, manifest, self, connected, timeoutFactor, now } = this.ctx
    // A mute can last for days. On a slow network, a fixed limit would end every ballot in that time.
    const maxBallotMs = Math.max(
      BALLOT_HOPS * timeoutFactor * manifest.timing.hopTimeoutMs,
      (now - this.#cut.since) / 4,
    )
    const announceMs = ANNOUNCE_TIMEOUTS * manifest.timing.recoveryTimeoutMs
    const room = { paced: THRESHOLDS.recoveryWindow, announced: THRESHOLDS.recoveryWindow / 2 }
    for (const [batchId, { heldMs, publicMs, ballot, ballotMs }] of this.#detector.waits) {
      const known = heldMs > 0 && journal.undecided.has(batchId) && journal.get(batchId)
      if (!known || ballot !== this.ballots.ballotOf(batchId)) continue
      if (isCut && publicMs !== undefined) {
        const coordinator = this.ctx.coordinatorOf(known.batch, ballot)
        const isOver = ballotMs >= maxBallotMs || (coordinator !== self && !connected.has(coordinator))
        if (isOver && room.paced-- > 0) this.ballots.requestNextBallot(known)
      }
      if (heldMs >= announceMs && this.ballots.requestedBallotOf(batchId) === 0 && room.announced-- > 0)
        this.ballots.requestBallot(known, Math.max(1, ballot))
    }
  }

  #report(suspects: readonly StallSuspect[]): void {
    const turnMs = TURN_TIMEOUTS * this.ctx.manifest.timing.recoveryTimeoutMs
    for (const { signer, isProved } of suspects)
      if (!isProved && this.ctx.passesRateLimit('stall report', signer, turnMs))
        this.ctx.suspect(signer, 'stalled-batches', 'many of its batches stay undecided during a stall')
  }
}

function because(reason: IgnoredSigner['reason'], signers: readonly number[]): IgnoredSigner[] {
  return signers.map((signer) => ({ signer, reason }))
}

function signersOf(entries: readonly { signer: number }[]): number[] {
  return entries.map(({ signer }) => signer)
}

function isAutomatic({ reason }: IgnoredSigner): boolean {
  return reason !== 'order'
}
