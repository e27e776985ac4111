/** Recognizes different paths that lead to the same file, even if the file does not exist yet. */
import { readlink, realpath, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'

/** The most symbolic links that are followed, as in Linux. */
const MAX_LINKS = 40

/** Returns a text that is equal for two absolute paths if they lead to the same file. */
export async function fileIdentity(path: string, linksLeft: number = MAX_LINKS): Promise<string> {
  const file = await stat(path, { bigint: true }).catch(() => undefined)
  // Some file systems have no inode numbers, and report 0 for every file.
  if (file && file.ino !== 0n) return `${file.dev}:${file.ino}`
  const folder = await realpath(dirname(path)).catch(() => dirname(path))
  const target = linksLeft > 0 ? await readlink(path).catch(() => undefined) : undefined
  return target === undefined ? join(folder, basename(path)) : fileIdentity(resolve(folder, target), linksLeft - 1)
}
