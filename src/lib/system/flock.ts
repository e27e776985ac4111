/**
 * The operating system's locks on open files, for which Node has no API. A lock is released however
 * its process exits, and it works across containers, where pids are not unique.
 */
import { type FileHandle, open } from 'node:fs/promises'

/** The arguments of flock(2): an exclusive lock, without waiting. */
const [EXCLUSIVE, NON_BLOCKING] = [2, 4]
/** The command of lockf(3) that takes no lock. */
const TEST = 3

/** Tries to lock a file. Returns `absent` if the platform or file system does not support flock. */
export async function lockFile({ fd }: FileHandle): Promise<'taken' | 'held' | 'absent'> {
  const koffi = await loadKoffi()
  if (!koffi) return 'absent'
  flock ??= koffi.load(null).func('int flock(int fd, int operation)')
  if (flock(fd, EXCLUSIVE | NON_BLOCKING) === 0) return 'taken'
  return koffi.errno() === koffi.os.errno['EAGAIN'] ? 'held' : 'absent'
}

/**
 * Whether another process holds a POSIX lock on a file, as LevelDB does on its file `LOCK`. Never call
 * this for a database that this process has open, because closing the file releases its own lock.
 */
export async function isLockedByOther(path: string): Promise<boolean> {
  const file = await open(path, 'r').catch(() => undefined)
  try {
    const koffi = file && (await loadKoffi())
    if (!koffi) return false
    lockf ??= koffi.load(null).func('int lockf(int fd, int command, long length)')
    if (lockf(file.fd, TEST, 0) === 0) return false
    return [koffi.os.errno['EACCES'], koffi.os.errno['EAGAIN']].includes(koffi.errno())
  } finally {
    await file?.close()
  }
}

async function loadKoffi() {
  if (process.platform === 'win32') return undefined
  return await import('koffi').then(
    (module) => module.default,
    // koffi's native binary is an optional dependency and may be missing.
    () => undefined,
  )
}

let flock: ((fd: number, operation: number) => unknown) | undefined
let lockf: ((fd: number, command: number, length: number) => unknown) | undefined
