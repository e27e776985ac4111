/** Reads and replaces measurements between the marker comments of a page. */

/** Returns where the content between the markers called `name` starts and ends. */
function boundsOf(page: string, name: string): [number, number] {
  const [begin, end] = [`<!-- ${name}: begin -->`, `<!-- ${name}: end -->`]
  const [from, to] = [page.indexOf(begin), page.indexOf(end)]
  if (from < 0 || to < from) throw new Error(`the page has no ${begin} … ${end}`)
  return [from + begin.length, to]
}

/** Returns the page's content between the markers called `name`. Throws if they are missing. */
export function sectionOf(page: string, name: string): string {
  return page.slice(...boundsOf(page, name)).trim()
}

/** Replaces the page's content between the markers called `name`. Throws if they are missing. */
export function withSection(page: string, name: string, content: string): string {
  const [from, to] = boundsOf(page, name)
  return `${page.slice(0, from)}\n${content}\n${page.slice(to)}`
}
