/** The answer to the query of a page. A client computes it too, from the entries that signers push. */
import type { Page } from './keys.js'

/** A page reads only keys that begin as its path does, so the grant of the path covers them. */
export const PAGE_PATH = /^(in:[^*]*)\*([1-9]\d*)(?:,(.+))?$/s

export function pageOf<Row>(path: string, values: ReadonlyMap<string, Row>): Page<Row> {
  const limit = Number(PAGE_PATH.exec(path)?.[2])
  const next = values.size > limit ? [...values.keys()][limit - 1] : undefined
  return { rows: [...values.values()].slice(0, limit), next: next ?? null }
}
