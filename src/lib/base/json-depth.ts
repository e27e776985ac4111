/**
 * Parses JSON from outside, and limits its nesting first. `JSON.parse` accepts any depth, and
 * needs about a hundred bytes of memory for each level.
 *
 * `jsonc-parser` is no substitute. Its scanner reads strings character by character, and takes at
 * least four times as long. Its parser overflows the stack on deep input, and drops a field named `__proto__`.
 */

/** The limit for documents that wrap receipts or values, which have at most 500 levels. */
export const MAX_DOCUMENT_DEPTH = 1000

const [QUOTE, BACKSLASH, COMMA] = [0x22, 0x5c, 0x2c]
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d]

/** Returns the offset at which a text, valid JSON or not, first exceeds `maxDepth` levels. */
export function findExcessiveNesting(text: string, maxDepth: number): number | undefined {
  if (text.length <= maxDepth) return undefined
  for (let at = 0, depth = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at)
    else if (code === CLOSE_LIST || code === CLOSE_OBJECT) depth--
    else if ((code === OPEN_LIST || code === OPEN_OBJECT) && ++depth > maxDepth) return at
  }
  return undefined
}

/** Whether a text, valid JSON or not, has more than about `maxValues` values in its lists and objects. */
export function hasMoreValues(text: string, maxValues: number): boolean {
  if (text.length <= maxValues) return false
  for (let at = 0, count = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at)
    else if ((code === COMMA || code === OPEN_LIST || code === OPEN_OBJECT) && ++count > maxValues) return true
  }
  return false
}

/** Like `JSON.parse`, but also throws a `SyntaxError` for a text that is nested too deeply. */
export function parseJson(text: string): ReturnType<typeof JSON.parse> {
  if (findExcessiveNesting(text, MAX_DOCUMENT_DEPTH) !== undefined)
    throw new SyntaxError(`the JSON is nested more than ${MAX_DOCUMENT_DEPTH} deep`)
  return parseExactly(text)
}

/**
 * Use this in place of `JSON.parse` for an application's data. Node 24 can mistake a field name
 * with an escape for one that it has parsed before: after `{"a":0,"\\":0}`, it returns the same
 * fields for `{"a":0,"\n":0}`. A text with such a name is therefore assembled here.
 */
export function parseExactly(text: string): ReturnType<typeof JSON.parse> {
  const value = JSON.parse(text)
  if (!text.includes('\\') || !/\\.[^"\\]*"\s*:/.test(text)) return value
  const tokens = /[[\]{}"]|[\w.+-]+/g
  const items: unknown[] = []
  const starts: number[] = []
  for (let match = tokens.exec(text); match; match = tokens.exec(text)) {
    const [token] = match
    if (token === '"') tokens.lastIndex = endOfString(text, match.index) + 1
    if (token === '[' || token === '{') starts.push(items.length)
    else if (token === ']' || token === '}') {
      const parts = items.splice(starts.pop() ?? 0)
      items.push(token === ']' ? parts : objectOf(parts))
    } else items.push(JSON.parse(text.slice(match.index, tokens.lastIndex)))
  }
  return items[0]
}

/**
 * Stands in for the value of a text until it is serialized. Parsed JSON can take thirty times the
 * memory of its text, so a large document is built from one parsed value at a time.
 */
export function parseLater(text: string): ReturnType<typeof JSON.parse> {
  return { toJSON: () => parseExactly(text) }
}

function objectOf(namesAndValues: unknown[]): object {
  const entries = []
  for (let at = 0; at < namesAndValues.length; at += 2) entries.push(namesAndValues.slice(at, at + 2))
  return Object.fromEntries(entries)
}

/** Returns the offset of the quote that closes a string, or the length of the text if none does. */
export function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0
    while (text.charCodeAt(at - 1 - backslashes) === BACKSLASH) backslashes++
    if (backslashes % 2 === 0) return at
  }
  return text.length
}
