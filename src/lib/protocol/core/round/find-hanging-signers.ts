/**
 * Finds the signers that hold up a late round in a large cluster (protocol/ballot-0.md, *Finding a
 * hanging signer*). A parent cannot tell a child that hangs from a child that waits for its own
 * children, so its timeout has to cover every level below. This file asks the child with an ASK
 * message instead, to which a running signer responds at once.
 */
import { isLargeCluster } from '../../model/large-cluster.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Phase, Round } from './round-state.js'

/** The wait for a response is this many times the usual response time. */
const MARGIN = 4
/** The shortest wait for a response, as a fraction of `hopTimeoutMs`. The longest is the whole. */
const MIN_WAIT_HOPS = 1 / 8
/** The weight of the latest measurement in the usual response time. */
const LATEST_WEIGHT = 1 / 4

export class HangDetector {
  /** A moving average of the time that other signers took to respond to ASK. */
  #usualResponseMs = 0

  /** `onHang` is called for a signer that is still awaited and has not responded to ASK in time. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly onHang: (round: Round, phase: Phase, signer: number) => void,
  ) {}

  /** An ASK and its response queue up behind the copies of the batch, and behind NOTICE messages. */
  #waitMs({ batch }: Round): number {
    const { hopTimeoutMs } = this.ctx.manifest.timing
    const shortestMs = Math.max(
      MIN_WAIT_HOPS * hopTimeoutMs,
      this.ctx.transferWaitMs(batch),
      this.ctx.conflictWaitMs(batch),
    )
    return Math.min(hopTimeoutMs, Math.max(shortestMs, MARGIN * this.#usualResponseMs))
  }

  /**
   * Called after this signer has requested a phase's signatures from `signer`. `extraMs` is the
   * time for which every signer waits before it signs.
   */
  onRequested(round: Round, phase: Phase, signer: number, extraMs: number): void {
    const { manifest, self, timers, now } = this.ctx
    if (round.aggregatorOf(phase).isLate) this.#ask(round, phase, signer)
    else if (round.batch.initiator === self && isLargeCluster(manifest))
      timers.setIfEarlier(`late ${phase} ${round.batch.id}`, now + extraMs + 2 * this.#waitMs(round), () =>
        this.markLate(round, phase),
      )
  }

  /** Asks the signers that this signer waits for, now or later in the phase, whether they run. */
  markLate(round: Round, phase: Phase): void {
    const aggregator = round.aggregatorOf(phase)
    if (aggregator.isLate || round.passed || !isLargeCluster(this.ctx.manifest)) return
    aggregator.isLate = true
    for (const signer of aggregator.awaiting) this.#ask(round, phase, signer)
  }

  #ask(round: Round, phase: Phase, signer: number): void {
    const { timers, now } = this.ctx
    const { awaiting, askedAt } = round.aggregatorOf(phase)
    askedAt.set(signer, now)
    this.ctx.send(signer, { type: 'ask', batchId: round.batch.id, phase, ballot: 0 })
    timers.set(`asked ${phase} ${round.batch.id} ${signer}`, now + this.#waitMs(round), () => {
      if (awaiting.has(signer) && askedAt.has(signer)) this.onHang(round, phase, signer)
    })
  }

  /**
   * Measures the response time if a SHARES message responds to this file's ASK, however late.
   */
  onShares(round: Round, from: number): void {
    const { now, manifest } = this.ctx
    for (const { askedAt } of [round.votes, round.endorsements, round.accepts]) {
      const at = askedAt.get(from)
      if (at === undefined) continue
      askedAt.delete(from)
      const tookMs = Math.min(now - at, manifest.timing.hopTimeoutMs)
      this.#usualResponseMs += LATEST_WEIGHT * (tookMs - this.#usualResponseMs)
      return
    }
  }
}
