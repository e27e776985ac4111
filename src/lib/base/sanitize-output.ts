/**
 * Makes text safe to print. Untrusted text (names, keys, receipts, file contents) cannot control
 * the terminal, reverse a line or hide anything. Only `paint` adds colours.
 */

/** Whether colours are printed, and the number of columns to which lines are cut. */
export interface TextOptions {
  readonly color: boolean
  readonly width: number
}

declare const PAINTED: unique symbol
/**
 * Text that is safe to print unchanged, with its line breaks and colours. Only this file creates
 * values of this type, so untrusted text is always sanitized first.
 */
export type Painted = string & { readonly [PAINTED]: true }

const UNUSUAL = /[^\n\x20-\x7e]/
// Control, format and unassigned characters, lone surrogates, line separators and other characters
// without width, except for the variation selectors of emoji.
const HARMFUL = /[\p{Cc}\p{Cf}\p{Cs}\p{Cn}\p{Co}\p{Zl}\p{Zp}]|(?!\p{VS})\p{DI}/gu

/**
 * The text on one line, with U+FFFD in place of every character that could control a terminal,
 * break XML or be invisible.
 */
export function plain(text: string): string {
  return UNUSUAL.test(text) || text.includes('\n') ? text.replace(HARMFUL, '\ufffd') : text
}

/** Like `plain`, but keeps line breaks and tabs, for whole documents. */
export function plainLines(text: string): string {
  return text
    .split(/([\n\t])/)
    .map((part, i) => (i % 2 === 0 ? plain(part) : part))
    .join('')
}

/**
 * Splits a reason that an application has written into lines that are safe to print. The caller
 * must indent all but the first, so that they cannot pass for its own output.
 */
export function reasonLines(reason: string): string[] {
  return reason
    .trimEnd()
    .split(/\r\n|[\n\r\u2028\u2029]/)
    .map((line) => plain(line.replaceAll('\t', '  ')))
}

/** A reason of any number of lines on one line, for a table or a sentence. */
export function reasonOnOneLine(reason: string): string {
  return reasonLines(reason)
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .join(' ')
}

/**
 * Sanitizes the text with `plain`, and wraps it in the ANSI colour or style `code` if one is given.
 */
export function paint(text: string, code?: number): Painted {
  const safe = plain(text)
  return (code !== undefined && safe.trim() !== '' ? `\u001b[${code}m${safe}\u001b[0m` : safe) as Painted
}

/** Concatenates painted texts. */
export function joined(parts: readonly Painted[], between: '' | ' ' | '\n' = ''): Painted {
  return parts.join(between) as Painted
}

/** Removes trailing white space from painted text. */
export function trimmed(text: Painted): Painted {
  return text.trimEnd() as Painted
}

/** Serializes a value as JSON that is safe to print. */
export function jsonText(value: unknown, indent?: number): Painted {
  return plainJson(JSON.stringify(value, null, indent))
}

/**
 * Escapes the characters that `plain` would replace as `\uXXXX`, so that the JSON is safe to print
 * and keeps its meaning.
 */
export function plainJson(json: string): Painted {
  return (UNUSUAL.test(json) ? json.replace(HARMFUL, escaped) : json) as Painted
}

/** Escapes a character for JSON. Line breaks, which occur only between tokens, are kept. */
function escaped(harmful: string): string {
  return harmful === '\n'
    ? harmful
    : Array.from(
        { length: harmful.length },
        (_, i) => `\\u${harmful.charCodeAt(i).toString(16).padStart(4, '0')}`,
      ).join('')
}

/** The length to which a reason is cut, because the other side may have chosen its text. */
const MAX_REASON_CHARACTERS = 300

/** Converts a reason that another node may have chosen to one short line that is safe to print. */
export function safeReason(reason: string): string {
  const { length } = reason
  return plain(length > MAX_REASON_CHARACTERS ? `${reason.slice(0, MAX_REASON_CHARACTERS - 1)}…` : reason)
}
