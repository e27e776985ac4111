/** Inserts measurements between the marker comments of a page. */

/** Replaces the page's content between the markers called `name`. Throws if they are missing. */
export function withSection(page: string, name: string, content: string): string {
  const [begin, end] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`]
  const [from, to] = [page.indexOf(begin), page.indexOf(end)]
  if (from < 0 || to < from) throw new Error(`the page has no ${begin} … ${end}`)
  return `${page.slice(0, from)}${begin}\n${content}\n${page.slice(to)}`
}
