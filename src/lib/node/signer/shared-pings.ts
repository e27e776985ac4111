/** Lets health checks share their pings, because anyone may request a check without a token. */

/** How long the outcome of a ping is reused, in milliseconds. */
const REUSE_MS = 250

export class SharedPings {
  readonly #latest = new Map<number, { responds: Promise<boolean>; validUntil: number }>()

  /** `ping` resolves with whether a signer responds. `clock` is monotonic, in milliseconds. */
  constructor(
    private readonly ping: (signer: number) => Promise<boolean>,
    private readonly clock = () => performance.now(),
  ) {}

  /** Resolves with true as soon as `needed` of the signers have responded within `limitMs`. */
  reaches(signers: readonly number[], needed: number, limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, limitMs, false)
      let [responded, possible] = [0, signers.length]
      const check = () => {
        if (responded < needed && possible >= needed) return
        clearTimeout(timer)
        resolve(responded >= needed)
      }
      check()
      for (const signer of signers)
        void this.#responds(signer).then((responds) => {
          if (responds) responded++
          else possible--
          check()
        })
    })
  }

  #responds(signer: number): Promise<boolean> {
    const latest = this.#latest.get(signer)
    if (latest && this.clock() < latest.validUntil) return latest.responds
    const next = { responds: this.ping(signer), validUntil: Number.POSITIVE_INFINITY }
    this.#latest.set(signer, next)
    void next.responds.then(() => {
      next.validUntil = this.clock() + REUSE_MS
    })
    return next.responds
  }
}
