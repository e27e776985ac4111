/** Formats tables of measurements, and inserts them between the marker comments of a page. */

/** A table in Markdown, with numbers aligned to the right. */
export function markdownTable(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const sides = head.map((_, column) => (rows.some((row) => typeof row[column] === 'number') ? '--:' : '---'))
  return [head, sides, ...rows]
    .map(
      (row) => `| ${row.map((cell) => (typeof cell === 'number' ? cell.toLocaleString('en-US') : cell)).join(' | ')} |`,
    )
    .join('\n')
}

/** Replaces the page's content between the markers called `name`. Throws if they are missing. */
export function withSection(page: string, name: string, content: string): string {
  const [begin, end] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`]
  const [from, to] = [page.indexOf(begin), page.indexOf(end)]
  if (from < 0 || to < from) throw new Error(`the page has no ${begin} … ${end}`)
  return `${page.slice(0, from)}${begin}\n${content}\n${page.slice(to)}`
}
