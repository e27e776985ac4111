/**
 * The interface of a spill file: temporary storage outside memory for data that is rarely read. The
 * node implements it with a file.
 */

/** Stores bytes outside memory until the process ends. They do not survive a restart. */
export interface SpillFile {
  /** Stores bytes, and returns the handle that `get` takes. */
  put(bytes: Uint8Array): number
  get(handle: number): Uint8Array
}

/** A spill file that keeps its data in memory, for environments without a disk. */
export class SpillInMemory implements SpillFile {
  readonly #all: Uint8Array[] = []

  put(bytes: Uint8Array): number {
    return this.#all.push(bytes) - 1
  }

  get(handle: number): Uint8Array {
    return this.#all[handle] ?? new Uint8Array()
  }
}
