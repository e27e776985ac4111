/** Puts a generated table between its markers in an otherwise hand-written page of docs/. */
import { readFileSync, writeFileSync } from 'node:fs'
import { withSection } from '../benchmarks/markdown.js'

export interface ReferenceTable {
  /** The page's path in docs/. */
  page: string
  /** The name in the markers `<!-- NAME: begin -->` and `<!-- NAME: end -->`. */
  name: string
  header: readonly string[]
  rows: readonly (readonly string[])[]
}

const fileOf = (page: string) => new URL(`../../docs/${page}`, import.meta.url)

/** Returns the text that the table's page should have. */
export function pageWith({ page, name, header, rows }: ReferenceTable): string {
  const lines = [header, header.map(() => '---'), ...rows].map(
    (cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`,
  )
  return withSection(readFileSync(fileOf(page), 'utf8'), name, lines.join('\n'))
}

export function writeTables(tables: readonly ReferenceTable[]): void {
  for (const table of tables) writeFileSync(fileOf(table.page), pageWith(table))
}
