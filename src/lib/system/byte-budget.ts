/** Bounds the bytes that concurrent requests hold in memory (reference/limits.md, *API limits*). */
import { MusigError } from '../base/errors.js'

/** A request may always hold this many bytes, so that large requests cannot lock out small ones. */
const ALWAYS_ALLOWED_BYTES = 64 * 1024
const RETRY_AFTER_MS = 250

/** The part of a budget that one request holds. */
export interface Lease {
  /** Throws `BUSY` if the budget has no room for these further bytes. */
  take(bytes: number): void
  giveBack(bytes: number): void
  /** Like `take`, for data that the response will replace. `release` gives all of that back. */
  reserve(bytes: number): void
  release(): void
  /** Gives everything back. The lease then takes nothing more. */
  end(): void
}

export class ByteBudget {
  #used = 0

  /** `what` names the holders in errors. */
  constructor(
    private readonly maxBytes: number,
    private readonly what: string,
  ) {}

  /** A lease must leave as much free as it holds, so there is always room for a smaller one. */
  lease(): Lease {
    let [held, reserved] = [0, 0]
    let isEnded = false
    const add = (bytes: number) => {
      if (isEnded) return
      held += bytes
      this.#used += bytes
    }
    const lease: Lease = {
      take: (bytes) => {
        if (isEnded) throw new MusigError('BUSY', 'the request has ended')
        if (held + bytes <= Math.max(ALWAYS_ALLOWED_BYTES, this.maxBytes - this.#used - bytes)) return add(bytes)
        const message = `the ${this.what} in flight at this node leave too little of their limit of ${this.maxBytes} bytes; try again later, or ask for less`
        throw new MusigError('BUSY', message, { afterMs: RETRY_AFTER_MS })
      },
      giveBack: (bytes) => add(-bytes),
      reserve: (bytes) => {
        lease.take(bytes)
        reserved += bytes
      },
      release: () => {
        add(-reserved)
        reserved = 0
      },
      end: () => {
        add(-held)
        isEnded = true
      },
    }
    return lease
  }
}
