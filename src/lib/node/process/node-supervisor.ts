/**
 * Restarts one signer or peer within its process. Each run of the node is an *incarnation*: a
 * `RunningSigner` or a `RunningPeer`. Only one incarnation exists at a time, because all of them
 * use the same store and port.
 */

export interface Incarnation {
  stop(): Promise<void>
  /** Removes the PID file. Called instead of `stop` when the node must not write to its store. */
  removePidFile(): void
}

export interface NodeSupervisorOptions {
  start: (incarnation: { restarts: number; startsOver: () => void }) => Promise<Incarnation>
  /** Called if an incarnation cannot be stopped, or if the next one cannot be started. */
  failed: (error: unknown) => void
}

export class NodeSupervisor {
  /** Resolves when the first incarnation has started, and rejects if its start fails. */
  readonly started: Promise<unknown>
  readonly #options: NodeSupervisorOptions
  /** Resolves with the current incarnation once it has started, or with undefined after `end`. */
  #current: Promise<Incarnation | undefined>
  #last: Incarnation | undefined
  #starts = 0
  #isEnding = false

  constructor(options: NodeSupervisorOptions) {
    this.#options = options
    this.#current = this.#start()
    this.started = this.#current
  }

  async #start(): Promise<Incarnation> {
    const incarnation = await this.#options.start({ restarts: this.#starts++, startsOver: () => this.#restart() })
    this.#last = incarnation
    return incarnation
  }

  /**
   * Stops the current incarnation and starts the next. An incarnation may request this before its
   * own start has finished.
   */
  #restart(): void {
    if (this.#isEnding) return
    this.#current = this.#current.then(async (incarnation) => {
      await incarnation?.stop()
      return this.#isEnding ? undefined : this.#start()
    })
    this.#current.catch(this.#options.failed)
  }

  /** Permanently stops the current incarnation, even if it is still starting. Idempotent. */
  async end(): Promise<void> {
    if (!this.#isEnding)
      this.#current = this.#current.then(async (incarnation) => {
        await incarnation?.stop()
        this.#last = undefined
        return undefined
      })
    this.#isEnding = true
    await this.#current
  }

  /** Prevents further restarts and removes the PID file, without stopping the node cleanly. */
  abort(): void {
    this.#isEnding = true
    this.#last?.removePidFile()
  }
}
