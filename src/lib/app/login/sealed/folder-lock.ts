/**
 * Keeps a second process out of a store's folder. Two processes could give one person two accounts, of
 * which one would be lost. They would also miscount the quotas, and miss each other's uploads in an erasure.
 */
import { type FileHandle, open, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { lockFile } from '../../../system/flock.js'
import { systemCode } from '../../../system/private-files.js'
import { createSerialQueue } from '../../../system/serial-queue.js'

/** A killed process keeps its lock for a moment, and its successor may have started by then. */
const WAIT_MS = 2_000
const PAUSE_MS = 50

/**
 * The operating system releases the lock however the process ends. The file is empty, so it needs no room
 * on a full disk, and its copy in a backup means nothing.
 */
export class FolderLock {
  readonly #inTurn = createSerialQueue()
  readonly #path: string
  #file: FileHandle | undefined

  constructor(private readonly folder: string) {
    this.#path = join(folder, 'lock')
  }

  /** Takes the lock unless this process has it. Throws `BUSY` if another one does. */
  hold(): Promise<void> {
    return this.#inTurn(async () => {
      if (await this.#isHeld()) return
      await this.#file?.close()
      this.#file = undefined
      this.#file = await this.#take()
    })
  }

  /** A restore can replace the file, and a lock on the old one would keep nobody out. */
  async #isHeld(): Promise<boolean> {
    if (!this.#file) return false
    const [held, named] = await Promise.all([this.#file.stat(), stat(this.#path).catch(() => undefined)])
    return named?.ino === held.ino && named.dev === held.dev
  }

  async #take(): Promise<FileHandle | undefined> {
    const file = await open(this.#path, 'a', 0o600).catch((error: unknown) => {
      // A server on a read-only volume can change nothing, and should still deliver its values.
      if (systemCode(error) !== 'EROFS') throw error
    })
    if (!file) return undefined
    for (let waitedMs = 0; (await lockFile(file)) === 'held'; waitedMs += PAUSE_MS) {
      if (waitedMs >= WAIT_MS) {
        await file.close()
        throw new MusigError(
          'BUSY',
          `another process uses the store ${this.folder}; stop it, or give both processes a postgresStore`,
        )
      }
      await sleep(PAUSE_MS)
    }
    return file
  }
}
