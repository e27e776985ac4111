/** Pages through a live list. Several chained lists would all reload whenever a row is added to the first. */
import type { LiveStatus } from 'musig-paxos/app/react'
import { useState } from 'react'
import { Button } from './ui.js'

const STEP = 50
/** The most rows that one list can have. */
const MAX_LIMIT = 200

type Range = { limit: number; after: string | null }
type Paging = { range: Range; setRange: (range: Range) => void }

/** Give `range` to `useList`, which keeps its rows while the limit grows. */
export function usePaging(): Paging {
  const [range, setRange] = useState<Range>({ limit: STEP, after: null })
  return { range, setRange }
}

export function PagingButtons({ list, paging }: { list: LiveStatus & { next: string | null }; paging: Paging }) {
  const { range, setRange } = paging
  const canGrow = range.limit < MAX_LIMIT
  const following = canGrow ? { ...range, limit: range.limit + STEP } : { limit: STEP, after: list.next }
  return (
    <>
      {range.after !== null && <Button onClick={() => setRange({ limit: STEP, after: null })}>First page</Button>}
      {list.next !== null && (
        <Button disabled={list.status === 'loading'} onClick={() => setRange(following)}>
          {canGrow ? 'Load more' : 'Next page'}
        </Button>
      )}
    </>
  )
}
