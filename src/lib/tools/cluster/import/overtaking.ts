/**
 * Finds the rows of an import that took effect after a later row with one of their keys. That
 * happens if another writer changes which keys a row needs, or if a signer reorders a request.
 */
import type { SubmitResult } from '../submission/submit-one.js'

export interface SentRow {
  line: number
  keys: readonly string[]
  /** A row without a result counts as the last, because a resumed import may still execute it. */
  result: Pick<SubmitResult, 'position' | 'index'> | undefined
}

/** Returns for the line of each such row the line of one that overtook it. `rows` are in the file's order. */
export function findOvertaken(rows: readonly SentRow[]): Map<number, number> {
  const overtaken = new Map<number, number>()
  /** For each key, the later row that was executed first. */
  const first = new Map<string, { line: number; height: number; index: number }>()
  for (const { line, keys, result } of rows.toReversed()) {
    for (const key of keys) {
      const height = result ? result.position[key] : Number.POSITIVE_INFINITY
      const index = result ? result.index : 0
      if (typeof height !== 'number' || index === null) continue
      const later = first.get(key)
      if (later && (later.height - height || later.index - index) < 0) overtaken.set(line, later.line)
      else if (result) first.set(key, { line, height, index })
    }
  }
  return overtaken
}
