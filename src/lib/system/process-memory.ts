/** Memory that a process shares with a child process (mmap), for which Node has no API. */
import { closeSync, ftruncateSync, openSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type Koffi from 'koffi'
import { packageFolder } from './package-folder.js'
import { makeTemporaryFolder } from './temporary-folder.js'

const [PROT_READ_WRITE, MAP_SHARED, MAP_FAILED, MFD_CLOEXEC] = [3, 1, -1n, 1]

let library: ReturnType<typeof loadLibrary> | null | undefined

/** False on Windows, and without koffi's native binary, which is an optional dependency. */
export function canShareMemory(): boolean {
  try {
    if (library === undefined) library = loadLibrary()
  } catch {
    library = null
  }
  return library !== null
}

/** Returns zeroed memory, and a descriptor that a child can map. The caller must close that. */
export function createMemory(bytes: number): { buffer: ArrayBuffer; fd: number } {
  library ??= loadLibrary()
  const created: number = library.memfdCreate?.('musig', MFD_CLOEXEC) ?? -1
  const fd = created < 0 ? openNamelessFile() : created
  try {
    ftruncateSync(fd, bytes)
    return { buffer: mapMemory(fd, bytes), fd }
  } catch (error) {
    closeSync(fd)
    throw error
  }
}

/** The mapping lasts until the buffer is garbage, so that no view can outlive it. */
export function mapMemory(fd: number, bytes: number): ArrayBuffer {
  library ??= loadLibrary()
  const { koffi, mmap, mappings } = library
  const address = BigInt(mmap(null, bytes, PROT_READ_WRITE, MAP_SHARED, fd, 0))
  if (address === MAP_FAILED) throw new Error(`cannot map ${bytes} bytes of shared memory (errno ${koffi.errno()})`)
  const buffer = koffi.view(address, bytes)
  mappings.register(buffer, [address, bytes])
  return buffer
}

function loadLibrary() {
  const koffi = createRequire(join(packageFolder, 'package.json'))('koffi') as typeof Koffi
  const libc = koffi.load(null)
  const munmap = libc.func('int munmap(intptr_t address, size_t bytes)')
  return {
    koffi,
    mmap: libc.func('intptr_t mmap(void *address, size_t bytes, int protection, int flags, int fd, long offset)'),
    memfdCreate: process.platform === 'linux' ? libc.func('int memfd_create(const char *name, int flags)') : undefined,
    mappings: new FinalizationRegistry<[address: bigint, bytes: number]>((mapping) => munmap(...mapping)),
  }
}

function openNamelessFile(): number {
  const folder = makeTemporaryFolder('musig-memory-')
  try {
    return openSync(join(folder, 'memory'), 'w+', 0o600)
  } finally {
    rmSync(folder, { recursive: true })
  }
}
