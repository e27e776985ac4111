/**
 * Cleans up what users type or paste from chats, documents and terminals: ids, keys, other hex
 * values and names. Also shortens invalid values for error messages.
 */
import { MusigError } from './errors.js'
import { toNfc } from './nfc.js'

export const ID_DIGITS = 64
/** The minimum number of digits in an id prefix. */
const MIN_ID_PREFIX_DIGITS = 6
/** The maximum number of characters of a value that an error message quotes. */
const QUOTED = 40

/**
 * Removes invisible characters from pasted text, and white space, quotes and punctuation around it.
 * `signs` lists the characters, besides letters and digits, that belong to the value.
 */
export function trimPasted(text: string, signs = ''): string {
  const characters = [...text.replace(/[\p{Cf}\p{DI}]/gu, '')]
  const isInside = (character: string) => /[\p{L}\p{N}]/u.test(character) || signs.includes(character)
  const start = characters.findIndex(isInside)
  return start < 0 ? '' : characters.slice(start, characters.findLastIndex(isInside) + 1).join('')
}

/** Returns pasted text in lower case and without `0x`. Does not check that the result is hex. */
export function bareHex(typed: string): string {
  return trimPasted(typed).toLowerCase().replace(/^0x/, '')
}

/**
 * Returns the hex digits of pasted text. Throws `BAD_INPUT`, naming `what` and the first invalid
 * character.
 */
export function hexDigits(typed: string, what: string): string {
  return checkedHex(typed, (shown) => `${what} is not hex: ${shown}`)
}

/**
 * Returns a typed id or id prefix as lower-case hex. Throws `BAD_INPUT`, naming the kind of id
 * (`what`).
 */
export function idPrefix(typed: string, what: string): string {
  const digits = checkedHex(typed, (shown) => `not a ${what} id: ${shown}`)
  if (digits.length < MIN_ID_PREFIX_DIGITS)
    throw new MusigError(
      'BAD_INPUT',
      `the ${what} id “${digits}” is too short: give at least ${MIN_ID_PREFIX_DIGITS} digits`,
    )
  if (digits.length > ID_DIGITS)
    throw new MusigError(
      'BAD_INPUT',
      `the ${what} id “${excerpt(digits)}” has ${digits.length} digits; ids have ${ID_DIGITS}`,
    )
  return digits
}

function checkedHex(typed: string, messageFor: (shown: string) => string): string {
  const digits = bareHex(typed)
  const at = digits.search(/[^0-9a-f]/)
  if (digits !== '' && at < 0) return digits
  const wrong = String.fromCodePoint(digits.codePointAt(at) ?? 0)
  const problem = digits === '' ? 'no digits' : `${/\s/.test(wrong) ? 'a space' : `“${wrong}”`} after ${at} hex digits`
  throw new MusigError('BAD_INPUT', messageFor(`“${excerpt(digits === '' ? typed : digits, at)}” has ${problem}`))
}

/** Matches printable ASCII names, which need no normalization. */
const SIMPLE = /^[!-~]+(?: [!-~]+)*$/

/** The maximum length of a typed name. */
const MAX_CHARACTERS = 1000

/**
 * Matches joiners, variation selectors and tags in positions where they have no meaning. They are
 * valid only in emoji, after ideographs, and in scripts that join letters.
 */
const STRAY =
  /(^|[\p{Script=Latin}\p{Script=Greek}\p{Script=Cyrillic}\p{N}\p{P}\p{Z}])([\p{Join_Control}\p{Variation_Selector}\u{e0020}-\u{e007f}])(?!\u20e3)/u
const INVISIBLE =
  /(?![ \u3000])[\s\p{Cc}\p{Surrogate}\ufffd]|(?![\p{Join_Control}\p{Variation_Selector}\u{e0020}-\u{e007f}])\p{Default_Ignorable_Code_Point}/u

const NAMES: Readonly<Record<string, string>> = {
  '\t': 'a tab',
  '\n': 'a line end',
  '\u00a0': 'a no-break space',
  '\u00ad': 'a soft hyphen',
  '\u200b': 'a zero-width space',
  '\u200c': 'a zero-width non-joiner',
  '\u200d': 'a zero-width joiner',
  '\u202f': 'a narrow no-break space',
  '\u2060': 'a word joiner',
  '\ufeff': 'a byte-order mark',
  '\ufffd': 'a character that was lost when it was saved or sent',
}

/** The normalised form of a name: NFC, without white space around it. */
export function normalized(name: string): string {
  return toNfc(name).replace(/^[\s\u200b]+|[\s\u200b]+$/g, '')
}

/**
 * Normalizes typed text like `normalized`. Throws `BAD_INPUT`, naming `what`, if the text contains
 * an invisible character.
 */
export function typedText(typed: string, what: string): string {
  if (SIMPLE.test(typed)) return typed
  if (typed.length > MAX_CHARACTERS) throw new MusigError('BAD_INPUT', `${what} has ${typed.length} characters`)
  const text = normalized(typed)
  const hidden = INVISIBLE.exec(text)?.[0] ?? STRAY.exec(text)?.[2]
  if (hidden === undefined) return text
  const code = `U+${hidden.codePointAt(0)?.toString(16).toUpperCase().padStart(4, '0')}`
  const shown = excerpt(text.replace(hidden, `<${code}>`), text.indexOf(hidden))
  throw new MusigError(
    'BAD_INPUT',
    `${what} “${shown}” has ${NAMES[hidden] ?? 'an invisible character'} in it; type it anew`,
  )
}

/**
 * Shortens a value for an error message: to the part around the invalid character at `wrongAt`, or
 * else to its start and end.
 */
export function excerpt(text: string, wrongAt?: number): string {
  if (text.length <= QUOTED) return text
  const half = QUOTED / 2
  if (wrongAt === undefined || wrongAt < 0) return `${text.slice(0, half)}…${text.slice(1 - half)}`
  const start = Math.max(0, Math.min(wrongAt - half, text.length - QUOTED))
  const end = start + QUOTED
  return `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`
}

/** Joins names with commas for a message, listing at most eight. */
export function listOf(names: readonly string[]): string {
  return names.length <= 8 ? names.join(', ') : `${names.slice(0, 8).join(', ')} and ${names.length - 8} more`
}
