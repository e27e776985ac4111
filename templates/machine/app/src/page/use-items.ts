/** Lists the items of the catalogue: all of them, or those that have every word of a search. */
import { useList } from 'musig-paxos/app/react'
import { useEffect, useState } from 'react'
import type { Item } from '../machine/tables.js'
import { keyPartOf, wordsOf } from '../machine/words.js'
import type { Client } from './client.js'
import { MAX_LIMIT, usePaging } from './paging.js'

const RETRY_MS = 2_000

type Entry = Pick<Item, 'id' | 'shop' | 'title'>
/** The entries of the search index that follow the live list, as far as they have been read. */
type Rest = { subject: string; rows: Entry[]; next: string | null; error?: Error }

export function useItems(app: Client, search: string) {
  const words = wordsOf(search)
  // An index finds one word. The longest probably has the fewest items, and the page checks the others.
  const [longest] = words.toSorted((a, b) => b.length - a.length)
  const startsWith = keyPartOf(longest ?? '')
  const paging = usePaging(words.join(' '))
  const range = longest ? { limit: MAX_LIMIT, startsWith } : paging.range
  const live = useList(app, longest ? 'item.search' : 'item.byTitle', ['public'], range)
  const [read, setRead] = useState<Rest>()
  const subject = `${startsWith} ${live.next}`
  const rest: Rest = read?.subject === subject ? read : { subject, rows: [], next: longest ? live.next : null }

  const hasAllWords = ({ title }: Entry) => {
    const titleWords = wordsOf(title)
    return words.every((word) => titleWords.some((titleWord) => titleWord.startsWith(word)))
  }
  // The search index has an entry for each word of a title.
  const found = [...new Map([...live.rows, ...rest.rows].filter(hasAllWords).map((item) => [item.id, item])).values()]
  // The pages of a search count matches, and not entries. Otherwise “Load more” could add nothing.
  const start = Number(paging.range.after)
  const end = start + paging.range.limit
  const isReading = found.length <= end && rest.next !== null
  const { next, error } = rest

  // biome-ignore lint/correctness/useExhaustiveDependencies: `rest` changes only with its subject, `next` or `error`.
  useEffect(() => {
    if (!isReading) return
    let isCurrent = true
    async function readOn(): Promise<void> {
      const longer = await app.list('item.search', ['public'], { limit: MAX_LIMIT, startsWith, after: next }).then(
        (page) => ({ subject, rows: [...rest.rows, ...page.rows], next: page.next }),
        (error: Error) => ({ ...rest, error }),
      )
      if (isCurrent) setRead(longer)
    }
    const timer = setTimeout(readOn, error ? RETRY_MS : 0)
    return () => {
      isCurrent = false
      clearTimeout(timer)
    }
  }, [app, isReading, subject, next, error])

  if (!longest) return { items: live.rows, list: live, paging }
  const status = isReading ? { status: 'loading' as const, ...(error && { error }) } : live
  return { items: found.slice(start, end), list: { ...status, next: found.length > end ? String(end) : null }, paging }
}
