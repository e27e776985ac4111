/**
 * Passes certificates on to signers from which they may have been withheld (SYNC-30 and SYNC-31).
 * A Byzantine signer can hide a batch or its certificate from one signer, whose results the clients
 * need. That signer would find each one only after the fixed waits of log synchronization, which
 * between close signers take as long as ten writes.
 */
import type { Id } from '../../../base/bytes.js'
import { dropOldest, getOrAdd } from '../../../base/collections.js'
import { isLargeCluster } from '../../model/large-cluster.js'
import type { MessageOf } from '../../model/message.js'
import type { SignerContext } from '../shared-signer-state.js'

/** The largest cluster for which the guarantees promise a floor. Requests cost up to n² messages a batch. */
const MAX_SIGNERS = 7
/** How long a request holds. */
export const RELAY_MS = 5000
/**
 * A conflict between honest root signers causes long waits too, and passing certificates on would
 * then only cost processor time. A signer therefore asks only after so many waits within the window.
 */
export const LONG_WAITS = { count: 4, windowMs: 20_000, minGapMs: 250 } as const
const MAX_MISSING_BATCHES = 4096
/** A FETCH without ids stands for the request to relay certificates. */
const REQUEST: MessageOf<'fetch'> = { type: 'fetch', ids: [] }

export class CertificateRelay {
  /** When the request of each signer runs out. */
  readonly #relaysUntil = new Map<number, number>()
  /** The times of the latest long waits. Those of one conflict count once. */
  #longWaitsAt: number[] = []
  #requestedAt = Number.NEGATIVE_INFINITY
  /** For each missing batch, the first senders of its certificate. */
  readonly #holders = new Map<Id, Set<number>>()

  /** `isWaiting` says whether a batch still waits for the certificates of earlier ones. */
  constructor(
    private readonly ctx: SignerContext,
    private readonly isWaiting: (batchId: Id) => boolean,
  ) {}

  /** Notes that a batch has begun to wait for earlier ones. */
  onWaiting(batchId: Id): void {
    if (this.#mayRequest) this.#checkAfter(batchId, this.ctx.usualWaitMs / 2)
  }

  /** A wait that goes on counts again, or an attacker could cause several very long ones before each request. */
  #checkAfter(batchId: Id, delayMs: number): void {
    this.ctx.timers.setIfEarlier(`relay ${batchId}`, this.ctx.now + delayMs, () => {
      if (!this.#mayRequest || !this.isWaiting(batchId)) return
      this.#onLongWait()
      this.#checkAfter(batchId, LONG_WAITS.minGapMs)
    })
  }

  #onLongWait(): void {
    const { now, connected } = this.ctx
    if (this.#longWaitsAt.some((at) => now < at + LONG_WAITS.minGapMs)) return
    this.#longWaitsAt = [...this.#longWaitsAt.filter((at) => now < at + LONG_WAITS.windowMs), now]
    if (this.#longWaitsAt.length < LONG_WAITS.count) return
    this.#requestedAt = now
    for (const signer of connected) this.ctx.sendImmediately(signer, REQUEST)
  }

  get #mayRequest(): boolean {
    const { now, upcalls } = this.ctx
    return this.#hasRequests && now >= this.#requestedAt + RELAY_MS / 2 && !upcalls.certificates.isFarBehind
  }

  get #hasRequests(): boolean {
    const { hasLockRound, n } = this.ctx.manifest
    return hasLockRound && n <= MAX_SIGNERS
  }

  /**
   * Notes a valid certificate whose batch is missing, and returns whether to ask its sender at once.
   * The attacker may have named the batch first, so that the ordinary fetch waits a hop timeout for
   * its response, and the certificates of the others would be useless. Of f + 1 senders, one is honest.
   */
  shouldAskHolder(batchId: Id, from: number): boolean {
    const { now, byzantineBound } = this.ctx
    if (now >= this.#requestedAt + RELAY_MS) return false
    const holders = getOrAdd(this.#holders, batchId, () => new Set())
    dropOldest(this.#holders, MAX_MISSING_BATCHES)
    if (holders.has(from) || holders.size > byzantineBound) return false
    holders.add(from)
    return true
  }

  onRequest(from: number): void {
    if (this.#hasRequests) this.#relaysUntil.set(from, this.ctx.now + RELAY_MS)
  }

  /** Passes on a certificate that this signer has just committed. `from` has sent or assembled it. */
  onCommitted(message: MessageOf<'certificate'>, from: number, wasInRecovery: boolean): void {
    const { manifest, connected, self, now, upcalls } = this.ctx
    this.#holders.delete(message.certificate.batchId)
    // A signer that the coordinator has left out would wait for another ballot, and charge an honest
    // signer for that time. In a large cluster, these messages would undo what the ballot's tree saves.
    if (wasInRecovery && manifest.hasLockRound && !isLargeCluster(manifest) && from !== self) {
      for (const to of connected) if (to !== from) this.ctx.send(to, message)
      return
    }
    if (this.#relaysUntil.size === 0 || upcalls.certificates.isFarBehind) return
    for (const [to, until] of this.#relaysUntil) {
      if (now >= until) this.#relaysUntil.delete(to)
      if (now >= until || to === from || !connected.has(to)) continue
      // A certificate that this signer has assembled can hold an accept that is not durable yet.
      if (from === self) this.ctx.send(to, message)
      else this.ctx.sendImmediately(to, message)
    }
  }
}
