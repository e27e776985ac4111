/**
 * Finds out whether the other end of a link responds now. Clients can cause any number of probes,
 * and the other end closes a link on which too many pongs wait. So only one ping is in flight, and
 * the probes that begin meanwhile share the next one (LINK-10).
 */

type Waiting = Set<(isAlive: boolean) => void>

export class Probes {
  #pings = 0
  #inFlight: { payload: string; waiting: Waiting } | undefined
  /** The pong in flight is no answer to these, because the other end may have died after sending it. */
  #next: Waiting = new Set()
  #isClosed = false

  constructor(private readonly ping: (payload: string) => void) {}

  /** Resolves with whether a ping that is sent after this call gets its pong within `limitMs`. */
  probe(limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#isClosed) return resolve(false)
      const waiting = this.#next
      const finish = (isAlive: boolean) => {
        clearTimeout(timer)
        waiting.delete(finish)
        resolve(isAlive)
      }
      const timer = setTimeout(finish, limitMs, false)
      waiting.add(finish)
      this.#pingIfDue()
    })
  }

  onPong(payload: string): void {
    if (this.#inFlight?.payload !== payload) return
    for (const finish of this.#inFlight.waiting) finish(true)
    this.#inFlight = undefined
    this.#pingIfDue()
  }

  close(): void {
    this.#isClosed = true
    for (const finish of [...(this.#inFlight?.waiting ?? []), ...this.#next]) finish(false)
  }

  #pingIfDue(): void {
    if (this.#inFlight || this.#next.size === 0) return
    this.#inFlight = { payload: `probe ${++this.#pings}`, waiting: this.#next }
    this.#next = new Set()
    this.ping(this.#inFlight.payload)
  }
}
