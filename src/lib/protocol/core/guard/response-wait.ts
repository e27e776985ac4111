/**
 * The 2Δ for which the guard waits before it takes silence for consent (protocol/guard.md, GUARD-48).
 * A question can queue behind a disk write. If the wait began when it was queued, a slow disk could
 * use up the whole wait before any other signer had heard the question.
 */
import type { SignerContext } from '../shared-signer-state.js'

export class ResponseWait {
  #sentAt: number | undefined

  constructor(
    private readonly ctx: SignerContext,
    private readonly roundTrips = 1,
  ) {}

  /** Begins the wait once the messages of the current step have left, and then calls `onBegun`. */
  begin(onBegun?: () => void): this {
    this.ctx.afterSending(() => {
      this.#sentAt = this.ctx.now
      onBegun?.()
    })
    return this
  }

  /** When the wait ends. Until it has begun, this is the earliest possible end, at which to ask again. */
  get endsAt(): number {
    return (this.#sentAt ?? this.ctx.now) + 2 * this.roundTrips * this.ctx.manifest.deltaMs
  }

  get isOver(): boolean {
    return this.ctx.heardUntil >= this.endsAt
  }
}
