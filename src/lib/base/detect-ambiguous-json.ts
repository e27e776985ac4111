/**
 * Finds valid JSON that programs may interpret differently: duplicate names, lone surrogates, and
 * numbers with too many digits, whose meaning RFC 8259 leaves open. The caller rejects such JSON
 * with its own message.
 *
 * Signers do this for every JSON payload, and the visitor of `jsonc-parser` takes three to ten times as long.
 */
import { endOfString, parseJson } from './json-depth.js'

/** A reason why a text is ambiguous. */
export type Ambiguity = 'nested too deep' | 'name twice' | 'half a surrogate pair' | 'number not kept'

/** The maximum nesting depth of JSON lists and objects. */
export const MAX_JSON_DEPTH = 64

/** A string, number, bracket, brace or colon in valid JSON text. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*|[{}[\]:]/g

/**
 * Returns the first ambiguity in valid JSON text, with its token and offset. `accepts` decides
 * whether a number is acceptable as written.
 */
export function findAmbiguity(
  text: string,
  accepts: (number: string) => boolean = survivesParsing,
): { type: Ambiguity; token: string; at: number } | undefined {
  /** For each open object, the names seen so far; for each open list, undefined. */
  const open: (Set<string> | undefined)[] = []
  const isPlain = !MAY_HIDE_SURROGATE.test(text)
  /** The most recent string: its value, and the offsets of its quotation marks. */
  let last = ''
  let start = 0
  let end = 0
  // Every signer runs this for every transaction, so it allocates no match objects.
  for (let at = 0; at < text.length; at++) {
    const token = text.charAt(at)
    if (token === '"') {
      start = at
      end = endOfString(text, at)
      at = end
      last = isPlain ? text.slice(start + 1, end) : JSON.parse(text.slice(start, end + 1))
      if (!isPlain && /\p{Surrogate}/u.test(last))
        return { type: 'half a surrogate pair', token: text.slice(start, end + 1), at: start }
    } else if (token === ':') {
      const names = open.at(-1)
      if (names?.has(last)) return { type: 'name twice', token: text.slice(start, end + 1), at: start }
      names?.add(last)
    } else if (token === '{' || token === '[') {
      if (open.push(token === '{' ? new Set() : undefined) > MAX_JSON_DEPTH)
        return { type: 'nested too deep', token, at }
    } else if (token === '}' || token === ']') open.pop()
    else if (token === '-' || (token >= '0' && token <= '9')) {
      NUMBER_TAIL.lastIndex = at + 1
      NUMBER_TAIL.test(text)
      const number = text.slice(at, NUMBER_TAIL.lastIndex)
      if (!accepts(number)) return { type: 'number not kept', token: number, at }
      at += number.length - 1
    }
  }
  return undefined
}

const MAY_HIDE_SURROGATE = /[\\\ud800-\udfff]/
const NUMBER_TAIL = /[\d.eE+-]*/y

/** Whether a text is JSON that `parseJson` accepts. */
export function isJson(text: string): boolean {
  try {
    parseJson(text)
    return true
  } catch {
    return false
  }
}

/**
 * Matches JSON texts that may contain a number which loses precision when parsed: one with at least
 * 16 characters, or with an exponent. Most texts have neither.
 */
const MAY_CHANGE = /\d[\d.]{15}|\d[eE]/

/**
 * Returns the first number in JSON text for which `isPreserved` is false, by default one that loses
 * precision when parsed.
 */
export function findChangedNumber(
  text: string,
  isPreserved: (number: string) => boolean = survivesParsing,
): string | undefined {
  if (!MAY_CHANGE.test(text)) return undefined
  for (const [token] of text.matchAll(TOKEN)) if (/^[-\d]/.test(token) && !isPreserved(token)) return token
  return undefined
}

/**
 * A fast check for duplicate names. True means that `text`, which parses to `value`, has none;
 * false means that it may have some. Each name has its own colon, and without escapes all other
 * colons are inside strings, so counting colons is enough.
 */
export function hasEachNameOnce(text: string, value: unknown): boolean {
  return !text.includes('\\') && colonsIn(text) === colonsOf(value, 0)
}

function colonsIn(text: string): number {
  let count = 0
  for (let at = text.indexOf(':'); at >= 0; at = text.indexOf(':', at + 1)) count++
  return count
}

/** The number of colons in the JSON text of a value. */
function colonsOf(value: unknown, depth: number): number {
  if (typeof value === 'string') return colonsIn(value)
  if (typeof value !== 'object' || value === null) return 0
  if (depth >= MAX_JSON_DEPTH) return Number.NaN
  let count = 0
  if (Array.isArray(value)) for (const item of value) count += colonsOf(item, depth + 1)
  else
    for (const name of Object.keys(value))
      count += 1 + colonsIn(name) + colonsOf((value as Record<string, unknown>)[name], depth + 1)
  return count
}

/** Rewrites the numbers in valid JSON text. */
export function rewriteNumbers(text: string, rewrite: (number: string) => string): string {
  return text.replace(TOKEN, (token) => (/^[-\d]/.test(token) ? rewrite(token) : token))
}

/** Numbers with at most this many characters and no exponent always keep their value. */
const ALWAYS_KEPT = 15
/**
 * The number of digits that identify a double. Many programs write all of them, for example
 * `0.10000000000000001` for 0.1.
 */
const DOUBLE_DIGITS = 17
/** JavaScript prints numbers of this magnitude and above with an exponent. */
const EXPONENT_FROM = 1e21

/**
 * Whether a number keeps its value when it is read: integers in all digits, others in the 17 digits
 * of a double. `1.10`, `1e3` and `1e20` do; `9007199254740993` and `1.234567890123456789` do not.
 */
export function survivesParsing(number: string): boolean {
  if (number.length <= ALWAYS_KEPT && !/e/i.test(number)) return true
  const value = Number(number)
  if (!Number.isFinite(value)) return false
  const written = decimalOf(number)
  if (written === decimalOf(String(value))) return true
  const isInDigits = Number.isInteger(value) && Math.abs(value) < EXPONENT_FROM
  return !isInDigits && written === decimalOf(value.toPrecision(DOUBLE_DIGITS))
}

/**
 * Normalizes a number to its significant digits and exponent, without the sign, so that equal
 * values give the same string.
 */
function decimalOf(number: string): string {
  const [mantissa = '', exponent = '0'] = number.toLowerCase().replace(/^-/, '').split('e')
  const [whole = '', fraction = ''] = mantissa.split('.')
  const digits = whole + fraction
  let [start, end] = [0, digits.length]
  while (digits[start] === '0') start++
  while (end > start && digits[end - 1] === '0') end--
  return start === end ? '0' : `${digits.slice(start, end)}e${Number(exponent) - fraction.length + digits.length - end}`
}
