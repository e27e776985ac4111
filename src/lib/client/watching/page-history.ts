/** The pages that one signer has sent on one connection, and the search for one on which signers agree. */
import {
  lengthOfEntries,
  PAGE_LIMITS,
  type PageChange,
  type PageEntry,
  withChanges,
} from '../../protocol/contract/watched-page.js'

export type Entries = readonly PageEntry[]

/** Of a signer that is further ahead of the others, the oldest pages are forgotten. */
const MAX_PAGES = 2 * PAGE_LIMITS.steps

export class PageHistory {
  /** The confirmed page, if this signer has sent it, and the later ones. The last is its present page. */
  readonly pages: { entries: Entries; at: number }[] = []

  /** `waitingSince` is the time since which it has had a page that is unconfirmed, or has owed its first. */
  constructor(public waitingSince: number) {}

  /** Adds the page after each step. Returns false if no honest signer sends these steps. */
  add(steps: unknown, isWhole: boolean, now: number): boolean {
    let entries = isWhole ? [] : this.pages.at(-1)?.entries
    if (!entries || !Array.isArray(steps) || steps.length === 0 || steps.length > PAGE_LIMITS.steps) return false
    for (const step of steps) {
      if (!Array.isArray(step) || step.length > 2 * PAGE_LIMITS.entries || !step.every(isChange)) return false
      entries = withChanges(entries, step)
      if (entries.length > PAGE_LIMITS.entries || lengthOfEntries(entries) > PAGE_LIMITS.characters) return false
      if (areEqual(entries, this.pages.at(-1)?.entries)) continue
      this.pages.push({ entries, at: now })
      this.waitingSince = Math.min(this.waitingSince, now)
    }
    this.pages.splice(0, this.pages.length - MAX_PAGES)
    return true
  }

  /** Returns when the page at this place was replaced, or infinity for the present page. */
  replacedAt(place: number): number {
    return this.pages[place + 1]?.at ?? Number.POSITIVE_INFINITY
  }

  /** Discards the pages before a confirmed one, so that they can never be delivered after it. */
  confirm(place: number): void {
    this.waitingSince = this.replacedAt(place)
    this.pages.splice(0, place)
  }
}

/** A page, and its place in each history that has it. */
export interface Agreement {
  entries: Entries
  places: Map<PageHistory, number>
}

/** Yields the pages that `needed` histories have, the latest of a history first. */
export function* findAgreements(histories: readonly PageHistory[], needed: number): Generator<Agreement> {
  // Each such page is in one of these, so a Byzantine signer's many pages cost little.
  const shortest = histories
    .toSorted((a, b) => a.pages.length - b.pages.length)
    .slice(0, Math.max(0, histories.length - needed + 1))
  for (const { entries } of shortest.flatMap(({ pages }) => pages.toReversed())) {
    const places = new Map<PageHistory, number>()
    for (const history of histories) {
      const place = history.pages.findLastIndex((page) => areEqual(page.entries, entries))
      if (place >= 0) places.set(history, place)
    }
    if (places.size >= needed) yield { entries, places }
  }
}

export function areEqual(a: Entries, b: Entries | undefined): boolean {
  return a.length === b?.length && a.every((entry, i) => entry[1] === b[i]?.[1] && entry[0] === b[i]?.[0])
}

function isChange(json: unknown): json is PageChange {
  return Array.isArray(json) && typeof json[0] === 'string' && (json[1] === null || typeof json[1] === 'string')
}
