/** Pages through a live list. Several chained lists would all reload whenever a row is added to the first. */
import type { LiveStatus } from 'musig-paxos/app/react'
import { useState } from 'react'
import { Button } from './ui.js'

const STEP = 50
/** The most rows that one list can have. */
export const MAX_LIMIT = 200

type Range = { limit: number; after: string | null }
/** `isFirst` says that the customer has not turned the page. */
type Paging = { range: Range; isFirst: boolean; moveTo: (range: Range) => void }

const START: Range = { limit: STEP, after: null }

/** Give `range` to `useList`, which keeps its rows while the limit grows. Another `subject` starts again. */
export function usePaging(subject = ''): Paging {
  const [state, setState] = useState({ subject, range: START })
  // The position in one list means nothing in another.
  if (state.subject !== subject) setState({ subject, range: START })
  const range = state.subject === subject ? state.range : START
  return { range, isFirst: range.after === null, moveTo: (range) => setState({ subject, range }) }
}

export function PagingButtons({ list, paging }: { list: LiveStatus & { next: string | null }; paging: Paging }) {
  const { range, isFirst, moveTo } = paging
  const isLoading = list.status === 'loading'

  function turnTo(page: Range, button: HTMLElement): void {
    // The buttons are below the list, so the new page would otherwise open at its end.
    const card = button.closest('section')
    card?.focus({ preventScroll: true })
    card?.scrollIntoView()
    moveTo(page)
  }

  function goOn(button: HTMLElement): void {
    if (isLoading) return
    if (range.limit < MAX_LIMIT) moveTo({ ...range, limit: range.limit + STEP })
    else turnTo({ limit: STEP, after: list.next }, button)
  }

  return (
    <>
      {!isFirst && <Button onClick={({ currentTarget }) => turnTo(START, currentTarget)}>First page</Button>}
      {/* A button with the attribute `disabled` would lose the keyboard's focus. */}
      {list.next !== null && (
        <Button ref={passFocusOn} aria-disabled={isLoading} onClick={({ currentTarget }) => goOn(currentTarget)}>
          {range.limit < MAX_LIMIT ? 'Load more' : 'Next page'}
        </Button>
      )}
    </>
  )
}

/** When the button goes, the keyboard continues at the row before the new ones. */
function passFocusOn(button: HTMLElement | null): () => void {
  return () => {
    const row = button?.closest('section')?.querySelector<HTMLElement>('li:last-child')
    if (!row || document.activeElement !== button) return
    row.tabIndex = -1
    row.focus({ preventScroll: true })
  }
}
