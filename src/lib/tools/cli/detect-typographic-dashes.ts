/**
 * Detects characters that editors and word processors put into a command line unnoticed: carriage
 * returns and typographic dashes.
 */
import { excerpt } from '../../base/normalize-user-input.js'

/**
 * Returns a warning if the last argument ends with an invisible carriage return, or undefined
 * otherwise.
 */
export function carriageReturnIn(words: readonly string[]): string | undefined {
  return words.at(-1)?.endsWith('\r')
    ? 'the last word ends with a carriage return, as in scripts with Windows line endings; save the script with Unix line endings'
    : undefined
}

/**
 * Returns an error message if a flag's hyphens were replaced by a typographic dash, or undefined
 * otherwise.
 */
export function dashIn(words: readonly string[]): string | undefined {
  const word = words.find((typed) => /^-?[‐-―−]-?[a-z]/.test(typed))
  return word === undefined
    ? undefined
    : `“${excerpt(word)}” begins with a dash; write hyphens: ${excerpt(word.replace(/^[-‐-―−]+/, '--'))}`
}
