/**
 * The part of `node:fs` that a store uses, in memory. It knows which contents and which names were
 * synced, so a power loss can take away the rest.
 */
import { constants } from 'node:fs'
import { basename, dirname } from 'node:path'
import { callbackify } from 'node:util'
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import type { Clock } from '../../../src/lib/system/clock.js'
import type { Disk } from '../../../src/lib/system/disk.js'
import { File, Folder } from './virtual-files.js'
import { VirtualLevel } from './virtual-level.js'

const MAX_DELAY_MS = 4

interface Opened {
  item: File | Folder
  path: string
  position: number
}

export class VirtualDisk implements Disk {
  readonly fs = this.#newFs() as unknown as Disk['fs']
  /** Called before and after each change that runs in the background. */
  onStep: ((operation: string) => void) | undefined
  /** Reports a change such as `renamed store/base.new`. `wrote` comes just before a file's sync. */
  onChange: ((change: string) => void) | undefined
  readonly #open = new Map<number, Opened>()
  #descriptors = 0

  constructor(
    private readonly mountPoint: string,
    readonly root: Folder,
    readonly clock: Clock,
    private readonly random: SeededRandom,
  ) {}

  newDatabase<Database>(path: string, encoding: 'view' | 'utf8'): Database {
    this.#makeFolder(path)
    const later = <T>(operation: () => T) => this.#later(operation)
    return new VirtualLevel(path, this.#folder(path).rows, encoding === 'view', later, (write) =>
      this.#step('write', write),
    ) as Database
  }

  #newFs() {
    const blocking = {
      existsSync: (path: string) => this.#find(path) !== undefined,
      statSync: (path: string) => statusOf(this.#find(path)),
      mkdirSync: (path: string) => this.#makeFolder(path),
      readdirSync: (path: string) => [...this.#folder(path).entries.keys()].sort(),
      rmSync: (path: string, { force = false } = {}) => {
        if (force && !this.#find(path)) return
        this.#unlink(path)
        this.#report('deleted', path)
      },
      renameSync: (from: string, to: string) => {
        this.#link(to, this.#unlink(from))
        this.#report('renamed', from)
      },
      writeFileSync: (path: string, text: string) => this.#link(path, new File()).write(Buffer.from(text), 0),
      openSync: (path: string, flags: string) => this.#openPath(path, flags),
      closeSync: (descriptor: number) => this.#open.delete(descriptor),
      fsyncSync: (descriptor: number) => this.#opened(descriptor).item.sync(),
      fstatSync: (descriptor: number) => statusOf(this.#file(descriptor)),
      ftruncateSync: (descriptor: number, size = 0) => this.#file(descriptor).resize(size),
      writevSync: (descriptor: number, pieces: Uint8Array[], position: number) =>
        this.#file(descriptor).write(Buffer.concat(pieces), position),
      writeSync: (descriptor: number, bytes: Uint8Array, offset: number, length: number, position: number) =>
        this.#file(descriptor).write(new Uint8Array(bytes.buffer, bytes.byteOffset + offset, length), position),
      readSync: (descriptor: number, into: Uint8Array, offset = 0, length = into.length, position?: number) => {
        const opened = this.#opened(descriptor)
        const start = position ?? opened.position
        const count = this.#file(descriptor).read(new Uint8Array(into.buffer, into.byteOffset + offset, length), start)
        opened.position = start + count
        return count
      },
    }
    const sync = (descriptor: number) => this.#step('sync', () => blocking.fsyncSync(descriptor))
    const close = async (descriptor: number) => blocking.closeSync(descriptor)
    return {
      ...blocking,
      constants,
      close: callbackify(close),
      fdatasync: callbackify((descriptor: number) => {
        this.#report('wrote', this.#opened(descriptor).path)
        return sync(descriptor)
      }),
      writev: callbackify((descriptor: number, pieces: Uint8Array[], position: number) =>
        this.#later(() => ({ bytesWritten: blocking.writevSync(descriptor, pieces, position) })),
      ),
      promises: {
        readdir: (path: string) => this.#later(() => blocking.readdirSync(path)),
        rename: (from: string, to: string) => this.#step('rename', () => blocking.renameSync(from, to)),
        rm: (path: string, options?: object) => this.#step('remove', () => blocking.rmSync(path, options)),
        open: async (path: string, flags: string) => {
          const descriptor = this.#openPath(path, flags)
          const append = (bytes: Uint8Array) => this.#file(descriptor).write(bytes, this.#file(descriptor).size)
          return {
            sync: () => sync(descriptor),
            close: () => close(descriptor),
            read: (into: Uint8Array) => this.#later(() => ({ bytesRead: blocking.readSync(descriptor, into) })),
            writeFile: (bytes: Uint8Array) => this.#step('write', () => append(bytes)),
          }
        },
        mkdir: async (path: string) => this.#makeFolder(path),
        stat: async (path: string) => statusOf(this.#find(path)) ?? fail('ENOENT', path),
        statfs: async () => ({ bsize: 4096, bavail: 2 ** 30 }),
      },
    }
  }

  #report(action: 'created' | 'renamed' | 'deleted' | 'wrote', path: string): void {
    this.onChange?.(`${action} ${path.slice(this.mountPoint.length + 1)}`)
  }

  #step(name: string, operation: () => unknown): Promise<void> {
    return this.#later(() => {
      this.onStep?.(name)
      operation()
      this.onStep?.(name)
    })
  }

  async #later<T>(operation: () => T): Promise<T> {
    await new Promise<void>((resolve) => this.clock.setTimer(this.random.fraction() * MAX_DELAY_MS, resolve))
    return operation()
  }

  #find(path: string): File | Folder | undefined {
    let item: File | Folder | undefined = this.root
    for (const name of path.slice(this.mountPoint.length).split('/').filter(Boolean))
      item = item instanceof Folder ? item.entries.get(name) : undefined
    return item
  }

  #folder(path: string): Folder {
    const item = this.#find(path)
    return item instanceof Folder ? item : fail('ENOENT', path)
  }

  /** A new folder is durable at once, as on journalling file systems after a sync inside it. */
  #makeFolder(path: string): string | undefined {
    if (this.#find(path)) return undefined
    const outermost = this.#makeFolder(dirname(path)) ?? path
    this.#folder(dirname(path)).synced.set(basename(path), this.#link(path, new Folder()))
    this.#report('created', path)
    return outermost
  }

  #link<Item extends File | Folder>(path: string, item: Item): Item {
    this.#folder(dirname(path)).entries.set(basename(path), item)
    return item
  }

  #unlink(path: string): File | Folder {
    const item = this.#find(path) ?? fail('ENOENT', path)
    this.#folder(dirname(path)).entries.delete(basename(path))
    return item
  }

  #openPath(path: string, flags: string | number): number {
    const truncates = String(flags).startsWith('w')
    const creates = truncates || (Number(flags) & constants.O_CREAT) !== 0
    const item = this.#find(path) ?? (creates ? this.#link(path, new File()) : fail('ENOENT', path))
    if (truncates && item instanceof File) item.resize(0)
    if (truncates) this.#report('created', path)
    this.#open.set(++this.#descriptors, { item, path, position: 0 })
    return this.#descriptors
  }

  #opened(descriptor: number): Opened {
    return this.#open.get(descriptor) ?? fail('EBADF', descriptor)
  }

  #file(descriptor: number): File {
    const { item } = this.#opened(descriptor)
    return item instanceof File ? item : fail('EISDIR', descriptor)
  }
}

function statusOf(item: File | Folder | undefined) {
  return item && { size: item instanceof File ? item.size : 0, isFile: () => item instanceof File }
}

function fail(code: string, subject: string | number): never {
  throw Object.assign(new Error(`${code}: ${subject}`), { code, syscall: 'virtual' })
}
