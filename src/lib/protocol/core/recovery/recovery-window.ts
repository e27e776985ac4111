/**
 * Limits the batches for which a signer's progress timeouts request ballots at one time
 * (protocol/recovery.md, TIMEOUT-14). The oldest batches go first, so that the signers mostly
 * choose the same ones. The window also moves on by itself, because they may not.
 */
import type { Id } from '../../../base/bytes.js'
import { THRESHOLDS } from '../../model/thresholds.js'
import type { SignerContext } from '../shared-signer-state.js'

export class RecoveryWindow {
  /** The undecided batches. The first ones are the window. */
  readonly #line = new Set<Id>()
  /** The batches that have timed out behind the window. */
  readonly #waiting = new Set<Id>()

  constructor(
    private readonly ctx: SignerContext,
    private readonly onTurn: (batchId: Id) => void,
  ) {}

  isWaiting(batchId: Id): boolean {
    return this.#waiting.has(batchId)
  }

  /** Notes that a batch has arrived or made progress. It keeps its place in the line. */
  onTimerStarted(batchId: Id): void {
    if (this.ctx.journal.undecided.has(batchId)) this.#line.add(batchId)
    this.#waiting.delete(batchId)
  }

  /** Whether a batch that has timed out may be recovered now. If not, `onTurn` follows later. */
  admits(batchId: Id): boolean {
    this.#line.add(batchId)
    if (this.#window().includes(batchId)) return true
    this.#waiting.add(batchId)
    if (!this.ctx.timers.has('recovery window')) this.#moveOnLater()
    return false
  }

  onBatchCommitted(batchId: Id): void {
    this.#line.delete(batchId)
    this.#waiting.delete(batchId)
    if (this.#waiting.size > 0) this.ctx.timers.setIfEarlier('recovery turns', this.ctx.now, () => this.#giveTurns())
  }

  #window(): Id[] {
    const window: Id[] = []
    for (const batchId of this.#line) if (window.push(batchId) === THRESHOLDS.recoveryWindow) break
    return window
  }

  #giveTurns(): void {
    for (const batchId of this.#window()) if (this.#waiting.delete(batchId)) this.onTurn(batchId)
  }

  #moveOnLater(): void {
    const window = this.#window()
    this.ctx.setAdaptiveTimer('recovery window', this.ctx.manifest.timing.recoveryTimeoutMs, () => {
      if (this.#waiting.size === 0) return
      for (const batchId of window) if (this.#line.delete(batchId)) this.#line.add(batchId)
      this.#moveOnLater()
      this.#giveTurns()
    })
  }
}
