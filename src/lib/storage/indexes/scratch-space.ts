/**
 * Temporary files for tables that change in place and may outgrow memory (`rows.ts`).
 * The files do not survive a restart: a node rebuilds its tables from its store.
 */

/** A temporary file that is deleted once nothing refers to it. */
export interface ScratchFile {
  /** Fills `bytes` from a position. Bytes that were never written read as 0. */
  read(position: number, bytes: Uint8Array): void
  /** Returns false if the bytes could not be written, for example because the disk is full. */
  write(position: number, bytes: Uint8Array): boolean
}

export interface ScratchOptions {
  newFile: () => ScratchFile
  /** Two random numbers, so that a client cannot choose keys with the same fingerprint. */
  secret: Uint32Array
  /** How many pages of each table stay in memory. */
  cachedPages?: number
  /** How many key names stay in memory. */
  cachedKeys?: number
}

export class ScratchSpace {
  readonly newFile: () => ScratchFile
  readonly secret: Uint32Array
  readonly cachedPages: number
  readonly cachedKeys: number
  /** During `load`, the functions that move the grown tables to their files afterwards. */
  #afterLoad: (() => void)[] | undefined

  /** The default caches, 4 MB for each table, hold everything about 100,000 keys. */
  constructor({ newFile, secret, cachedPages = 8192, cachedKeys = 131_072 }: ScratchOptions) {
    this.newFile = newFile
    this.secret = secret
    this.cachedPages = cachedPages
    this.cachedKeys = cachedKeys
  }

  /**
   * Runs `work` with caches of unlimited size, and shrinks them afterwards. A restart visits keys
   * in any order, and would otherwise read a file for each entry of each key log.
   */
  load<T>(work: () => T): T {
    const shrinks: (() => void)[] = []
    this.#afterLoad = shrinks
    try {
      return work()
    } finally {
      this.#afterLoad = undefined
      for (const shrink of shrinks) shrink()
    }
  }

  get isLoading(): boolean {
    return this.#afterLoad !== undefined
  }

  /** Calls `shrink` when the current `load` ends. */
  afterLoad(shrink: () => void): void {
    this.#afterLoad?.push(shrink)
  }
}
