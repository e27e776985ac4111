/**
 * The random passphrases that musig chooses if it cannot ask for one. They are private files in
 * `<home>/passphrases/`, apart from the keys, so that a copy of a key's folder reveals no secret. A
 * keystore names its passphrase's file in its description.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { MusigError } from '../../base/errors.js'
import { writePrivateFile } from '../../system/private-files.js'
import { makeSecretFolder } from '../../system/secret-folder.js'
import { type KeyFile, readKeyFile } from './keystore.js'

/** Anybody can write a keystore, so its description can name no file but one of these. */
const REFERENCE = /, generated passphrase ([0-9a-f]{16})$/

/** The path of a generated passphrase. Without `name`, it is that of a new one. */
export function passphrasePath(home: string, name = randomBytes(8).toString('hex')): string {
  return join(home, 'passphrases', name)
}

/** Writes a new random passphrase to `path`, and returns it. Throws `ALREADY_EXISTS` or `BAD_INPUT`. */
export async function generatePassphrase(path: string): Promise<string> {
  const passphrase = randomBytes(32).toString('hex')
  await makeSecretFolder(dirname(path))
  await writePrivateFile(path, `${passphrase}\n`)
  return passphrase
}

/** Returns a keystore's description that names this generated passphrase, or none. */
export function describedWith(description: string, passphraseName: string | undefined): string {
  const reference = passphraseName === undefined ? '' : `, generated passphrase ${passphraseName}`
  return description.replace(REFERENCE, '') + reference
}

/** Returns the file with the generated passphrase of a key, if this home folder has one. */
export function generatedPassphraseOf(home: string, file: KeyFile): string | undefined {
  const name = file.type === 'encrypted' ? REFERENCE.exec(file.keystore.description ?? '')?.[1] : undefined
  const path = name === undefined ? undefined : passphrasePath(home, name)
  return path !== undefined && existsSync(path) ? path : undefined
}

/** Like `generatedPassphraseOf`, for the path of a key file. */
export async function findGeneratedPassphrase(home: string, keyPath: string): Promise<string | undefined> {
  try {
    return generatedPassphraseOf(home, await readKeyFile(keyPath))
  } catch (error) {
    if (error instanceof MusigError) return undefined
    throw error
  }
}
