/**
 * Lock files. Each names the process that holds it, and is also locked through the operating
 * system. Lock files of musig 0.1.0 only name a process; they are respected while that process
 * runs.
 */

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { type FileHandle, open, readFile, realpath, rm, stat } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { MusigError, reasonOf } from '../base/errors.js'
import { lockFile } from './flock.js'
import { systemCode, writePrivateFile } from './private-files.js'
import { readLimited } from './size-limited-read.js'

/**
 * The number of attempts to take a lock whose file has just been removed, and the pause between
 * attempts in milliseconds.
 */
const ATTEMPTS = 5
const PAUSE_MS = 20

/** How long `withFileLock` waits for other commands. */
const WAIT_MS = 30_000

/**
 * The content of a lock file. `begun` is the holder's start time. `isLocked` means that the holder
 * also has an operating system lock on the file.
 */
interface LockContent {
  pid: number
  begun: string
  isLocked?: boolean
}

/** The result of an attempt to take a lock. `gone` means that the file was removed or replaced. */
type Claim = { type: 'taken' } | { type: 'gone' } | { type: 'held'; holder: string }

/**
 * Takes the lock at `path` and resolves with a function that releases it. Throws `BUSY` if the lock
 * is held; `busy` builds the message from a description of the holder.
 */
export async function takeLock(path: string, busy: (holder: string) => string): Promise<() => Promise<void>> {
  const mine = JSON.stringify({
    pid: process.pid,
    begun: await processStartTime(process.pid),
    isLocked: true,
  } satisfies LockContent)
  for (let attempt = 1; ; attempt++) {
    const isNew = await createLockFile(path, mine)
    const file = await openLock(path)
    const claim: Claim = file ? await tryClaim(path, file, isNew, mine) : { type: 'gone' }
    if (file && claim.type === 'taken') {
      return async () => {
        await rm(path, { force: true })
        await file.close()
      }
    }
    await file?.close()
    if (claim.type === 'held') throw new MusigError('BUSY', busy(claim.holder))
    if (attempt === ATTEMPTS) throw new MusigError('BUSY', busy('another process'))
    await sleep(PAUSE_MS)
  }
}

/**
 * Runs `work`, which reads, changes and writes `file`, while holding the lock `FILE.lock`. Waits
 * for other holders, and throws `BUSY` after `waitMs`, or `BAD_INPUT` if the folder is not writable.
 */
export async function withFileLock<T>(file: string, work: () => Promise<T>, waitMs = WAIT_MS): Promise<T> {
  // All symbolic links to a file must lead to the same lock.
  const path = `${await realpath(file).catch(() => file)}.lock`
  const busy = (holder: string) => `${file} is being changed by ${holder}; try again when that has ended`
  const deadline = performance.now() + waitMs
  for (;;) {
    const release = await takeLock(path, busy).catch((error: unknown) => {
      if (error instanceof MusigError && error.code === 'BUSY' && performance.now() < deadline) return undefined
      throw error
    })
    if (release) {
      try {
        return await work()
      } finally {
        await release()
      }
    }
    // The pauses differ, so that waiting commands do not keep colliding.
    await sleep(PAUSE_MS * (1 + 4 * Math.random()))
  }
}

/** Writes the lock file. Returns false if there is one already. */
async function createLockFile(path: string, mine: string): Promise<boolean> {
  try {
    await writePrivateFile(path, mine)
    return true
  } catch (error) {
    if (error instanceof MusigError && error.code === 'ALREADY_EXISTS') return false
    throw error
  }
}

/** Opens a lock file. Returns undefined if its holder has just removed it. */
async function openLock(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path, 'r+')
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return undefined
    throw new MusigError('BAD_INPUT', `cannot open ${path}: ${reasonOf(error)}`, { cause: error })
  }
}

async function tryClaim(path: string, file: FileHandle, isNew: boolean, mine: string): Promise<Claim> {
  const lock = await lockFile(file)
  const found = parseLockContent(await readLimited(path).then(String, () => ''))
  const running = found && (await isRunning(found)) ? `process ${found.pid}` : undefined
  if (lock === 'held') return { type: 'held', holder: running ?? 'a process of another container or machine' }
  // The operating system released the lock, so the holder has exited, even if another process now
  // has the same pid.
  const isStale = lock === 'taken' && found?.isLocked === true
  if (running !== undefined && !isNew && !isStale) return { type: 'held', holder: running }
  if (!isNew) {
    await file.write(mine, 0)
    await file.truncate(mine.length)
  }
  // Without an operating system lock, two processes may both find the file stale. The process that
  // writes its pid last gets the lock.
  if (lock === 'absent' && !isNew) await sleep(PAUSE_MS)
  const isMine = (await readLimited(path).then(String, () => '')) === mine
  return isMine && (await isAt(path, file)) ? { type: 'taken' } : { type: 'gone' }
}

async function isAt(path: string, file: FileHandle): Promise<boolean> {
  const [named, held] = await Promise.all([
    stat(path, { bigint: true }).catch(() => undefined),
    file.stat({ bigint: true }),
  ])
  return named?.ino === held.ino && named.dev === held.dev
}

/** Returns the pid of the local process that holds a lock, or undefined if there is none. */
export async function findLockHolder(path: string): Promise<number | undefined> {
  const found = parseLockContent(await readLimited(path).then(String, () => ''))
  return found && (await isRunning(found)) ? found.pid : undefined
}

function parseLockContent(text: string): LockContent | undefined {
  try {
    const { pid, begun, isLocked }: { [K in keyof LockContent]?: unknown } = JSON.parse(text)
    return typeof pid === 'number' && typeof begun === 'string'
      ? { pid, begun, isLocked: isLocked === true }
      : undefined
  } catch {
    return undefined
  }
}

async function isRunning({ pid, begun }: LockContent): Promise<boolean> {
  return (await processStartTime(pid)) === begun
}

/**
 * Returns a process's start time, which distinguishes it from later processes with the same pid.
 * Returns an empty string if there is no such process.
 */
export async function processStartTime(pid: number): Promise<string> {
  if (existsSync('/proc/self/stat')) {
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => '')
    // The command name, in parentheses, may contain any character. The start time is the 20th field
    // after it.
    const [state, ...fields] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return state === 'Z' ? '' : (fields[18] ?? '')
  }
  return promisify(execFile)('ps', ['-o', 'lstart=', '-p', String(pid)]).then(
    ({ stdout }) => stdout.trim(),
    () => '',
  )
}
