/**
 * Searches the keys of a list of transactions, each on top of the changes of those before it
 * (api.md, *Finding keys*). All searches first run concurrently on the stored state. A search is
 * repeated only if it has used a key that an earlier transaction writes.
 */
import { performance } from 'node:perf_hooks'
import { MusigError } from '../../../base/errors.js'
import type { ExpectedRejection } from '../../../protocol/contract/dry-run.js'
import type { StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import type { Transaction } from '../../../protocol/model/transaction.js'
import { HeldValues } from '../reads/serve-values.js'
import type { RequestContext } from '../route-handlers.js'
import { runUnordered } from './dry-run.js'

/** After this many milliseconds, or half of the timeout, the response lists what has been found. */
const MAX_SEARCH_MS = 2_000

/** Returns null if the search fails. */
type Search = (
  transaction: Transaction,
  earlier?: EarlierChanges,
) => Promise<{ deps: string[]; writtenKeys: string[]; rejection: ExpectedRejection | undefined } | null>

/** Returns the keys of the first transactions, with null for one that has no effect on the others. */
export async function searchInOrder(
  context: RequestContext,
  transactions: readonly Transaction[],
  deadline: number,
  search: Search,
): Promise<(string[] | null)[]> {
  const endsAt = Math.min(performance.now() + MAX_SEARCH_MS, (performance.now() + deadline) / 2)
  const searches = transactions.map((transaction) => ({ transaction, alone: search(transaction) }))
  // The loop may end before it has awaited them all.
  for (const { alone } of searches) alone.catch(() => {})
  const held = new HeldValues(context.lease)
  const earlier = new EarlierChanges(context, deadline, held)
  const found: (string[] | null)[] = []
  try {
    for (const { transaction, alone } of searches) {
      let result = await alone
      if (result && earlier.affects(result.deps)) result = await search(transaction, earlier)
      if (!result || result.rejection) found.push(null)
      else {
        found.push(result.deps)
        await earlier.add({ ...transaction, deps: result.deps }, result.writtenKeys)
      }
      if (performance.now() > endsAt) break
    }
  } catch (error) {
    // Without the changes of a transaction, the later ones cannot be searched.
    if (!(error instanceof MusigError)) throw error
  } finally {
    held.release()
  }
  if (found.length < transactions.length) context.caller().abort(new MusigError('TIMED_OUT', 'the search was left out'))
  return found
}

/** What the transactions so far would write. Nobody but the sender of the request sees it. */
export class EarlierChanges {
  readonly #values = new Map<string, StoredValue>()
  /** The transactions whose writes are computed only if a later one needs them, by written key. */
  readonly #unknown = new Map<string, Transaction>()

  constructor(
    private readonly context: RequestContext,
    private readonly deadline: number,
    private readonly held: HeldValues,
  ) {}

  affects(keys: readonly string[]): boolean {
    return keys.some((key) => this.#values.has(key) || this.#unknown.has(key))
  }

  /** A transaction that uses earlier changes runs at once, because later ones may replace these. */
  async add(transaction: Transaction, writtenKeys: readonly string[]): Promise<void> {
    if (writtenKeys.length === 0) return
    if (this.affects(transaction.deps)) return this.#run(transaction, await this.valuesOf(transaction.deps))
    for (const key of writtenKeys) this.#unknown.set(key, transaction)
  }

  /** Returns the changed values among these keys. */
  async valuesOf(keys: readonly string[]): Promise<Map<string, StoredValue>> {
    for (const key of keys) {
      const writer = this.#unknown.get(key)
      if (writer) await this.#run(writer)
    }
    return new Map(keys.filter((key) => this.#values.has(key)).map((key) => [key, this.#values.get(key)]))
  }

  async #run(transaction: Transaction, changes?: ReadonlyMap<string, StoredValue>): Promise<void> {
    const { result } = await runUnordered(this.context, transaction, this.deadline, { changes })
    for (const [key, text] of result.writes) {
      this.held.add(Math.max(0, (text?.length ?? 0) - (this.#values.get(key)?.length ?? 0)))
      this.#values.set(key, text ?? undefined)
    }
    for (const key of transaction.deps) if (this.#unknown.get(key) === transaction) this.#unknown.delete(key)
  }
}
