/** The query of a page, and its answer. A client computes that too, from the entries that signers push. */
import { isDescending, type Key, type KeyPart, type ListRange, listPrefix, type Page } from './keys.js'

/**
 * `PREFIX*LIMIT`, then possibly `@VERSION`, then possibly `<LAST:` with the last part to include, and then
 * possibly `,AFTER`. A page reads only keys that begin as its path does, so the grant of the path covers them.
 */
export const PAGE_PATH = /^(in:[^*]*)\*([1-9]\d*)(?:@(\d+))?(?:<([^*:]*):)?(?:,(.+))?$/s
export const MAX_PAGE_ROWS = 200
export const DEFAULT_PAGE_ROWS = 100
/** No rest of a key sorts after this text, because a key has at most 128 bytes. */
const HIGHEST_REST = '\u{10ffff}'.repeat(32)

export function pagePath(name: string, start: Key, range: ListRange<KeyPart> = {}): string {
  const { startsWith, limit = DEFAULT_PAGE_ROWS, after } = range
  if (!Number.isInteger(limit) || limit < 1 || limit > MAX_PAGE_ROWS)
    throw new RangeError(`the limit of a list must be a whole number from 1 to ${MAX_PAGE_ROWS}, not ${limit}`)
  const prefix = listPrefix(name, start, startsWith)
  const [first, last] = boundsOf(range)
  const encode = (part: KeyPart) => listPrefix(name, start, part).slice(prefix.length)
  const path = `${prefix}*${limit}${last === undefined ? '' : `<${encode(last)}:`}`
  const beforeFirst = first === undefined || first === '' ? undefined : prefix + textBefore(encode(first))
  if ((after ?? '') === '') return beforeFirst ? `${path},${beforeFirst}` : path
  // Any other text sorts before or after all rows, and would give the first page or an empty one.
  if (typeof after !== 'string' || !after.startsWith(prefix))
    throw new RangeError(
      `“after” must be the “next” of an earlier page of the same list, which begins with “${prefix}”, not ${JSON.stringify(after)}`,
    )
  return `${path},${beforeFirst && sortsAfter(beforeFirst, after) ? beforeFirst : after}`
}

/** Returns a path that has no answer unless the application has this `dataVersion`. */
export function withVersion(path: string, dataVersion: number | undefined): string {
  return dataVersion === undefined ? path : path.replace(/\*\d+/, `$&@${dataVersion}`)
}

/** Returns the first and the last part to include, in the order of the list. */
function boundsOf({ startsWith, min, max }: ListRange<KeyPart>): (KeyPart | undefined)[] {
  if (startsWith && (min ?? max) !== undefined)
    throw new RangeError('a list cannot have both startsWith and min or max; leave out startsWith')
  if (min !== undefined && max !== undefined && (typeof min !== typeof max || isDescending(min) !== isDescending(max)))
    throw new RangeError(`min and max must be of the same kind, unlike ${JSON.stringify([min, max])}`)
  return isDescending(min ?? max) ? [max, min] : [min, max]
}

/** Nodes scan after a key, so an inclusive bound needs a text with no possible key between the two. */
function textBefore(text: string): string {
  const characters = [...text]
  const last = characters.pop()?.codePointAt(0) ?? 0
  if (last === 0) return characters.join('')
  // The surrogates before U+E000 are no characters.
  return characters.join('') + String.fromCodePoint(last === 0xe000 ? 0xd7ff : last - 1) + HIGHEST_REST
}

export function pageOf<Row>(path: string, values: ReadonlyMap<string, Row>): Page<Row> {
  const [, prefix = '', limitText, , last] = PAGE_PATH.exec(path) ?? []
  const limit = Number(limitText)
  const count = last === undefined ? values.size : countThrough(last, [...values.keys()], prefix)
  const next = count > limit ? [...values.keys()][limit - 1] : undefined
  return { rows: [...values.values()].slice(0, Math.min(count, limit)), next: next ?? null }
}

/** Counts the sorted keys whose next part does not come after `last`. Bisecting saves the sandbox's steps. */
function countThrough(last: string, keys: readonly string[], prefix: string): number {
  let [low, high] = [0, keys.length]
  while (low < high) {
    const middle = (low + high) >> 1
    const rest = (keys[middle] as string).slice(prefix.length)
    if (sortsAfter(rest, rest.includes(':') ? `${last}:${HIGHEST_REST}` : last)) high = middle
    else low = middle + 1
  }
  return low
}

/** Compares as nodes do. The operator `>` compares UTF-16 units, whose order differs for emoji. */
function sortsAfter(a: string, b: string): boolean {
  let i = 0
  while (i < a.length && a[i] === b[i]) i++
  return (a.codePointAt(i) ?? -1) > (b.codePointAt(i) ?? -1)
}

/** Explains why the query of a page has no answer. */
export function explainMissingList(name: string, path: string): string {
  const problem = `the application has no list “${name}”; if an upgrade has removed it, reload the page or update the client`
  if (PAGE_PATH.exec(path)?.[4] === undefined) return problem
  return `${problem}, and if the application is too old for ranges, build it again`
}
