/**
 * Finds the children in deep trees that are late again and again (protocol/ballot-0.md, *Late
 * children*). The timeout of VOTE-5 has to allow for a slow uplink, so a child that responds just
 * before it could hold back the signatures of a whole subtree in every phase. This file compares each
 * response with those of the other children instead. Being late is no fault, and causes no suspicion.
 */
import { getOrAdd } from '../../../base/collections.js'
import { present } from '../../../base/errors.js'
import type { SignerContext } from '../shared-signer-state.js'
import type { Phase, Round } from './round-state.js'

/** A child's allowance is this many usual times. With a smaller one, a busy child would count as late. */
const MARGIN = 3
/** The usual time follows this many of the latest responses. */
const SAMPLES = 16
/** The lateness, in allowances, beyond which a parent does not wait for a child. */
const TOLERATED_LATENESS = 10
/** Limits for how many timely responses a child that has recovered still counts as late. */
const MAX_LATENESS = 32
/** A bypassed child loses nothing by a quick response, so that response makes up for less. */
const CREDIT_WHILE_LATE = 1 / 4

export class LateChildren {
  /** For each signer, by how many allowances its responses have exceeded theirs. Quick ones reduce that. */
  readonly #lateness = new Map<number, number>()
  /** The latest response times for each level of a subtree, by the size class of their request. */
  readonly #samplesMs = new Map<number, number[]>()

  constructor(private readonly ctx: SignerContext) {}

  /**
   * Whether a signer is late, and the connected signers that are less late form a quorum. A signer that
   * the quorum needs is waited for in any case, so bypassing it would only cost copies of each batch.
   */
  has(signer: number): boolean {
    const { connected, manifest, rules } = this.ctx
    const lateness = this.#latenessOf(signer)
    if (lateness <= TOLERATED_LATENESS || !rules.lateChildrenSkipped) return false
    const isLessLate = (other: number): boolean => (this.#latenessOf(other) - lateness || other - signer) < 0
    return [...connected].filter(isLessLate).length + 1 >= manifest.quorum
  }

  /** `readyAt` is the time from which the child may sign. In a flat tree, no parent holds anything back. */
  onRequested(round: Round, phase: Phase, child: number, readyAt: number): void {
    if (round.tree.depthBelow(round.tree.root) > 1) round.aggregatorOf(phase).unmeasuredSince.set(child, readyAt)
  }

  /** Measures the first response to a request, even if the round no longer needs it. */
  onResponse(round: Round, phase: Phase, child: number): void {
    const levelMs = this.#takeLevelMs(round, phase, child)
    if (levelMs === undefined) return
    const samplesMs = getOrAdd(this.#samplesMs, sizeClassOf(round, phase), () => [])
    if (samplesMs.push(levelMs) > SAMPLES) samplesMs.shift()
    this.#add(child, levelMs / this.#allowanceMs(round, phase) - 1)
  }

  /**
   * Measures for how long the round has needed further shares of a child's subtree. A Byzantine child
   * could otherwise respond at once without them.
   */
  onLateShares(round: Round, phase: Phase, child: number): void {
    const levelMs = this.#takeLevelMs(round, phase, child)
    if (levelMs !== undefined) this.#add(child, levelMs / this.#allowanceMs(round, phase))
  }

  /**
   * Returns the unmeasured wait for a child, for each level of its subtree. The time after the timeout
   * of VOTE-5 has delayed nobody, and does not count, so that one long pause does not make a child late.
   */
  #takeLevelMs(round: Round, phase: Phase, child: number): number | undefined {
    const { now, manifest } = this.ctx
    const { unmeasuredSince } = round.aggregatorOf(phase)
    const since = unmeasuredSince.get(child)
    if (since === undefined) return undefined
    unmeasuredSince.set(child, Math.max(since, now))
    const levelMs = Math.max(0, now - since) / (round.tree.depthBelow(child) + 1)
    return Math.min(levelMs, manifest.timing.hopTimeoutMs, this.ctx.levelWaitMs(round.batch))
  }

  /**
   * The usual time is the one within which a third of the responses came. The median would often be
   * that of a late child, or of a parent that waits for one. It is at least the round trip that a quorum
   * needs, or the signers of other regions would all be late.
   */
  #allowanceMs(round: Round, phase: Phase): number {
    const { usualResponseMs, manifest } = this.ctx
    const samplesMs = (this.#samplesMs.get(sizeClassOf(round, phase)) ?? [0]).toSorted((a, b) => a - b)
    const usualMs = present(samplesMs[Math.floor(samplesMs.length / 3)], 'a response time')
    return Math.max(MARGIN * usualMs, MARGIN * usualResponseMs, manifest.timing.orderWaitMs, 1)
  }

  #add(signer: number, allowances: number): void {
    const lateness = this.#latenessOf(signer)
    const weight = allowances < 0 && lateness > TOLERATED_LATENESS ? CREDIT_WHILE_LATE : 1
    this.#lateness.set(signer, Math.min(MAX_LATENESS, Math.max(0, lateness + weight * allowances)))
  }

  #latenessOf(signer: number): number {
    return this.#lateness.get(signer) ?? 0
  }
}

/** Only PROPOSE carries the batch. On a slow uplink, a large one must not be compared with small ones. */
function sizeClassOf({ batch }: Round, phase: Phase): number {
  return phase === 'vote' ? Math.ceil(Math.log2(batch.bytes.length)) : 0
}
