/**
 * Extends the executed prefixes while nobody reads (protocol/reads.md, READ-34). The first read of a
 * range would otherwise need a round trip for every page of the epoch's batches.
 */
import { LIMITS } from '../../model/protocol-limits.js'
import type { NodeContext } from '../node-context.js'

/** Limits the work after a restart, and the work that a signer causes with an endless log. */
const REQUESTS_PER_HOP_TIMEOUT = 50

export class PrefixRefresher {
  /** The length of this node's own log when it last asked each signer. */
  readonly #askedAt = new Map<number, number>()
  readonly #due = new Set<number>()

  constructor(
    private readonly ctx: NodeContext,
    private readonly request: (signer: number) => void,
  ) {}

  onRequested(signer: number): void {
    this.#askedAt.set(signer, this.ctx.journal.logs.count)
    this.#due.delete(signer)
  }

  /** The signer may have restarted, which makes its prefix empty. */
  onConnected(signer: number): void {
    this.#askedAt.delete(signer)
    this.#check(signer)
  }

  onBatchesExecuted(): void {
    for (const signer of this.ctx.connected) this.#check(signer)
  }

  /** Asks a signer for the next part of its log, after the signers that are already waiting. */
  schedule(signer: number): void {
    this.#due.add(signer)
    this.#setTimer()
  }

  #check(signer: number): void {
    const { logs, epochStartPosition } = this.ctx.journal
    if (logs.count - (this.#askedAt.get(signer) ?? epochStartPosition) >= LIMITS.idsPerPage / 2) this.schedule(signer)
  }

  #setTimer(): void {
    const { timers, now, manifest } = this.ctx
    timers.setIfEarlier('prefixes', now + manifest.timing.hopTimeoutMs / REQUESTS_PER_HOP_TIMEOUT, () => {
      const [signer] = this.#due
      if (signer === undefined) return
      this.#due.delete(signer)
      if (this.ctx.connected.has(signer)) this.request(signer)
      if (this.#due.size > 0) this.#setTimer()
    })
  }
}
