/** The hooks that keep a row or a list current (building/pages.md, *Reading*). */
import { useMemo } from 'react'
import type { WatchOptions } from '../../client/watching/watch.js'
import type { AppClient } from '../client/app-client.js'
import { keepOpen } from '../client/retries.js'
import type { CollectionName, KeyOf, KeyStartOf, RangeOf, RowOf } from '../machine/app-types.js'
import type { App } from '../machine/define-app.js'
import type { Page } from '../machine/keys.js'
import { DEFAULT_PAGE_ROWS } from '../machine/pages.js'
import { ExternalState, useExternalState } from './external-state.js'

/** Whether the result of `useRow` or `useList` is current. */
export interface LiveStatus {
  /** `stale` means that the result was verified, but may be out of date. */
  status: 'loading' | 'live' | 'stale'
  /** Why the result is stale, or has not loaded yet. The hook keeps trying. */
  error?: Error
}

type StartWatch<Value> = (onValue: (value: Value) => void, options: WatchOptions) => Promise<() => void>

/**
 * Watches a row or an index entry. `row` is undefined while it loads, and if there is none.
 *
 * @example
 * const { row: member } = useRow(app, 'member', [app.account])
 */
export function useRow<A extends App, Name extends CollectionName<A>>(
  app: AppClient<A>,
  name: Name,
  key: KeyOf<A, Name>,
): LiveStatus & { row: RowOf<A, Name> | undefined } {
  return useWatch<{ row: RowOf<A, Name> | undefined }>(app, [name, key], { row: undefined }, (onValue, options) =>
    app.watch(name, key, (row) => onValue({ row }), options),
  )
}

/**
 * Watches a page of `AppClient.list`. `rows` is empty while it loads, unless only `limit` has grown.
 *
 * @example
 * const { rows, next, status } = useList(app, 'booking', [app.account], { limit: 20 })
 */
export function useList<A extends App, Name extends CollectionName<A>, const Start extends KeyStartOf<A, Name>>(
  app: AppClient<A>,
  name: Name,
  start: Start,
  range: RangeOf<A, Name, Start> = {},
): LiveStatus & Page<RowOf<A, Name>> {
  const listJson = JSON.stringify([name, start, { ...range, limit: undefined }])
  // biome-ignore lint/correctness/useExhaustiveDependencies: another client or list must not show these rows.
  const latest = useMemo((): { page?: Page<RowOf<A, Name>> } => ({}), [app, listJson])
  // Without the rows so far, “Load more” would empty the list, and the page would lose its scroll position.
  const fits = latest.page && latest.page.rows.length <= (range.limit ?? DEFAULT_PAGE_ROWS)
  const meanwhile = (fits && latest.page) || { rows: [], next: null }
  return useWatch<Page<RowOf<A, Name>>>(app, [name, start, range], meanwhile, (onPage, options) => {
    function keepPage(page: Page<RowOf<A, Name>>): void {
      latest.page = page
      onPage(page)
    }
    return app.watchList(name, start, keepPage, { ...range, ...options })
  })
}

function useWatch<Value>(app: object, subject: unknown[], empty: Value, start: StartWatch<Value>): LiveStatus & Value {
  // Each render has new arrays and functions, so only the subject's content may start another watch.
  const subjectJson = JSON.stringify(subject)
  // biome-ignore lint/correctness/useExhaustiveDependencies: `start` depends only on the client and the subject.
  return useExternalState(useMemo(() => watchState(empty, start), [app, subjectJson]))
}

export function watchState<Value>(empty: Value, start: StartWatch<Value>): ExternalState<LiveStatus & Value> {
  return new ExternalState<LiveStatus & Value>({ ...empty, status: 'loading' }, (publish, signal) => {
    let value: Value | undefined
    let error: Error | undefined

    function setError(latest: Error | undefined): void {
      error = latest
      if (value === undefined) publish({ ...empty, status: 'loading', ...(error && { error }) })
      else publish(error ? { ...value, status: 'stale', error } : { ...value, status: 'live' })
    }

    function onValue(latest: Value): void {
      const isFirst = value === undefined
      value = latest
      // A later value does not end a warning, because its only sender could withhold newer ones.
      setError(isFirst ? undefined : error)
    }

    const options = { warning: setError, recovered: () => setError(undefined) }
    void keepOpen(() => start(onValue, options), setError, signal)
  })
}
