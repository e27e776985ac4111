/**
 * The marker of a store: a file outside its folder that says how many records there were, so that
 * it shows when the folder is deleted or replaced by an older one. Owns what is missing, and how
 * far behind the marker may be.
 */
import { equalBytes } from '../../base/bytes.js'
import { orFailed } from './failures.js'
import { type Head, HeadFile, readHead, replaceHead } from './store-head.js'

/**
 * Records after which the marker is forced onto the disk again. After a power loss it may be this
 * far behind.
 */
const SYNC_RECORDS = 1000

export class StoreMarker {
  /** What shows that records are missing which were durable; undefined if nothing does. */
  lost: string | undefined
  #open: { file: HeadFile; syncedAt: number } | undefined

  /** `folder`: that of the store. */
  constructor(
    private readonly path: string,
    private readonly folder: string,
  ) {}

  /**
   * How many records there were; creates the marker if it is missing. `genesis`: the hash with
   * which the chain begins. Errors: `STORE_FAILED`.
   */
  read(genesis: Uint8Array): Head | undefined {
    const head = readHead(this.path)
    if (!head) this.#write((path) => replaceHead(path, { count: 0, chain: genesis }))
    if (head !== 'damaged') return head
    this.lost = `${this.path} is damaged, so nothing tells whether records are missing`
    return undefined
  }

  /**
   * Compares the marker with the store. `chainAtMark`: the store's chain hash at the marked point.
   * It differs if the store lost records and went on with others.
   */
  compare(marked: Head, chainAtMark: Uint8Array | undefined, pruned: number, tip: Head): void {
    this.lost ??= lossOf(this.folder, marked, chainAtMark, pruned, tip)
  }

  /** Writes how many records there are, unless some are missing already. Errors: `STORE_FAILED`. */
  mark(tip: Head): void {
    if (this.lost !== undefined) return
    this.#open ??= { file: this.#write((path) => new HeadFile(path, false)), syncedAt: 0 }
    const marker = this.#open
    marker.file.write(tip)
    if (marker.syncedAt > 0 && tip.count - marker.syncedAt < SYNC_RECORDS) return
    marker.file.sync()
    marker.syncedAt = tip.count
  }

  /** Goes on from the present records, so that none count as missing. Errors: `STORE_FAILED`. */
  accept(tip: Head): void {
    this.lost = undefined
    // The file is replaced, so the open one is closed.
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
    const what = `${this.path}, which must stand apart from the store (--history FILE), cannot be written`
    return orFailed(what, () => write(this.path))
  }
}

function lossOf(
  folder: string,
  marked: Head,
  chainAtMark: Uint8Array | undefined,
  pruned: number,
  tip: Head,
): string | undefined {
  if (chainAtMark && equalBytes(chainAtMark, marked.chain)) return undefined
  if (tip.count === 0) return `${folder} is empty, and this key has a history of ${marked.count} records`
  if (marked.count < pruned)
    return `this key has a history of ${marked.count} records, which ${folder} has pruned: the history is an older one`
  if (!chainAtMark)
    return `${folder} ends at record ${tip.count - 1}, and this key has a history of ${marked.count} records`
  return `record ${marked.count - 1} of ${folder} is not the one in this key's history`
}
