/**
 * Reads passphrases and other secrets from a file, or from the terminal without echo. Secrets are
 * never taken from the command line, where other users could read them.
 */
import { statSync } from 'node:fs'
import { MusigError } from '../../base/errors.js'
import {
  checkNewPassphrase,
  type LockedKey,
  MIN_PASSPHRASE_CHARACTERS,
  type Passphrase,
  passphraseIn,
  readFilePassphrase,
} from '../../base/passphrase.js'
import { plain } from '../../base/sanitize-output.js'
import { findGeneratedPassphrase } from '../../node/keys/generated-passphrases.js'
import { printWarning } from './base-command.js'
import { readInput } from './read-input.js'
import { requirePrivateMode } from './user-data-folder.js'

/**
 * Reads a key's passphrase from the `given` file, or else from the one that was generated for the key
 * in `home`, or else from the terminal. Throws `NOT_FOUND`, or `BAD_INPUT` if other users can read
 * the file or there is no terminal.
 */
export async function readPassphrase(given: string | undefined, key: LockedKey, home: string): Promise<Passphrase> {
  const file = given || (await findGeneratedPassphrase(home, key.path))
  return file
    ? readFilePassphrase(await readSecret(file), file, key, printWarning)
    : promptForPassphrase(`Passphrase for the key ${key.name}`)
}

/**
 * Reads the passphrase for new keys; on the terminal it is asked for twice. Throws the
 * errors of `readPassphrase`, and `BAD_INPUT` if the passphrase is too weak.
 */
export async function readNewPassphrase(file: string | undefined, prompt: string): Promise<string> {
  const passphrase = file
    ? passphraseIn(await readSecret(file), file)
    : await promptForPassphrase(`${prompt} (${MIN_PASSPHRASE_CHARACTERS} characters or more)`)
  return acceptNewPassphrase(passphrase, !file)
}

/** Like `readNewPassphrase` on a terminal, but returns undefined if the user only presses Enter. */
export async function promptForOptionalPassphrase(prompt: string): Promise<string | undefined> {
  const choices = `${MIN_PASSPHRASE_CHARACTERS} characters or more; Enter for a random one`
  const passphrase = await promptForSecret('passphrase', `${prompt} (${choices})`, 'give --passphrase-file')
  return passphrase === '' ? undefined : acceptNewPassphrase(passphrase, true)
}

async function acceptNewPassphrase(passphrase: string, isTyped: boolean): Promise<string> {
  checkNewPassphrase(passphrase)
  if (passphrase !== passphrase.trim()) printWarning('the passphrase begins or ends with a space, which belongs to it')
  if (isTyped && (await promptForPassphrase('The same again')) !== passphrase)
    throw new MusigError('BAD_INPUT', 'the two passphrases differ: nothing was written')
  return passphrase
}

/** Whether there is a terminal on which a user can type a secret. */
export function canPrompt(): boolean {
  return process.stdin.isTTY === true && process.stderr.isTTY === true
}

/** Reads a file, a pipe or file descriptor (`/dev/fd/3`), or stdin for `-`. */
async function readSecret(file: string): Promise<Uint8Array> {
  if (file === '-') return readInput(file)
  const stats = statSync(file, { throwIfNoEntry: false })
  if (!stats) throw new MusigError('NOT_FOUND', `no such passphrase file: ${file}`)
  if (stats.isFile()) requirePrivateMode(file, 'file')
  return readInput(file)
}

/**
 * Prompts for a passphrase. Throws `BAD_INPUT` if it is empty or there is no terminal; `otherwise`
 * is extra advice for the latter error.
 */
export async function promptForPassphrase(prompt: string, otherwise = ''): Promise<string> {
  const passphrase = await promptForSecret(
    'passphrase',
    prompt,
    `give --passphrase-file or set MUSIG_PASSPHRASE_FILE${otherwise}`,
  )
  if (passphrase === '')
    throw new MusigError('BAD_INPUT', 'the passphrase is empty: give a passphrase that protects the key')
  return passphrase
}

/**
 * Prompts for a secret, which `kind` names in errors. Throws `BAD_INPUT` with the advice in
 * `otherwise` if there is no terminal.
 */
export async function promptForSecret(
  kind: 'passphrase' | 'mnemonic',
  prompt: string,
  otherwise: string,
): Promise<string> {
  if (!canPrompt())
    throw new MusigError('BAD_INPUT', `a ${kind} is needed and there is no terminal to ask on: ${otherwise}`)
  const { default: password } = await import('@inquirer/password')
  try {
    // The prompt goes to stderr, because stdout is reserved for results.
    return await password({ message: plain(prompt), mask: false }, { output: process.stderr })
  } catch (error) {
    if (error instanceof Error && error.name === 'ExitPromptError')
      throw new MusigError('BAD_INPUT', `no ${kind} was given`, { cause: error })
    throw error
  }
}
