/**
 * Locates and creates the state folder, which holds a user's keys and clusters, and checks that
 * other users cannot read it.
 */

import { existsSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { MusigError, reasonOf, shellWord } from '../../base/errors.js'
import { makeFolders } from '../../system/file-owner.js'
import { hideFromGit } from '../../system/secret-folder.js'

/**
 * Returns the absolute path of the state folder: `--home`, `MUSIG_HOME` or oclif's data folder.
 * Does not create the folder.
 */
export function homePath(home: string | undefined, dataDir: string): string {
  return resolve(home || dataDir)
}

/**
 * Creates a folder (0700) with its parents, or checks an existing one. Throws `BAD_INPUT` if other
 * users can read it or the path is not a folder.
 */
export function privateFolder(path: string): string {
  const isNew = !existsSync(path)
  try {
    makeFolders(path, 0o700)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot make the folder ${path}: ${reasonOf(error)}`, { cause: error })
  }
  requirePrivateMode(path, 'folder')
  if (isNew) hideFromGit(path)
  return path
}

/**
 * Checks that only the owner can access a file or folder with secrets. Throws `NOT_FOUND`, or
 * `BAD_INPUT` with the command that fixes the mode.
 */
export function requirePrivateMode(path: string, kind: 'file' | 'folder'): void {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (!stats) throw new MusigError('NOT_FOUND', `no such ${kind}: ${path}`)
  const secret = kind === 'folder' ? '700' : '600'
  // Windows has no such modes; there the user's profile folder protects the files.
  if (process.platform !== 'win32' && (stats.mode & 0o077) !== 0) {
    const mode = (stats.mode & 0o777).toString(8)
    throw new MusigError(
      'BAD_INPUT',
      `the ${kind} ${path} is open to others (mode ${mode}): run chmod ${secret} ${shellWord(path)}`,
    )
  }
}
