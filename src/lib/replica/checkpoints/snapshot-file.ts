/**
 * Moves a snapshot of the state machine from memory to a temporary file in the background. Under
 * retention a snapshot waits for a whole period, and would double the memory of a large state.
 */
import { runInBackground } from '../../storage/background-task-scheduler.js'
import type { ListFile } from '../../storage/length-prefixed-list.js'

export class SpooledParts implements Iterable<Uint8Array> {
  readonly #stopping = new AbortController()
  /** The parts that are not in the file yet. */
  #unwritten: Iterator<Uint8Array> | undefined

  /** `failed` is called if the file cannot be written. The parts are then incomplete. */
  constructor(
    parts: Iterable<Uint8Array>,
    private readonly list: ListFile,
    failed: (error: unknown) => void,
  ) {
    this.#unwritten = parts[Symbol.iterator]()
    const { signal } = this.#stopping
    runInBackground(signal, async (yieldPoint) => {
      while (!signal.aborted && this.#writeNext()) await yieldPoint()
    }).catch(failed)
  }

  #writeNext(): boolean {
    const next = this.#unwritten?.next()
    if (next && !next.done) this.list.put(next.value)
    else this.#unwritten = undefined
    return this.#unwritten !== undefined
  }

  *[Symbol.iterator](): Iterator<Uint8Array> {
    for (let i = 0; i < this.list.length || this.#writeNext(); i++) yield this.list.get(i)
  }

  /** Deletes the file. */
  close(): Promise<void> {
    this.#stopping.abort()
    return this.list.file.close()
  }
}
