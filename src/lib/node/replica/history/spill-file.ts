/** A temporary file in a store, which is created only once something is written to it. */
import type { TemporaryFile } from '../../../protocol/state-sync/frames.js'
import { AppendOnlyFile } from '../../storage/append-only-file.js'
import { storeError } from '../../storage/store-errors.js'

export class SpillFile implements TemporaryFile {
  #file: AppendOnlyFile | undefined

  constructor(private readonly folder: string) {}

  get length(): number {
    return this.#file?.length ?? 0
  }

  /** Throws `STORE_FAILED` if the disk is full. */
  append(bytes: Uint8Array): void {
    this.#file ??= newSpillFile(this.folder)
    this.#file.append(bytes)
  }

  slice(from: number, to: number): Uint8Array {
    return this.#file?.slice(from, to) ?? new Uint8Array()
  }

  async close(): Promise<void> {
    await this.#file?.close()
  }
}

/** Returns an anonymous file that fails on a full disk, instead of filling the memory. */
export function newSpillFile(folder: string): AppendOnlyFile {
  const file = AppendOnlyFile.anonymous(folder)
  file.onOverflow = (error) => {
    throw storeError(`a temporary file cannot be written to ${folder}; make room there`, error)
  }
  return file
}
