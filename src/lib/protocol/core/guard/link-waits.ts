/**
 * The waits that follow a start or a new link (protocol/guard.md, GUARD-7 and GUARD-18). The guard
 * takes silence for consent, but a signer without a link is silent whatever it knows.
 */
import type { SignerContext } from '../shared-signer-state.js'
import type { Rechecks } from './rechecks.js'
import { ResponseWait } from './response-wait.js'

/** How long a link may take to open, in Δ: a dial-back request, TCP, TLS and the handshake. */
export const LINK_OPENING_DELTAS = 16

export class LinkWaits {
  /** Whether this signer has not been connected to a quorum since its start in this epoch. */
  awaitsQuorum = false
  /** The pause of finality after the latest start or reconnection. */
  #latestPause: ResponseWait | undefined
  /** The signers whose connections have begun or extended the running pause of finality. */
  readonly #pausedBy = new Set<number>()
  /** The signers that have had no link since this signer's start in this epoch. */
  readonly #unlinked = new Set<number>()
  /** When those signers begin to count as cut off. */
  #linksDueAt = Number.NEGATIVE_INFINITY
  /** The wait for responses on the latest link that this signer was waiting for. */
  #latestLink: ResponseWait | undefined

  constructor(
    private readonly ctx: SignerContext,
    private readonly rechecks: Rechecks,
  ) {}

  /**
   * Suppose that this signer restarts, and its link to the honest signer H opens last. H may have
   * finalized a certificate meanwhile, but cannot object with it. If this signer announced a ballot
   * and accepted another value 2Δ later, the batch would be decided twice. It therefore waits for
   * each first link, until a signer without one counts as faulty.
   */
  start(): void {
    const { manifest, self, now, rules, isInSignerSet } = this.ctx
    this.#pause()
    for (const signer of manifest.signers.keys()) if (signer !== self) this.#unlinked.add(signer)
    this.#linksDueAt = now + LINK_OPENING_DELTAS * manifest.deltaMs
    this.awaitsQuorum = isInSignerSet && manifest.quorum > 1 && rules.quorumAwaited
  }

  /** The earliest time at which certificates may become final after a start or a reconnection. */
  get finalityResumesAt(): number {
    return this.#latestPause?.endsAt ?? 0
  }

  awaitsLinkTo(signer: number): boolean {
    return this.#unlinked.has(signer) && this.ctx.heardUntil < this.#linksDueAt
  }

  get awaitsAnyLink(): boolean {
    return this.#unlinked.size > 0 && this.ctx.heardUntil < this.#linksDueAt
  }

  /**
   * Returns the time by which every correct signer has responded to a NOTICE. While a link is
   * awaited, it returns the time at which to ask again.
   */
  answeredAt(notice: ResponseWait): number {
    const roundTripMs = 2 * this.ctx.manifest.deltaMs
    const answeredAt = Math.max(notice.endsAt, (this.#latestLink ?? notice).endsAt)
    if (this.#unlinked.size === 0) return answeredAt
    return Math.max(answeredAt, Math.min(this.#linksDueAt, this.ctx.now + roundTripMs))
  }

  /** Returns whether this signer pauses finality to hear what the other one has to repeat. */
  onConnected(signer: number): boolean {
    if (this.awaitsLinkTo(signer)) this.#latestLink = new ResponseWait(this.ctx).begin()
    this.#unlinked.delete(signer)
    const isPausing = this.#grantPause(signer)
    if (isPausing) this.#pause()
    if (this.awaitsQuorum && this.ctx.connected.size + 1 >= this.ctx.manifest.quorum) {
      this.awaitsQuorum = false
      this.#pause()
    }
    return isPausing
  }

  /**
   * A Byzantine signer that reconnected every 2Δ would keep all certificates provisional. Each
   * signer therefore gets one pause per recovery timeout, and can extend a pause only once.
   */
  #grantPause(signer: number): boolean {
    const { heardUntil, manifest, rules } = this.ctx
    if (heardUntil >= this.finalityResumesAt) this.#pausedBy.clear()
    if (!rules.settling || this.#pausedBy.has(signer)) return false
    if (!this.ctx.passesRateLimit('settling', signer, manifest.timing.recoveryTimeoutMs)) return false
    this.#pausedBy.add(signer)
    return true
  }

  /** Keeps certificates provisional for one round trip, so that missed notices can arrive first. */
  #pause(): void {
    const { waits, rules } = this.ctx
    if (!rules.settling) return
    this.#latestPause = new ResponseWait(this.ctx)
    this.#latestPause.begin(() => waits.set('settled', this.finalityResumesAt, () => this.#recheck()))
  }

  /**
   * While a link is awaited, a fast certificate becomes final as soon as this signer has caught up.
   * No event reports that, so the check repeats.
   */
  #recheck(): void {
    const { waits, now, heardUntil, manifest } = this.ctx
    // A later pause may have been waiting for the disk when this timer was set.
    if (heardUntil < this.finalityResumesAt) return waits.set('settled', this.finalityResumesAt, () => this.#recheck())
    if (this.awaitsAnyLink)
      waits.set('settled', Math.min(this.#linksDueAt, now + 2 * manifest.deltaMs), () => this.#recheck())
    this.rechecks.recheckAll()
  }
}
