/**
 * Reads and writes checkpoints on disk (docs/adr/0036-checkpoints-and-pruning.md). A checkpoint
 * file holds a node's state. Two growing lists are kept in separate append-only files: the
 * summaries of executed batches (`outlines-N`) and the index of stored records (`index`). The
 * checkpoint notes how many entries of each list it covers.
 *
 * A checkpoint file is replaced by a rename, so after a crash either the old or the new checkpoint
 * is complete.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { equalBytes } from '../base/bytes.js'
import { bool, bytes, type Decoded, fromCbor, nullable, object, oneOf, text, toCbor, uint } from '../base/codec.js'
import { syncFolder } from '../system/fsync-folder.js'
import { AppendOnlyFile } from './append-only-file.js'
import { WRITE_MS, withDeadline } from './disk-timeouts.js'
import type { Head } from './head-file.js'
import { ListFile } from './length-prefixed-list.js'

/**
 * A serialized state machine. `digest` is the digest expected after restoring; null skips the
 * check.
 */
export interface MachineState {
  /**
   * Absent for a whole-state machine. For a keyed one, the parts are either a point in the log of
   * the value store, or the entries themselves, as received by state sync.
   */
  kind?: 'value-store' | 'entries'
  isParted: boolean
  parts: Iterable<Uint8Array>
  digest: Uint8Array | null
  /** Completes the parts, and makes durable what they refer to. */
  beforeWrite?: () => Promise<void>
  /** Called when the checkpoint has durably replaced the previous one. */
  afterWrite?: () => void
}

/** The state of a node after it has processed a prefix of its records. */
export interface Checkpoint {
  records: Head
  /**
   * The list of summaries of executed batches. This checkpoint covers the first `summaryCount`
   * summaries; the list may continue beyond them.
   */
  summaries: SummaryList
  summaryCount: number
  journal: Uint8Array
  machine: MachineState
  /**
   * The index from each batch to its stored records. Only an archive node, which never prunes, has
   * this index (see `fast-restart-checkpoints.ts`). Null if the records before the checkpoint are
   * pruned.
   */
  kept: { version: string; index: ListFile; heads: Uint8Array } | null
}

/**
 * The two kinds of checkpoint file. A `base` replaces pruned records, so it must never be deleted.
 * A `checkpoint` only speeds up a restart and may be deleted.
 */
export type CheckpointName = 'base' | 'checkpoint'

export const MAX_BYTES = 2 ** 31
const extentCodec = object({ count: uint(), digest: bytes(32) })
const machineFields = { isParted: bool, digest: nullable(bytes(32)) }
/**
 * The header of a checkpoint file. It is followed by the parts of the serialized state machine, and
 * then by a digest of everything before the digest.
 */
const headerFields = {
  /** The first hash of the store's record chain, which binds the checkpoint to its store. */
  store: bytes(32),
  records: object({ count: uint(), chain: bytes(32) }),
  outlines: object({ number: uint(), extent: extentCodec }),
  journal: bytes({ max: MAX_BYTES }),
  machine: object(machineFields),
  kept: nullable(object({ version: text(64), index: extentCodec, heads: bytes({ max: MAX_BYTES }) })),
}
const headerCodec = object(headerFields)
/** The header for a keyed state machine. Releases that have no such machines cannot read it. */
const keyedHeaderCodec = object({
  ...headerFields,
  machine: object({ ...machineFields, kind: oneOf(['value-store', 'entries']) }),
})
type Header = Decoded<typeof headerCodec> & { machine: Pick<MachineState, 'kind'> }

function encodeHeader(header: Header): Uint8Array {
  const { kind, isParted, digest } = header.machine
  return kind
    ? toCbor(keyedHeaderCodec, { ...header, machine: { kind, isParted, digest } })
    : toCbor(headerCodec, header)
}

function decodeHeader(encoded: Uint8Array, name: CheckpointName): Header {
  try {
    return fromCbor(keyedHeaderCodec, encoded, MAX_BYTES, name)
  } catch {
    return fromCbor(headerCodec, encoded, MAX_BYTES, name)
  }
}

/**
 * A file with the summaries of executed batches. The file name contains a number, so that a
 * replacement list can be written while the current checkpoint still refers to the old list.
 */
export class SummaryList extends ListFile {
  constructor(
    readonly number: number,
    file: AppendOnlyFile,
    maxCount?: number,
  ) {
    super(file, maxCount)
  }
}

export class CheckpointFiles {
  /** The size of the state machine in the checkpoint that was last written, in bytes. */
  machineBytes: number | undefined

  constructor(
    private readonly folder: string,
    private readonly genesis: Uint8Array,
    private readonly limitMs = WRITE_MS,
  ) {}

  /** Creates an empty summary list. Older lists stay until a checkpoint refers to the new list. */
  newSummaryList(): SummaryList {
    const number = 1 + Math.max(0, ...this.#numbers())
    return new SummaryList(number, new AppendOnlyFile(this.#path(`outlines-${number}`), 'w+'))
  }

  /** Creates an empty record index. */
  newIndex(): ListFile {
    return new ListFile(new AppendOnlyFile(this.#path('index'), 'w+'))
  }

  /**
   * Deletes the fast-restart checkpoint, its record index, and every list of batch summaries except
   * the given list.
   */
  dropAllExcept(summaries: SummaryList): void {
    for (const name of ['checkpoint', 'index']) rmSync(this.#path(name), { force: true })
    this.#dropSummariesExcept(summaries)
  }

  /** Renames an unusable checkpoint, so that it is ignored but can still be inspected. */
  async quarantine(): Promise<void> {
    await rename(this.#path('checkpoint'), this.#path('checkpoint.refused')).catch(() => {})
  }

  /**
   * Writes a checkpoint durably and returns its size in bytes. Throws system errors, or
   * `DiskTimeoutError`.
   */
  async write(name: CheckpointName, { summaries, summaryCount, kept, ...state }: Checkpoint): Promise<number> {
    await state.machine.beforeWrite?.()
    const header = encodeHeader({
      ...state,
      store: this.genesis,
      outlines: { number: summaries.number, extent: await this.#synced(summaries, summaryCount) },
      kept: kept && { ...kept, index: await this.#synced(kept.index, kept.index.length) },
    })
    const list = new ListFile(new AppendOnlyFile(this.#path(`${name}.new`), 'w+'))
    try {
      list.put(header)
      for (const part of state.machine.parts) await yieldToEventLoop(list.put(part))
      this.machineBytes = list.bytesFrom(1)
      list.put(await list.digestOf(list.length))
      await this.withTimeout(list.file.sync())
    } finally {
      await list.file.close()
    }
    // Sync the folder first, so that newly created list files are sure to survive a power loss
    // before the checkpoint that refers to them is renamed into place.
    await this.withTimeout(syncFolder(this.folder))
    await this.withTimeout(rename(this.#path(`${name}.new`), this.#path(name)))
    await this.withTimeout(syncFolder(this.folder))
    this.#dropSummariesExcept(summaries)
    state.machine.afterWrite?.()
    return list.file.length
  }

  /**
   * Reads a checkpoint and opens its lists, without changing any file. Returns undefined if there
   * is no checkpoint, and throws an error that describes the damage if it is incomplete.
   */
  async read(name: CheckpointName): Promise<Checkpoint | undefined> {
    if (!existsSync(this.#path(name))) return undefined
    const opened: AppendOnlyFile[] = []
    const open = (file: string) => {
      if (!existsSync(this.#path(file))) throw new Error(`the file ${file} is missing`)
      return opened[opened.push(new AppendOnlyFile(this.#path(file), 'r+')) - 1] as AppendOnlyFile
    }
    try {
      const list = new ListFile(open(name))
      const [header, ...parts] = [...list]
      const digest = parts.pop()
      if (!header || !digest) throw new Error(`the file ${name} is truncated or altered`)
      await checkExtent(name, list, { count: list.length - 1, digest })
      const { store, outlines: named, machine, kept, ...state } = decodeHeader(header, name)
      if (!equalBytes(store, this.genesis)) throw new Error(`the file ${name} belongs to another store`)
      const summaries = new SummaryList(named.number, open(`outlines-${named.number}`), named.extent.count)
      await checkExtent(`outlines-${named.number}`, summaries, named.extent)
      const index = kept && new ListFile(open('index'), kept.index.count)
      if (index) await checkExtent('index', index, kept.index)
      opened.length = 1
      const found = { ...state, summaries, summaryCount: summaries.length, machine: { ...machine, parts } }
      return { ...found, kept: kept && index && { ...kept, index } }
    } finally {
      for (const file of opened) await file.close()
    }
  }

  /**
   * Waits for one disk operation and throws `DiskTimeoutError` if it takes too long. The timeout
   * applies to each operation, because a whole checkpoint may take arbitrarily long.
   */
  withTimeout(step: Promise<void>): Promise<void> {
    return withDeadline(step, this.limitMs, 'the disk')
  }

  async #synced(list: ListFile, count: number): Promise<Extent> {
    await this.withTimeout(list.file.sync())
    return { count, digest: await list.digestOf(count) }
  }

  #dropSummariesExcept({ number }: SummaryList): void {
    for (const other of this.#numbers()) if (other !== number) rmSync(this.#path(`outlines-${other}`))
  }

  #numbers(): number[] {
    return readdirSync(this.folder).flatMap((name) => name.match(/(?<=^outlines-)[1-9]\d{0,14}$/)?.map(Number) ?? [])
  }

  #path(name: string): string {
    return join(this.folder, name)
  }
}

type Extent = Decoded<typeof extentCodec>

async function checkExtent(name: string, list: ListFile, { count, digest }: Extent): Promise<void> {
  if (list.length < count || !equalBytes(await list.digestOf(count), digest))
    throw new Error(`the file ${name} is truncated or altered`)
}
