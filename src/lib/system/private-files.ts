/**
 * Reads and writes private files such as keys, passphrases and mnemonics. Enforces their
 * permissions (0600, in folders with 0700) and writes them atomically (temporary file, fsync, then
 * link or rename).
 */

import { randomBytes } from 'node:crypto'
import { createReadStream, type Stats } from 'node:fs'
import {
  type FileHandle,
  lchown,
  link,
  open,
  readdir,
  realpath,
  rename,
  stat,
  unlink,
  writeFile,
} from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { MusigError, reasonOf, shellWord } from '../base/errors.js'
import { readText } from '../base/text-decoding.js'
import { giveToOwnerOfFolder, isRoot, makeFolders } from './file-owner.js'
import { syncFolder } from './fsync-folder.js'
import { readLimited } from './size-limited-read.js'

/** The size limit for a private file, far above the size of any real one. */
const MAX_BYTES = 64 * 1024

/** The suffix of files that are being written. */
const TEMPORARY_SUFFIX = '.musig-tmp'
/** A temporary file older than this many milliseconds was left behind by a crashed process. */
const ABANDONED_MS = 600_000

const COPY_CHUNK_BYTES = 1024 * 1024

type FileContent = string | AsyncIterable<string | Uint8Array>

/** The code of a system error (`ENOENT`), or undefined. */
export function systemCode(error: unknown): string | undefined {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

/**
 * Whether other users may read or change a file. A file that root makes readable for a group also
 * counts as private, because services and containers receive their secrets that way. Windows has no
 * such modes and relies on the user's profile instead.
 */
function isAccessibleToOthers({ mode, uid }: Stats): boolean {
  const isSharedByRoot = uid === 0 && process.getuid?.() !== 0
  return process.platform !== 'win32' && (mode & (isSharedByRoot ? 0o037 : 0o077)) !== 0
}

function throwLoosePermissions(path: string, mode: number, wanted: string): never {
  const found = (mode & 0o777).toString(8).padStart(4, '0')
  throw new MusigError(
    'BAD_INPUT',
    `${path} is accessible to other users (mode ${found}); restrict it with: chmod ${wanted} ${shellWord(path)}`,
  )
}

/**
 * Creates a folder (mode 0700) with its parents, or checks an existing folder. Throws `BAD_INPUT`,
 * with the chmod command that fixes it, if other users can access the folder.
 */
export async function makePrivateFolder(folder: string): Promise<void> {
  try {
    makeFolders(folder, 0o700)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot create the folder ${folder}: ${reasonOf(error)}`, {
      cause: error,
    })
  }
  await checkPrivateFolder(folder)
}

/** Throws `NOT_FOUND` if the folder is missing, and `BAD_INPUT` if other users can access it. */
export async function checkPrivateFolder(folder: string): Promise<void> {
  const status = await stat(folder).catch((error: unknown) => throwUnreadable(folder, error))
  if (!status.isDirectory()) throw new MusigError('BAD_INPUT', `${folder} is not a folder`)
  if (isAccessibleToOthers(status)) throwLoosePermissions(folder, status.mode, '700')
}

function throwUnreadable(path: string, error: unknown): never {
  const code = systemCode(error)
  if (code === 'ENOENT') throw new MusigError('NOT_FOUND', `${path} does not exist`)
  throw new MusigError('BAD_INPUT', `cannot read ${path}: ${reasonOf(error)}`, { cause: error })
}

/**
 * Reads a private text file of at most 64 KiB. `loose` skips the permission check. Throws
 * `NOT_FOUND` or `BAD_INPUT`.
 */
export async function readPrivateFile(path: string, options: { loose?: boolean } = {}): Promise<string> {
  const bytes = await readPrivateBytes(path, options)
  try {
    return readText(bytes, path)
  } finally {
    bytes.fill(0)
  }
}

/** Like `readPrivateFile`, but returns the file's bytes. */
export async function readPrivateBytes(path: string, { loose = false } = {}): Promise<Uint8Array> {
  const file = await open(path, 'r').catch((error: unknown) => throwUnreadable(path, error))
  try {
    const status = await file.stat()
    if (status.isDirectory()) throw new MusigError('BAD_INPUT', `${path} is a folder, not a file`)
    if (!loose) checkMode(path, status)
    return await readBounded(file, path)
  } finally {
    await file.close()
  }
}

/** Throws `NOT_FOUND` if the file is missing, and `BAD_INPUT` if other users can access it. */
export async function checkPrivateFile(path: string): Promise<void> {
  checkMode(path, await stat(path).catch((error: unknown) => throwUnreadable(path, error)))
}

/** Checks the mode of a regular file. The mode of a pipe, as in `<(command)`, is irrelevant. */
function checkMode(path: string, status: Stats): void {
  if (status.isFile() && isAccessibleToOthers(status)) throwLoosePermissions(path, status.mode, '600')
}

async function readBounded(file: FileHandle, path: string): Promise<Uint8Array> {
  const buffer = Buffer.alloc(MAX_BYTES + 1)
  let length = 0
  while (length < buffer.length) {
    const { bytesRead } = await file.read(buffer, length, buffer.length - length, null)
    if (bytesRead === 0) break
    length += bytesRead
  }
  if (length > MAX_BYTES)
    throw new MusigError('BAD_INPUT', `${path} is larger than ${MAX_BYTES} bytes; this cannot be the right file`)
  return buffer.subarray(0, length)
}

/**
 * Writes a file (mode 0600) atomically, even across a crash, and removes stale temporary files from
 * its folder. Throws `ALREADY_EXISTS` unless `replace` is set, or `BAD_INPUT`.
 */
export async function writePrivateFile(path: string, text: FileContent, { replace = false } = {}): Promise<void> {
  // Replace the target of a symbolic link, not the link itself.
  const target = replace ? await realpath(path).catch(() => path) : path
  const folder = dirname(resolve(target))
  const temporary = join(folder, `.${basename(target)}.${randomBytes(6).toString('hex')}${TEMPORARY_SUFFIX}`)
  try {
    await writeDurably(temporary, text)
    giveToOwnerOfFolder(temporary)
    if (replace) {
      await keepOwner(target, temporary)
      await rename(temporary, target)
    } else await linkWithoutOverwrite(temporary, target)
    await syncFolder(folder)
    await removeAbandoned(folder)
  } catch (error) {
    if (error instanceof MusigError) throw error
    throw new MusigError('BAD_INPUT', `cannot write ${path}: ${reasonOf(error)}`, { cause: error })
  } finally {
    await unlink(temporary).catch(() => undefined)
  }
}

/** Copies a file of any size like `writePrivateFile`, with the same errors. */
export function copyPrivateFile(from: string, to: string, onProgress?: () => void): Promise<void> {
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for await (const chunk of createReadStream(from, { highWaterMark: COPY_CHUNK_BYTES })) {
      yield chunk
      onProgress?.()
    }
  }
  return writePrivateFile(to, chunks())
}

/**
 * Writes a JSON document that operators share. An identical existing file is accepted, so that a
 * command can be repeated. Throws `ALREADY_EXISTS` if the existing file differs, or `BAD_INPUT`.
 */
export async function writeDocument(path: string, document: object): Promise<void> {
  const text = `${JSON.stringify(document, null, 2)}\n`
  try {
    await writePrivateFile(path, text)
  } catch (error) {
    if ((await readLimited(path).then(String, () => undefined)) !== text) throw error
  }
}

/** Removes temporary files left by killed processes, because they may contain a secret key. */
async function removeAbandoned(folder: string): Promise<void> {
  for (const name of await readdir(folder).catch(() => [])) {
    if (!name.endsWith(TEMPORARY_SUFFIX)) continue
    const path = join(folder, name)
    // Another process may remove the file concurrently.
    const status = await stat(path).catch(() => undefined)
    if (status && Date.now() - status.mtimeMs > ABANDONED_MS) await unlink(path).catch(() => undefined)
  }
}

async function writeDurably(path: string, text: FileContent): Promise<void> {
  const file = await open(path, 'wx', 0o600)
  try {
    await writeFile(file, text)
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Preserves the owner of a file that root replaces, so that a service user can still read it. */
async function keepOwner(path: string, temporary: string): Promise<void> {
  const status = isRoot() ? await stat(path).catch(() => undefined) : undefined
  if (status) await lchown(temporary, status.uid, status.gid)
}

/**
 * Moves a new file into place with a hard link. Unlike a rename, a link never replaces a key that
 * another process wrote in the meantime.
 */
export async function linkWithoutOverwrite(temporary: string, path: string): Promise<void> {
  try {
    await link(temporary, path)
  } catch (error) {
    if (systemCode(error) === 'EEXIST' || (await exists(path)))
      throw new MusigError('ALREADY_EXISTS', `${path} exists already; nothing was overwritten`)
    // Fall back to a rename, because some file systems do not support hard links.
    await rename(temporary, path)
  }
}

async function exists(path: string): Promise<boolean> {
  return stat(path).then(
    () => true,
    () => false,
  )
}
