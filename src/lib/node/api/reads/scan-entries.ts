/** Reads one page of stored entries with a bounded amount of work (api.md, *Listing stored entries*). */
import { ENTRIES_PER_PAGE, type EntriesResponse, type EntrySelection } from '../../../protocol/contract/entries.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { ValueView } from '../../storage/value-store.js'

/** A page ends after this many reads of a range, or once it has read or listed this many characters. */
const MAX = { reads: 100, readLength: 16 * 1024 * 1024, listedLength: 1024 * 1024 }
const ENTRIES_PER_READ = 100
/** A prefix with this ending sorts after every key that has the prefix. */
const AFTER_ALL = '\u{10ffff}'.repeat(LIMITS.keyBytes / 4)

/** `pause` is awaited before each read, and may throw to end the scan. */
export async function scanEntries(
  view: Pick<ValueView, 'entries'>,
  { prefix = '', cursor = '', limit = ENTRIES_PER_PAGE.usual, part, equals }: EntrySelection,
  pause: () => Promise<void>,
): Promise<EntriesResponse> {
  const entries: EntriesResponse['entries'] = []
  const listsNames = part !== undefined && equals === undefined
  const listedNames = new Set<string | undefined>()
  const nameIn = (key: string) => (part === undefined ? undefined : key.split(':', part)[part - 1])
  const isWanted = (name: string | undefined) =>
    listsNames ? name !== undefined && !listedNames.has(name) : name === equals
  let last = cursor
  let after = cursor
  let readLength = 0
  let listedLength = 0
  for (let reads = 0; reads < MAX.reads; reads++) {
    await pause()
    let count = 0
    for await (const group of view.entries({ prefix, after, limit: ENTRIES_PER_READ }))
      for (const [key, text] of group) {
        if (readLength > MAX.readLength) return { entries, next: last }
        const name = nameIn(key)
        if (isWanted(name)) {
          if (entries.length === limit || listedLength > MAX.listedLength) return { entries, next: last }
          entries.push(listsNames ? { key } : { key, text })
          if (listsNames) listedNames.add(name)
          else listedLength += text.length
        }
        readLength += text.length
        last = key
        count++
      }
    if (count < ENTRIES_PER_READ) return { entries, next: null }
    // Without this jump, a small table behind a large one would cost all rows of the large one.
    after = part === undefined || isWanted(nameIn(last)) ? last : endOfSiblings(last, part)
  }
  return { entries, next: last }
}

/** Returns the end of the adjacent keys that have the same first `count` parts as this key. */
function endOfSiblings(key: string, count: number): string {
  const parts = key.split(':')
  // Other names, such as `a.b`, lie between the key `a` and the keys that begin with `a:`.
  return parts.length > count ? `${parts.slice(0, count).join(':')}:${AFTER_ALL}` : key
}
