/** Pages through a live list. Several chained lists would all reload whenever a row is added to the first. */
import type { LiveStatus } from 'musig-paxos/app/react'
import { useState } from 'react'
import { Button } from './ui.js'

const STEP = 50
/** The most rows that one list can have. */
export const MAX_LIMIT = 200

type Range = { limit: number; after: string | null }
/** `isFirst` says that the customer has not turned the page. */
type Position = { range: Range; isFirst: boolean }
type Paging = Position & { moveTo: (position: Position) => void }

const START: Position = { range: { limit: STEP, after: null }, isFirst: true }

/** Give `range` to `useList`, which keeps its rows while the limit grows. Another `subject` starts again. */
export function usePaging(subject = ''): Paging {
  const [state, setState] = useState({ subject, position: START })
  // The position in one list means nothing in another.
  if (state.subject !== subject) setState({ subject, position: START })
  const position = state.subject === subject ? state.position : START
  return { ...position, moveTo: (position) => setState({ subject, position }) }
}

export function PagingButtons({ list, paging }: { list: LiveStatus & { next: string | null }; paging: Paging }) {
  const { range, isFirst, moveTo } = paging
  const canGrow = range.limit < MAX_LIMIT
  const following = canGrow
    ? { range: { ...range, limit: range.limit + STEP }, isFirst }
    : { range: { limit: STEP, after: list.next }, isFirst: false }
  return (
    <>
      {!isFirst && <Button onClick={() => moveTo(START)}>First page</Button>}
      {list.next !== null && (
        <Button disabled={list.status === 'loading'} onClick={() => moveTo(following)}>
          {canGrow ? 'Load more' : 'Next page'}
        </Button>
      )}
    </>
  )
}
