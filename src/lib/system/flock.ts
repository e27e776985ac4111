/**
 * The operating system's lock on an open file (flock), for which Node has no API. The lock is
 * released however its process exits, and it works across containers, where pids are not unique.
 */
import type { FileHandle } from 'node:fs/promises'

/** The arguments of flock(2): an exclusive lock, without waiting. */
const [EXCLUSIVE, NON_BLOCKING] = [2, 4]

/** Tries to lock a file. Returns `absent` if the platform or file system does not support flock. */
export async function lockFile({ fd }: FileHandle): Promise<'taken' | 'held' | 'absent'> {
  if (process.platform === 'win32') return 'absent'
  const koffi = await import('koffi').then(
    (module) => module.default,
    // koffi's native binary is an optional dependency and may be missing.
    () => undefined,
  )
  if (!koffi) return 'absent'
  flock ??= koffi.load(null).func('int flock(int fd, int operation)')
  if (flock(fd, EXCLUSIVE | NON_BLOCKING) === 0) return 'taken'
  return koffi.errno() === koffi.os.errno['EAGAIN'] ? 'held' : 'absent'
}

let flock: ((fd: number, operation: number) => unknown) | undefined
