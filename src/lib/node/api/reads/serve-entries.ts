/** Serves GET /api/entries, which lists stored entries whatever queries the application has. */
import { MusigError } from '../../../base/errors.js'
import { ENTRIES_PER_PAGE, type EntriesResponse, type EntrySelection } from '../../../protocol/contract/entries.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { FairSeats } from '../../../system/fair-seats.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import type { RequestContext } from '../route-handlers.js'
import { wholeNumber } from '../url-parameters.js'
import { scanEntries } from './scan-entries.js'

/** Each scan holds a view of the store and a page in memory. */
const scans = new FairSeats(2)

export function listEntries({ node, url, caller }: RequestContext): Promise<EntriesResponse> {
  const selection = selectionIn(url)
  const { signal } = caller()
  return scans.run(signal, async () => {
    const { executor, results } = node.state
    const { values } = executor.machine
    if (!values)
      throw new MusigError('UNSUPPORTED', 'only a keyed state machine has values by key; use musig query instead')
    if (!results.values.isReadable(selection.prefix ?? '', executor.executedBatches))
      throw new MusigError('BUSY', 'this node is upgrading or restoring its state; try again later')
    const view = values.view()
    return scanEntries(view, selection, () => awaitTurn(signal)).finally(() => view.close())
  })
}

function selectionIn(url: URL): EntrySelection {
  const [prefix, cursor, equals] = ['prefix', 'cursor', 'equals'].map((name) => url.searchParams.get(name) ?? undefined)
  const part = countIn(url, 'part', LIMITS.keyBytes)
  if (equals !== undefined && part === undefined)
    throw new MusigError('BAD_INPUT', 'the parameter “equals” needs “part”, as in ?part=3&equals=booking')
  return { prefix, cursor, part, equals, limit: countIn(url, 'limit', ENTRIES_PER_PAGE.max) }
}

function countIn(url: URL, name: string, max: number): number | undefined {
  if (!url.searchParams.has(name)) return undefined
  const count = wholeNumber(url, name, 0, Number.POSITIVE_INFINITY)
  if (count < 1 || count > max) throw new MusigError('BAD_INPUT', `${name}=${count} is out of range; give 1 to ${max}`)
  return count
}
