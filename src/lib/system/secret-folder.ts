/** Keeps git from taking a folder with keys, tokens or passwords, which may lie inside a project. */
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { MusigError, reasonOf } from '../base/errors.js'
import { giveToOwnerOfFolder } from './file-owner.js'
import { makePrivateFolder, systemCode } from './private-files.js'

export const GITIGNORE = '.gitignore'

/** Like `makePrivateFolder`, and then `hideFromGit`. */
export async function makeSecretFolder(folder: string): Promise<void> {
  await makePrivateFolder(folder)
  hideFromGit(folder)
}

/**
 * Writes a `.gitignore` with this pattern into an empty folder. A folder with other content may be
 * the user's project, whose new files git would silently leave out. Throws `BAD_INPUT`.
 */
export function hideFromGit(folder: string, pattern = '*'): void {
  const file = join(folder, GITIGNORE)
  try {
    if (readdirSync(folder).length > 0) return
    writeFileSync(file, `# musig keeps secrets in this folder.\n${pattern}\n`, { flag: 'wx', mode: 0o600 })
    giveToOwnerOfFolder(file)
  } catch (error) {
    if (systemCode(error) !== 'EEXIST')
      throw new MusigError('BAD_INPUT', `cannot write ${file}: ${reasonOf(error)}`, { cause: error })
  }
}
