/** Finds the rows that a section of a reference page can leave to another section. */

/** A link must replace at least this many words, or it costs the reader more than it saves. */
const MIN_WORDS = 15

/** The rows that a section prints, and those for which it links to a section that prints them. */
export interface SplitRows {
  own: string[]
  linked: { section: string; rows: string[] }[]
}

/** The sections that print their rows for others to link to. */
export class PrintedRows {
  readonly #sections = new Map<string, readonly string[]>()

  /** Offers the rows that a section prints, so that no link leads to a further link. */
  add(section: string, rows: readonly string[]): void {
    this.#sections.set(section, rows)
  }

  /** Separates the rows that an added section has word for word, starting with the best match. */
  split(rows: readonly string[]): SplitRows {
    const [best] = [...this.#sections]
      .map(([section, printed]) => ({ section, rows: rows.filter((row) => printed.includes(row)) }))
      .sort((a, b) => countWords(b.rows) - countWords(a.rows))
    if (!best || countWords(best.rows) < MIN_WORDS) return { own: [...rows], linked: [] }
    const { own, linked } = this.split(rows.filter((row) => !best.rows.includes(row)))
    return { own, linked: [best, ...linked] }
  }
}

function countWords(rows: readonly string[]): number {
  return rows.join(' ').match(/\S*\w\S*/g)?.length ?? 0
}

/** Returns the anchor of a heading, as Markdown viewers generate it. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
}
