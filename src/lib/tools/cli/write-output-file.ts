/** Writes the diagrams and documents of commands to a file or to stdout. */

import { accessSync, chmodSync, constants, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { MusigError, reasonOf } from '../../base/errors.js'
import { giveToOwnerOfFolder } from '../../system/file-owner.js'
import { printDocument } from './terminal-output.js'

/**
 * The error codes for a writable file that cannot be replaced, because its folder allows no new
 * files or the file is a mount point.
 */
const CANNOT_REPLACE_CODES = ['EACCES', 'EPERM', 'EROFS', 'EBUSY']

/**
 * Writes text to a file, or to stdout for `-`. Throws `BAD_INPUT` if the file cannot be written.
 */
export function writeOutput(file: string, content: string): void {
  if (file === '-') {
    printDocument(content)
    return
  }
  try {
    replaceFile(file, content)
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot write ${file}: ${reasonOf(error)}`, { cause: error })
  }
}

/**
 * Writes to a temporary file and renames it when it is complete, so that a full disk or Ctrl-C
 * leaves the old file. Writes directly to a pipe.
 */
function replaceFile(file: string, content: string): void {
  const before = statSync(file, { throwIfNoEntry: false })
  if (before && !before.isFile()) return writeFileSync(file, content)
  // A write-protected file must not be replaced.
  if (before) accessSync(file, constants.W_OK)
  const target = before ? realpathSync(file) : file
  const draft = `${target}.${process.pid}.part`
  try {
    writeFileSync(draft, content, { mode: before?.mode })
    if (before) chmodSync(draft, before.mode)
    giveToOwnerOfFolder(draft)
    renameSync(draft, target)
  } catch (error) {
    rmSync(draft, { force: true })
    if (!before || !CANNOT_REPLACE_CODES.includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    writeFileSync(target, content)
  }
}
