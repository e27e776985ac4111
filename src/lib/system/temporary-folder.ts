/** Creates folders in the system's temporary folder, and names that folder when it is unusable. */
import { accessSync, constants, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MusigError, reasonOf } from '../base/errors.js'

/** Returns a new private folder, which the caller must remove. Throws `BAD_INPUT`. */
export function makeTemporaryFolder(prefix: string): string {
  try {
    return mkdtempSync(join(tmpdir(), prefix))
  } catch (error) {
    throw temporaryFolderError(reasonOf(error), error)
  }
}

/** Throws `BAD_INPUT` unless programs can run from a folder of `makeTemporaryFolder`. */
export function requireExecutableFolder(folder: string): void {
  const probe = join(folder, 'probe')
  try {
    writeFileSync(probe, '', { mode: 0o700 })
    accessSync(probe, constants.X_OK)
    rmSync(probe)
  } catch (error) {
    throw temporaryFolderError(`programs cannot run there (${reasonOf(error)}), as on a noexec mount`, error)
  }
}

/** The error for a failure that another temporary folder would avoid. */
export function temporaryFolderError(
  problem: string,
  cause: unknown,
  code: MusigError['code'] = 'BAD_INPUT',
): MusigError {
  return new MusigError(code, `cannot use the temporary folder ${tmpdir()}: ${problem}; set TMPDIR to another folder`, {
    cause,
  })
}
