/**
 * Asks the other signers for their logs while a committed batch waits for earlier ones (SYNC-29).
 * A Byzantine root signer can send a certificate to all signers but one. That signer would otherwise
 * wait for the periodic comparison of logs or for a recovery, and so would the clients that need its results.
 */
import type { Id } from '../../../base/bytes.js'
import type { NodeContext } from '../node-context.js'

export class WithheldCertificates {
  /** When each waiting batch was committed, for as long as that wait causes requests. */
  readonly #committedAt = new Map<Id, number>()

  /** `askNext` requests the log of the next connected signer in round-robin order. */
  constructor(
    private readonly ctx: NodeContext,
    private readonly askNext: () => void,
  ) {}

  /** Notes that a batch has been committed, and cannot be executed yet. */
  onWaiting(batchId: Id): void {
    if (!this.ctx.manifest.hasLockRound) return
    this.#committedAt.set(batchId, this.ctx.now)
    this.#checkLater()
  }

  /** Most waits end sooner, because the certificate is on its way. */
  get #pauseMs(): number {
    return Math.max(1, this.ctx.manifest.timing.catchUpWaitMs)
  }

  #checkLater(): void {
    const { timers, now } = this.ctx
    timers.setIfEarlier('withheld certificates', now + this.#pauseMs, () => this.#check())
  }

  /** Each wait counts by itself, so a batch that waits for long cannot hide the later ones. */
  #check(): void {
    const { journal, connected, now } = this.ctx
    let isDue = false
    for (const [batchId, since] of this.#committedAt) {
      const hasHadRound = now >= since + (connected.size + 1) * this.#pauseMs
      if (hasHadRound || !journal.waiting.has(batchId)) this.#committedAt.delete(batchId)
      else if (now >= since + this.#pauseMs) isDue = true
    }
    if (isDue) this.askNext()
    if (this.#committedAt.size > 0) this.#checkLater()
  }
}
