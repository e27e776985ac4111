/**
 * Manages the rollback-protection file (`--rollback-file`), which lies outside a store's folder and
 * records how many records the store has. If the folder is deleted or replaced by an older copy,
 * the store has fewer records than the file says, and this module reports the loss. The module also
 * syncs the file regularly, so that its count is never far out of date.
 */
import { equalBytes } from '../../base/bytes.js'
import { type Head, HeadFile, readHead, replaceHead } from './head-file.js'
import { withStoreError } from './store-errors.js'

/**
 * The rollback-protection file is synced to disk once per this many records. After a power loss,
 * its record count may therefore be too low by up to this number.
 */
const SYNC_RECORDS = 1000

export class RollbackProtectionFile {
  /**
   * A message that explains why the store appears to have lost durable records, or undefined if it
   * has lost none.
   */
  lost: string | undefined
  #open: { file: HeadFile; syncedAt: number } | undefined

  /** `folder` is the folder of the store that the file at `path` protects. */
  constructor(
    private readonly path: string,
    private readonly folder: string,
  ) {}

  /**
   * Returns the record count and chain hash stored in the rollback-protection file, and creates the
   * file if it is missing. `genesis` is the first hash of the store's chain. Throws `STORE_FAILED`.
   */
  read(genesis: Uint8Array): Head | undefined {
    const head = readHead(this.path)
    if (!head) this.#write((path) => replaceHead(path, { count: 0, chain: genesis }))
    if (head !== 'damaged') return head
    this.lost = `${this.path} is damaged, so it is unknown whether records are missing`
    return undefined
  }

  /**
   * Compares the record count and chain hash in the rollback-protection file with the store.
   * `chainAtMark` is the store's own chain hash at that count. It differs from the file's hash if
   * the store lost records and then appended different ones.
   */
  compare(marked: Head, chainAtMark: Uint8Array | undefined, pruned: number, tip: Head): void {
    this.lost ??= describeLoss(this.folder, marked, chainAtMark, pruned, tip)
  }

  /**
   * Writes the store's current record count and chain hash to the rollback-protection file, unless
   * a loss of records has been detected. Throws `STORE_FAILED`.
   */
  mark(tip: Head): void {
    if (this.lost !== undefined) return
    this.#open ??= { file: this.#write((path) => new HeadFile(path, false)), syncedAt: 0 }
    const opened = this.#open
    opened.file.write(tip)
    if (opened.syncedAt > 0 && tip.count - opened.syncedAt < SYNC_RECORDS) return
    opened.file.sync()
    opened.syncedAt = tip.count
  }

  /**
   * Acknowledges a loss of records by overwriting the rollback-protection file with the store's
   * current record count and chain hash. Throws `STORE_FAILED`.
   */
  accept(tip: Head): void {
    this.lost = undefined
    // Close the open file, because it is about to be replaced.
    this.close()
    this.#open = undefined
    this.#write((path) => replaceHead(path, tip))
    this.mark(tip)
  }

  sync(): void {
    this.#open?.file.sync()
  }

  close(): void {
    this.#open?.file.close()
  }

  #write<T>(write: (path: string) => T): T {
    const what = `the rollback-protection file ${this.path} (--rollback-file FILE, outside the store) cannot be written`
    return withStoreError(what, () => write(this.path))
  }
}

function describeLoss(
  folder: string,
  marked: Head,
  chainAtMark: Uint8Array | undefined,
  pruned: number,
  tip: Head,
): string | undefined {
  if (chainAtMark && equalBytes(chainAtMark, marked.chain)) return undefined
  if (tip.count === 0) return `${folder} is empty, and this key has a history of ${marked.count} records`
  if (marked.count < pruned)
    return `this key has a history of ${marked.count} records, which ${folder} has pruned: the rollback-protection file is an older copy`
  if (!chainAtMark)
    return `${folder} ends at record ${tip.count - 1}, and this key has a history of ${marked.count} records`
  return `record ${marked.count - 1} of ${folder} is not the one in this key's history`
}
