/**
 * Reads passphrases from files, normalizes them, and validates new ones. A key always opens with
 * the passphrase file that it was encrypted with, even if earlier versions read that file
 * differently.
 */
import { MusigError, shellWord } from './errors.js'
import { earlierReadingsOf, withByteOrderMark } from './formats/passphrase-readings.js'
import { firstLine, readText } from './text-decoding.js'

/** A passphrase that the user typed, or one that was read from a file. */
export type Passphrase = string | FilePassphrase

export interface FilePassphrase {
  /** The first line of the file, or the error that reading it caused. */
  text: string | MusigError
  /**
   * The passphrases that earlier versions read from the same file, where they differ from `text`.
   */
  earlier: readonly string[]
  /** Called if one of `earlier` opened the key instead of `text`. */
  outdated: () => void
}

/** The key for which a passphrase is needed. */
export interface LockedKey {
  name: string
  /** The path of the key file. */
  path: string
}

/** The minimum length of a new passphrase. */
export const MIN_PASSPHRASE_CHARACTERS = 8

/** The character that terminals substitute for bytes that are not UTF-8. */
const REPLACEMENT_CHARACTER = '\u{fffd}'

/**
 * Reads the passphrase from the bytes of a file. `warn` is called if the key opens only with an
 * earlier version's reading of the file, and should be encrypted again.
 */
export function readFilePassphrase(
  bytes: Uint8Array,
  file: string,
  key: LockedKey,
  warn: (message: string) => void,
): FilePassphrase {
  const text = attempt(() => passphraseIn(bytes, file))
  const known = new Set(['', typeof text === 'string' ? normalizePassphrase(text) : ''])
  const earlier = earlierReadingsOf(bytes).filter(
    (reading) => !known.has(normalizePassphrase(reading)) && known.add(normalizePassphrase(reading)),
  )
  const command = `musig keys passwd ${shellWord(key.path)} --passphrase-file ${shellWord(file)}`
  const outdated = () =>
    warn(
      `the key ${key.name} opens only with the passphrase that earlier versions read from ${file}; encrypt it again with: ${command}`,
    )
  return { text, earlier, outdated }
}

function attempt(read: () => string): string | MusigError {
  try {
    return read()
  } catch (error) {
    if (error instanceof MusigError) return error
    throw error
  }
}

/**
 * Returns the first line of a passphrase file. Throws `BAD_INPUT` if the line is empty or is not
 * text.
 */
export function passphraseIn(bytes: Uint8Array, file: string): string {
  const text = firstLine(readText(withByteOrderMark(bytes), file))
  if (text === '') throw new MusigError('BAD_INPUT', `the first line of the passphrase file ${file} is empty`)
  return text
}

/** Throws `BAD_INPUT` if a new passphrase is too short or contains an undecodable character. */
export function checkNewPassphrase(passphrase: string): void {
  // All undecodable bytes become the same character, so a different passphrase would open the key
  // too.
  if (passphrase.includes(REPLACEMENT_CHARACTER))
    throw new MusigError(
      'BAD_INPUT',
      'the passphrase has a character that is not valid UTF-8; type it again in a UTF-8 terminal',
    )
  if ([...normalizePassphrase(passphrase)].length < MIN_PASSPHRASE_CHARACTERS)
    throw new MusigError(
      'BAD_INPUT',
      `the passphrase is too short; it needs at least ${MIN_PASSPHRASE_CHARACTERS} characters`,
    )
}

/** Normalizes a passphrase as EIP-2335 requires: NFKD, without control codes. */
function normalizePassphrase(passphrase: string): string {
  return passphrase.normalize('NFKD').replace(/\p{Cc}/gu, '')
}
