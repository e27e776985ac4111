/**
 * Reads and writes the folder of a history sink (reference/files.md). Every call is
 * asynchronous and watched, because the folder may be on a network disk that hangs.
 */
import { dirname, join } from 'node:path'
import { getOrAdd } from '../../../base/collections.js'
import { reasonOf } from '../../../base/errors.js'
import type { Clock } from '../../../system/clock.js'
import { type Disk, diskOf } from '../../../system/disk.js'
import { type DiskSpace, measureDiskSpace } from '../../../system/disk-space.js'
import { syncFolder } from '../../../system/fsync-folder.js'
import { systemCode } from '../../../system/private-files.js'

const MIB = 1024 * 1024
/** One sync of a whole large file would hold up the syncs of the node's votes on the same disk. */
const SYNC_BYTES = 4 * MIB
const READ_BYTES = MIB / 2
/** The space that a history leaves free on the disk of the store, without which the node ends. */
const RESERVE_MIB = 256
const STALL_SECONDS = 10

/**
 * The latest call of this process for each folder. A hung call occupies one of Node's four threads
 * for files. If each restart of the replica added one, the store would soon have none.
 */
const latestCalls = new WeakMap<Clock, Map<string, Promise<unknown>>>()

export type Pieces = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

export interface FolderOwner {
  store: string
  /** Distinguishes the unfinished files of nodes that share the folder. */
  writer: string
  clock: Clock
  /** After a stop, no piece is read or written, because the store is closed then. */
  stop: AbortSignal
  onStall(reason: string): void
}

export class HistoryFolder {
  readonly #fs: Disk['fs']['promises']

  constructor(
    readonly path: string,
    private readonly owner: FolderOwner,
  ) {
    this.#fs = diskOf(path).fs.promises
  }

  /** Makes one call to the folder's disk. */
  call<T>(operation: () => Promise<T>): Promise<T> {
    const { clock, onStall } = this.owner
    const calls = getOrAdd(latestCalls, clock, () => new Map<string, Promise<unknown>>())
    const call = Promise.resolve(calls.get(this.path)).then(operation, operation)
    calls.set(this.path, call)
    const reason = `its disk has not responded for over ${STALL_SECONDS} s; check the mount`
    return call.finally(clock.setTimer(1000 * STALL_SECONDS, () => onStall(reason), true))
  }

  /** Node's recursive `mkdir` would report a read-only file system as a missing folder. */
  async create(path = this.path): Promise<void> {
    if (await this.call(() => this.#fs.stat(path)).catch(ignoreMissing)) return
    if (dirname(path) !== path) await this.create(dirname(path))
    await this.#makeFolder(path)
  }

  async #makeFolder(path: string): Promise<void> {
    await this.call(() => this.#fs.mkdir(path, { mode: 0o700 })).catch((error: unknown) => {
      if (systemCode(error) !== 'EEXIST') throw error
    })
    await this.sync(dirname(path))
  }

  async list(subfolder = ''): Promise<string[]> {
    const names = await this.call(() => this.#fs.readdir(join(this.path, subfolder))).catch(ignoreMissing)
    return (names ?? []).sort().map((name) => join(subfolder, name))
  }

  /** Returns a text that changes whenever the file does, or undefined if there is no such file. */
  async stampOf(name: string): Promise<string | undefined> {
    const status = await this.call(() => this.#fs.stat(join(this.path, name))).catch(ignoreMissing)
    return status && `${status.size} ${status.mtimeMs}`
  }

  async *read(name: string): AsyncGenerator<Uint8Array, undefined> {
    const file = await this.call(() => this.#fs.open(join(this.path, name), 'r'))
    try {
      for (const buffer = Buffer.allocUnsafe(READ_BYTES); ; ) {
        const { bytesRead } = await this.call(() => file.read(buffer))
        this.owner.stop.throwIfAborted()
        if (bytesRead === 0) return
        yield Buffer.from(buffer.subarray(0, bytesRead))
      }
    } finally {
      await this.call(() => file.close())
    }
  }

  /**
   * Adds a file, which appears only once it is complete and durable. An existing one stays.
   * Returns the stamp of the file if it is the new one.
   */
  async add(name: string, open: () => Pieces): Promise<string | undefined> {
    if (dirname(name) !== '.') await this.#makeFolder(join(this.path, dirname(name)))
    await this.#requireRoom()
    return this.write(name, open, async () => (await this.stampOf(name)) === undefined)
  }

  /** Like `add`, but `mayPublish` decides at the last moment, and an existing file is replaced. */
  async write(name: string, open: () => Pieces, mayPublish: () => Promise<boolean>): Promise<string | undefined> {
    const { stop } = this.owner
    stop.throwIfAborted()
    const file = await this.call(() => this.#fs.open(join(this.path, this.#unfinished), 'w', 0o600))
    try {
      let unsynced = 0
      stop.throwIfAborted()
      for await (const piece of open()) {
        await this.call(() => file.writeFile(piece))
        unsynced += piece.length
        if (unsynced >= SYNC_BYTES) {
          unsynced = 0
          await this.call(() => file.sync())
          await this.#requireRoom()
        }
        stop.throwIfAborted()
      }
      await this.call(() => file.sync())
      await this.call(() => file.close())
      const stamp = await this.stampOf(this.#unfinished)
      if (!(await mayPublish())) return undefined
      await this.rename(this.#unfinished, name)
      return stamp
    } finally {
      await this.call(() => file.close()).catch(() => {})
      await this.removeUnfinished()
    }
  }

  get #unfinished(): string {
    return `.${this.owner.writer}.tmp`
  }

  /** After a stop, the unfinished file may be that of the replica's next sink already. */
  async removeUnfinished(): Promise<void> {
    if (!this.owner.stop.aborted) await this.remove(this.#unfinished)
  }

  async rename(from: string, to: string): Promise<void> {
    this.owner.stop.throwIfAborted()
    await this.call(() => this.#fs.rename(join(this.path, from), join(this.path, to)))
    await this.sync(dirname(join(this.path, to)))
  }

  remove(name: string): Promise<void> {
    return this.call(() => this.#fs.rm(join(this.path, name), { force: true }))
  }

  sync(folder = this.path): Promise<void> {
    return this.call(() => syncFolder(folder))
  }

  measure(): Promise<DiskSpace> {
    return this.call(() => measureDiskSpace(this.path))
  }

  async #requireRoom(): Promise<void> {
    const { store } = this.owner
    if ((await this.measure()).free >= RESERVE_MIB * MIB) return
    if ((await this.call(() => this.#fs.stat(this.path))).dev === (await diskOf(store).fs.promises.stat(store)).dev)
      throw new Error(`the last ${RESERVE_MIB} MiB of the disk are left to the store; move finished files away`)
  }
}

/** Describes an error of the folder's disk, with the way out where its cause is not obvious. */
export function describeDiskError(error: unknown): string {
  const [reason, code = ''] = [reasonOf(error), systemCode(error)]
  if (code === 'EROFS') return `${reason}; mount it for writing, and under systemd add the folder to ReadWritePaths=`
  if (Object(error).syscall === 'rename' && ['ENOSYS', 'ENOTSUP', 'EPERM'].includes(code))
    return `files cannot be renamed there (${reason}), as on some S3 mounts; write to a disk, and copy the files`
  if (code === 'EACCES') return `${reason} for ${Object(error).path}; give the folder and its files to the node’s user`
  return reason
}

export function ignoreMissing(error: unknown): undefined {
  if (systemCode(error) !== 'ENOENT') throw error
}
