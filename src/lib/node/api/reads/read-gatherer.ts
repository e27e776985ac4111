/**
 * Lets concurrent linearizable reads reach the read barrier together, so that they share its rounds. Between
 * nearby signers a round ends before the next read arrives, and costs several times as much as that read.
 * Each read only starts later, so its barrier still begins after it has arrived.
 */

/** The wait grows with the number of concurrent reads, so a lone reader never waits, and a few hardly do. */
const WAIT_PER_READ_MS = 4
const MAX_WAIT_MS = 32

export class ReadGatherer {
  /** The reads that wait for the others. Undefined while a read can start at once. */
  #gathered: (() => void)[] | undefined
  #running = 0

  async run<T>(awaitBarrier: () => Promise<T>): Promise<T> {
    if (!this.#gathered && this.#running > 0) this.#gather(this.#running)
    const gathered = this.#gathered
    if (gathered) await new Promise<void>((resolve) => gathered.push(resolve))
    this.#running++
    try {
      return await awaitBarrier()
    } finally {
      this.#running--
    }
  }

  #gather(concurrentReads: number): void {
    const gathered: (() => void)[] = []
    const release = () => {
      this.#gathered = undefined
      for (const start of gathered) start()
      if (gathered.length > 1) this.#gather(gathered.length)
    }
    this.#gathered = gathered
    setTimeout(release, Math.min(MAX_WAIT_MS, WAIT_PER_READ_MS * concurrentReads))
  }
}
