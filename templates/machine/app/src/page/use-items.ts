/** Lists the items of the catalogue: all of them, or those that have every word of a search. */
import { useList } from 'musig-paxos/app/react'
import { keyPartOf, wordsOf } from '../machine/words.js'
import type { Client } from './client.js'
import { MAX_LIMIT, usePaging } from './paging.js'

export function useItems(app: Client, search: string) {
  const words = wordsOf(search)
  // An index finds one word. The longest probably has the fewest items, and the page checks the others.
  const [longest] = words.toSorted((a, b) => b.length - a.length)
  const paging = usePaging(words.join(' '))
  const index = longest ? 'item.search' : 'item.byTitle'
  const list = useList(app, index, ['public'], { ...paging.range, startsWith: keyPartOf(longest ?? '') })

  const hasAllWords = ({ title }: { title: string }) => {
    const titleWords = wordsOf(title)
    return words.every((word) => titleWords.some((titleWord) => titleWord.startsWith(word)))
  }
  // The search index has an entry for each word of a title.
  const items = [...new Map(list.rows.filter(hasAllWords).map((item) => [item.id, item])).values()]

  // A page without a match says nothing about the later ones.
  if (list.status === 'live' && items.length === 0 && list.next !== null)
    paging.moveTo({ range: { limit: MAX_LIMIT, after: list.next }, isFirst: paging.isFirst })

  return { items, list, paging }
}
