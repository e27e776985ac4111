/**
 * The temporary files in which a node keeps its data about rarely used dependency keys. Each file
 * is unlinked at once, so the operating system frees its space when the file is closed or the
 * process exits, even after a crash.
 */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { KeyTable } from './indexes/key-table.js'
import { type ScratchFile, ScratchSpace } from './indexes/scratch-space.js'
import { DISK_ADVICE, withStoreError } from './store-errors.js'

/**
 * Closes a file when its table is no longer reachable. Tables have no single owner: a rollback or
 * a garbage collection replaces them while readers may still use them.
 */
const closer = new FinalizationRegistry<number>((descriptor) => fs.close(descriptor, () => {}))

/** Creates a key table whose temporary files, if it needs any, are in `folder`. */
export function newKeyTable(folder: string): KeyTable {
  const secret = new Uint32Array(new Uint8Array(randomBytes(8)).buffer)
  return new KeyTable(new ScratchSpace({ newFile: () => new UnlinkedFile(join(folder, 'spill')), secret }))
}

export class UnlinkedFile implements ScratchFile {
  #descriptor: number | undefined

  /** The first write creates the file. */
  constructor(private readonly path: string) {}

  /** Throws `STORE_FAILED`. */
  read(position: number, bytes: Uint8Array): void {
    const descriptor = this.#descriptor
    const read = () => (descriptor === undefined ? 0 : fs.readSync(descriptor, bytes, 0, bytes.length, position))
    bytes.fill(0, withStoreError(`${this.path} cannot be read; ${DISK_ADVICE}`, read))
  }

  write(position: number, bytes: Uint8Array): boolean {
    try {
      this.#descriptor ??= this.#create()
      return fs.writeSync(this.#descriptor, bytes, 0, bytes.length, position) === bytes.length
    } catch {
      return false
    }
  }

  #create(): number {
    const descriptor = fs.openSync(this.path, 'w+', 0o600)
    closer.register(this, descriptor)
    fs.rmSync(this.path)
    return descriptor
  }
}
