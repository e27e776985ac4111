/** Writes the snapshot of a keyed state machine for state sync, from a view of the value store. */
import { encodeEntries } from '../../machines/keyed-state-snapshot.js'
import type { AppendOnlyFile } from '../../storage/append-only-file.js'
import type { ValueStore } from '../../storage/value-store.js'

/** The file is synced in steps of this size, because it buffers whatever a full disk refuses. */
const SYNC_BYTES = 32 * 1024 * 1024

/** A snapshot that is being written to a file in the background. */
export class KeyedSnapshotWriter {
  #result: { error: unknown } | 'written' | undefined
  #isCancelled = false

  /** The snapshot has the values at this call. */
  constructor(
    values: ValueStore,
    private readonly file: AppendOnlyFile,
  ) {
    this.#write(values).then(
      () => {
        this.#result = 'written'
      },
      (error: unknown) => {
        this.#result = { error }
      },
    )
  }

  async #write(values: ValueStore): Promise<void> {
    const view = values.view()
    let synced = 0
    try {
      for await (const entries of view.entries()) {
        if (this.#isCancelled) return
        this.file.append(encodeEntries(entries))
        if (this.file.length < synced + SYNC_BYTES) continue
        synced = this.file.length
        await this.file.sync()
      }
    } finally {
      await view.close()
    }
  }

  /** Returns the file once it is complete; the caller then owns it. Throws if the work failed. */
  take(): AppendOnlyFile | undefined {
    if (typeof this.#result === 'object') throw this.#result.error
    return this.#result && this.file
  }

  /** Stops the work and deletes the file. */
  cancel(): void {
    this.#isCancelled = true
    this.file.close().catch(() => {})
  }
}
