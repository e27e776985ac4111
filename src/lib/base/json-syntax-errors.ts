/**
 * Finds where and why a text is not valid JSON, in words that help its author. The messages of
 * JavaScript engines differ, sometimes lack the position, and quote the text, which may be a
 * secret.
 *
 * `jsonc-parser` could find the position, but a program that esbuild has bundled with it for Node
 * fails at its start, because the package loads its parts with a `require` that esbuild cannot follow.
 * That would also break the programs of users who bundle this library.
 */

/** White space, followed by a simple value or by a bracket, brace, colon or comma. */
const PART =
  /[ \t\r\n]*(?:("[ !#-[\]-\uffff]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[ !#-[\]-\uffff]*)*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)|([{}[\],:]))/y

/**
 * The parser's state: which token may come next. In a list, `first item` allows a value or the
 * closing bracket, and `next item` requires a value after a comma. `first name` and `next name`
 * mean the same for an object.
 */
type Next = 'value' | 'first item' | 'next item' | 'first name' | 'next name' | 'colon' | 'comma' | 'nothing'

const VALUES: readonly Next[] = ['value', 'first item', 'next item']
const NAMES: readonly Next[] = ['first name', 'next name']

const NUMBER = 'a number as JSON does not write it; write 1000, 0.5, -3 or 1e6'

/**
 * Common mistakes in JSON, each with a pattern and an explanation. `where` lists the parser states
 * in which the pattern applies; without it, the pattern applies everywhere.
 */
const REASONS: readonly [wrong: RegExp, reason: string, where?: readonly Next[]][] = [
  [/^$/, 'it ends too early'],
  [/^[“”„‟«»]/, 'typographic quotes; JSON has straight ones: "'],
  [/^```/, 'a mark of Markdown; leave that line out'],
  [/^['‘’`]/, 'quotes that JSON does not have; it has these: "'],
  [/^(?:\/[/*]|#)/, 'a comment; JSON has none'],
  [/^[}\]]/, 'a comma too many', ['next item', 'next name']],
  [/^"/, 'text with a line end, a tab or a lone \\ in it, or without an end', [...VALUES, ...NAMES]],
  [
    /^[-+]?(?:nan|inf|none|undefined|true|false|null)/i,
    'a value that JSON does not have; there are true, false, null and numbers',
    VALUES,
  ],
  [/^[-+]?\.?\d/, NUMBER, VALUES],
  [/^\d/, 'a number where a name must be; decimals have a point, as in 1.5', ['next name']],
  [/^[\p{L}_$]/u, 'text without quotes', VALUES],
  [/^[\p{L}_$]/u, 'a name without quotes', NAMES],
  [/^["{[\d\p{L}-]/u, 'a comma is missing', ['comma']],
  [/^\s/, 'a space that JSON does not have'],
  [/^./su, 'something after the end', ['nothing']],
]

/**
 * Returns the offset of the first syntax error and its reason, or undefined if the text is valid
 * JSON.
 */
export function findJsonSyntaxError(text: string): { at: number; reason: string } | undefined {
  const part = new RegExp(PART)
  /** The closing brackets and braces of all open lists and objects. */
  const ends: string[] = []
  let next: Next = 'value'
  for (;;) {
    const from = part.lastIndex
    const [, value, sign] = part.exec(text) ?? []
    const after: Next | undefined = sign === undefined ? afterValue(next, value, ends) : afterSign(next, sign, ends)
    if (after === undefined) return syntaxErrorAt(text, from, next)
    next = after
  }
}

function afterValue(next: Next, value: string | undefined, ends: readonly string[]): Next | undefined {
  if (value === undefined) return undefined
  if (VALUES.includes(next)) return outside(ends)
  return NAMES.includes(next) && value.startsWith('"') ? 'colon' : undefined
}

function afterSign(next: Next, sign: string, ends: string[]): Next | undefined {
  switch (sign) {
    case '{':
    case '[':
      if (!VALUES.includes(next)) return undefined
      ends.push(sign === '{' ? '}' : ']')
      return sign === '{' ? 'first name' : 'first item'
    case ':':
      return next === 'colon' ? 'value' : undefined
    case ',':
      if (next !== 'comma') return undefined
      return ends.at(-1) === '}' ? 'next name' : 'next item'
    default:
      if (sign !== ends.at(-1) || !['comma', 'first name', 'first item'].includes(next)) return undefined
      ends.pop()
      return outside(ends)
  }
}

/** Returns the parser's state after a complete value. */
function outside(ends: readonly string[]): Next {
  return ends.length === 0 ? 'nothing' : 'comma'
}

function syntaxErrorAt(text: string, from: number, next: Next): { at: number; reason: string } | undefined {
  let at = from
  while (' \t\r\n'.includes(text[at] ?? 'x')) at++
  if (next === 'nothing' && at === text.length) return undefined
  if (at === from && /^\d[\w.]$/.test(text.slice(at - 1, at + 1))) return { at, reason: NUMBER }
  const rest = text.slice(at, at + 20)
  const [, reason = 'malformed'] =
    REASONS.find(([wrong, , where]) => wrong.test(rest) && (!where || where.includes(next))) ?? []
  return { at, reason }
}
