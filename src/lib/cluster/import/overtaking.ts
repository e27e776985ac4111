/**
 * Finds the rows of an import that took effect after a later row with one of their keys. That
 * happens if another writer changes which keys a row needs, or if a signer reorders a request.
 */
import type { SubmitResult } from '../submission/submit-one.js'

export interface ExecutedRow {
  line: number
  keys: readonly string[]
  result: Pick<SubmitResult, 'position' | 'index'>
}

/** Returns for the line of each such row the line of one that overtook it. `rows` are in the file's order. */
export function findOvertaken(rows: readonly ExecutedRow[]): Map<number, number> {
  const overtaken = new Map<number, number>()
  /** For each key, the later row that was executed first. */
  const first = new Map<string, { line: number; height: number; index: number }>()
  for (const { line, keys, result } of rows.toReversed()) {
    const { position, index } = result
    for (const key of keys) {
      const height = position[key]
      if (typeof height !== 'number' || index === null) continue
      const later = first.get(key)
      if (later && (later.height - height || later.index - index) < 0) overtaken.set(line, later.line)
      else first.set(key, { line, height, index })
    }
  }
  return overtaken
}
