/** Tracks what keeps a node from pruning records that are due, and since when. */
import type { Clock } from '../../../system/clock.js'

/** Something that keeps a node from pruning. */
export interface PruningBlocker {
  /**
   * - `sink`: the sink has not received the batches yet.
   * - `signer`: the signer has not reported holding them. This never occurs under retention.
   * - `self`: this node has lost records or is verifying its log.
   */
  kind: 'sink' | 'signer' | 'self'
  /** The name of the sink or the index of the signer. It is empty for `self`. */
  name: string
  /** The Unix time, in milliseconds, since which it has blocked pruning without a break. */
  sinceMs: number
}

/** The interval between two checks, in milliseconds. */
const CHECK_MS = 1000

export class PruningBlockers {
  current: readonly PruningBlocker[] = []
  #nextCheckAt = 0

  /** `find` returns what blocks pruning at the moment. */
  constructor(
    private readonly clock: Clock,
    private readonly find: () => Omit<PruningBlocker, 'sinceMs'>[],
  ) {}

  poll(now: number): void {
    if (now < this.#nextCheckAt) return
    this.#nextCheckAt = now + CHECK_MS
    this.current = this.find().map(
      ({ kind, name }) =>
        this.current.find((known) => known.kind === kind && known.name === name) ?? {
          kind,
          name,
          sinceMs: this.clock.wallMs(),
        },
    )
  }
}
