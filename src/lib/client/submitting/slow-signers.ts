/**
 * Finds the signers that delay a client's writes, but pass its health probes. Such a signer is
 * skipped only while the others prove much faster. In a cluster that is slow as a whole, clients
 * would otherwise scatter over the signers, whose batches would then be small and conflict.
 */
import { backoffMs } from '../../base/backoff.js'
import { dropOldest } from '../../base/collections.js'
import { present } from '../../base/errors.js'

/** A write is slow from this multiple of the latency at other signers, or from `unknownMs` without one. */
const SLOW = { factor: 4, leastMs: 250, unknownMs: 1_000 }
/** A signer is skipped when this many of its latest writes were slow. */
const SLOW_WRITES = 3
const REMEMBERED = { writes: 5, signers: 8 }
/** The period doubles each time that the same signer is skipped. */
const SKIP_MS = { first: 30_000, max: 600_000 }
/** After a comparison has shown no gain, no other begins for this long. */
const PAUSE_MS = 10_000

interface Skip {
  until: number
  /** How often the signer was skipped in a row before this time. */
  repeats: number
  latencyMs: number
  /** The latencies of the latest writes at other signers since the skip began. */
  elsewhereMs: number[]
}

export class SlowSigners {
  /** The latest latencies at the signers that were used last. */
  readonly #latenciesMs = new Map<number, number[]>()
  readonly #skips = new Map<number, Skip>()
  #recordedAt = Number.NEGATIVE_INFINITY
  #pausedUntil = 0
  /** The quick writes that have begun and ended since the last recorded one. */
  #quickWrites = 0

  constructor(private readonly now = () => performance.now()) {}

  has(signer: number): boolean {
    const skip = this.#skips.get(signer)
    return skip !== undefined && this.now() < skip.until
  }

  /** Records a write that has just got its result. `signer` is the first one that was tried. `inFlight` includes it. */
  record(signer: number, startedAt: number, inFlight = 1): void {
    // One pause of the cluster delays all concurrent writes, and must count only once.
    if (startedAt < this.#recordedAt || this.has(signer)) return
    const now = this.now()
    const latencyMs = now - startedAt
    // A signer could otherwise hide behind a few quick results, and delay so many that the client refuses its own calls.
    const isQuick = latencyMs <= SLOW.leastMs || latencyMs <= this.#slowMsAt(signer)
    if (isQuick && ++this.#quickWrites < inFlight) return
    this.#quickWrites = 0
    this.#recordedAt = now
    this.#compareSkipped(latencyMs)
    const latest = withLatest(this.#latenciesMs.get(signer) ?? [], latencyMs)
    this.#latenciesMs.delete(signer)
    const slowMs = this.#slowMsAt(signer)
    const slow = latest.filter((one) => one > slowMs)
    const isSlow = latencyMs > slowMs && slow.length >= SLOW_WRITES
    if (isSlow && this.now() >= this.#pausedUntil) this.#skip(signer, median(slow))
    else dropOldest(this.#latenciesMs.set(signer, latest), REMEMBERED.signers)
  }

  #slowMsAt(signer: number): number {
    const others = [...this.#latenciesMs].flatMap(([other, latencies]) => (other === signer ? [] : median(latencies)))
    return others.length > 0 ? Math.max(SLOW.leastMs, SLOW.factor * median(others)) : SLOW.unknownMs
  }

  #skip(signer: number, latencyMs: number): void {
    const last = this.#skips.get(signer)
    const isRepeat = last && this.now() < last.until + SKIP_MS.max
    const repeats = isRepeat ? last.repeats + 1 : 0
    this.#skips.set(signer, { until: this.now() + backoffMs(SKIP_MS, repeats), repeats, latencyMs, elsewhereMs: [] })
  }

  #compareSkipped(latencyMs: number): void {
    for (const [signer, skip] of this.#skips) {
      if (!this.has(signer)) continue
      skip.elsewhereMs = withLatest(skip.elsewhereMs, latencyMs)
      // Under overload, latencies often differ by a smaller factor for no fault of a signer.
      if (SLOW.factor * median(skip.elsewhereMs) <= skip.latencyMs) continue
      this.#skips.delete(signer)
      this.#pausedUntil = this.now() + PAUSE_MS
      // The whole cluster has become slower, so the earlier latencies are no measure any more.
      this.#latenciesMs.clear()
    }
  }
}

const withLatest = (values: readonly number[], latest: number) => [...values, latest].slice(-REMEMBERED.writes)

function median(values: readonly number[]): number {
  return present(values.toSorted((a, b) => a - b)[(values.length - 1) >> 1], 'a latency')
}
