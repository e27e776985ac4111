/** Calls an application with its types (building/pages.md). */

import { MusigError } from '../../base/errors.js'
import type { Client, QueryOptions, ReadOptions } from '../../client/client.js'
import { explainChangingKeys } from '../../client/submitting/changing-keys.js'
import type { WatchOptions } from '../../client/watching/watch.js'
import type {
  CollectionName,
  EventLogName,
  EventOf,
  InputOf,
  KeyOf,
  KeyStartOf,
  OperationName,
  OutcomeOf,
  RangeOf,
  RowOf,
  Use,
} from '../machine/app-types.js'
import { MAX_DATA_VERSION, nonceSuffixOf } from '../machine/caller-versions.js'
import type { VersionRange } from '../machine/data-forms.js'
import type { App } from '../machine/define-app.js'
import { expectedKeysOf } from '../machine/expected-keys.js'
import type { Outcome } from '../machine/failures.js'
import { isAccount, type Page, type Scope, storedKey } from '../machine/keys.js'
import { outcomeFor, payloadOf } from '../machine/payloads.js'
import { type EventOptions, followEvents } from './follow-events.js'
import { handleEvents } from './handle-events.js'
import { RowReader } from './row-reader.js'

/** Options of `AppClient`. */
export interface AppClientOptions<A extends App = App> {
  /**
   * The application's `dataVersion` for which this program is built, or the oldest and the newest one
   * whose forms it handles. Reads and writes of a table or a log in any other form fail with `VERSION_MISMATCH`.
   */
  dataVersion: NonNullable<NonNullable<A['types']>['dataVersion']> | readonly [oldest: number, newest: number]
}

/** `id`, `uses`, and the options of `Client.submitJson`. By default, a signer finds the keys. */
export type AppSubmitOptions<A extends App = never> = Partial<Parameters<Client['submitJson']>[1]> & {
  /**
   * Makes the call repeatable: for seven days after a success, the same id and input return its result,
   * and execute nothing. An id has 1 to 40 letters, digits, `_` or `-`.
   */
  id?: string | undefined
  /** What the operation will read or write, which saves the search. A wrong list costs only a repeat. */
  uses?: readonly Use<A>[] | undefined
  /**
   * The versions of the page that has made the input, if that was before a reload.
   *
   * @internal
   */
  versions?: VersionRange | undefined
}

/**
 * A transaction with an id must expire long before the id is forgotten. A Byzantine signer could otherwise
 * withhold the first attempt, let the repeat succeed, and have the operation executed again a week later.
 */
const EXPIRY_SECONDS_WITH_ID = { usual: 3_600, max: 86_400 }

const READER = Symbol('reader')

type ProofFile = Awaited<ReturnType<Client['proveValues']>>

/**
 * A `Client` with the names and types of an application. Its methods throw the client's errors.
 *
 * @example
 * const shop = new AppClient<Shop>(new Client({ clusterFile }), { dataVersion: 1 })
 * const outcome = await shop.submit('addItem', { id: 'drill', title: 'Drill' }, { secretKey })
 */
export class AppClient<A extends App> {
  /**
   * With a private field, no stand-in of a program's tests would compile, and no proxy would work.
   *
   * @internal
   */
  readonly [READER]: RowReader

  constructor(
    readonly client: Client,
    options: AppClientOptions<A>,
  ) {
    this[READER] = new RowReader(client, rangeOf(options?.dataVersion))
  }

  /** Sends an operation, and returns its result or its failure. */
  async submit<Name extends OperationName<A>>(
    operation: Name,
    input: InputOf<A, Name>,
    { id, uses, versions = this[READER].versions, ...options }: AppSubmitOptions<A> = {},
  ): Promise<OutcomeOf<A, Name> & { readonly txId?: string }> {
    if (id !== undefined && (options.expiresIn ?? 0) > EXPIRY_SECONDS_WITH_ID.max)
      throw new MusigError(
        'BAD_INPUT',
        `expiresIn is ${options.expiresIn}, but a transaction must expire long before its id is forgotten; give at most ${EXPIRY_SECONDS_WITH_ID.max} seconds`,
      )
    // The client of a page knows its account.
    const account = 'account' in this && isAccount(this.account) ? this.account : undefined
    const deps = options.deps ?? 'auto'
    const { receipt, attempts, txId } = await this.client.submitJson(payloadOf(operation, input, id), {
      ...options,
      deps,
      nonceSuffix: nonceSuffixOf({ versions, hasFixedKeys: deps !== 'auto' }),
      expiresInIfNone: id === undefined ? undefined : EXPIRY_SECONDS_WITH_ID.usual,
      expectedDeps: uses && ((publicKey) => expectedKeysOf(uses, id, { publicKey, account })),
    })
    const advice = receipt.ok ? undefined : explainChangingKeys(receipt.reason, attempts)
    const explained = receipt.ok || !advice ? receipt : { ...receipt, reason: `${receipt.reason}; ${advice}` }
    // The id is not enumerable, so that an outcome still equals `{ ok, result }` in a test or a response.
    return Object.defineProperty(outcomeFor(explained, id), 'txId', { value: txId })
  }

  /** Returns a row or an index entry, or undefined. */
  get<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
    options?: QueryOptions,
  ): Promise<RowOf<A, Name> | undefined> {
    return this[READER].get(name, key, options)
  }

  /**
   * Returns a page of the rows or entries whose keys begin with `start`, by default of 100. Throws
   * `NOT_FOUND` if an upgrade has removed the index or the table.
   */
  list<Name extends CollectionName<A>, const Start extends KeyStartOf<A, Name> = KeyStartOf<A, Name>>(
    name: Name,
    start: Start,
    options: RangeOf<A, Name, Start> & QueryOptions = {},
  ): Promise<Page<RowOf<A, Name>>> {
    return this[READER].list(name, start, options)
  }

  /**
   * Calls `onRow` with a row now, and when it changes. Resolves with a function that ends the watch. If an
   * upgrade changes the row's form, `warning` gets an error with the code `VERSION_MISMATCH`, and the watch ends.
   */
  watch<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
    onRow: (row: RowOf<A, Name> | undefined) => void,
    options?: WatchOptions,
  ): Promise<() => void> {
    return this[READER].watch(name, key, onRow, options)
  }

  /**
   * Like `watch`, for a page of `list`. Its `next` says whether there are more rows. If an upgrade
   * removes the list, `warning` gets an error with the code `NOT_FOUND`.
   */
  watchList<Name extends CollectionName<A>, const Start extends KeyStartOf<A, Name> = KeyStartOf<A, Name>>(
    name: Name,
    start: Start,
    onPage: (page: Page<RowOf<A, Name>>) => void,
    options: RangeOf<A, Name, Start> & Omit<WatchOptions, 'from'> = {},
  ): Promise<() => void> {
    return this[READER].watchList(name, start, onPage, options)
  }

  /**
   * Yields the events of a scope that follow the cursor `after`, in order, and waits for more until the
   * client is closed. Throws `NOT_FOUND` if the next event is deleted, or `after` is beyond the last one or from
   * another cluster, and `VERSION_MISMATCH` in place of an event whose form the program does not know.
   *
   * @example
   * for await (const { cursor, event } of app.events('payout', 'bank/alfa', { after: await books.last() }))
   *   await books.insert(cursor, event)
   */
  events<Name extends EventLogName<A>>(
    name: Name,
    scope: Scope,
    options?: EventOptions,
  ): AsyncGenerator<{ number: number; cursor: string; event: EventOf<A, Name> }, void> {
    return followEvents(this[READER], name, scope, options)
  }

  /**
   * Like `events`, but calls `handler` for each event, and by default begins after the last deleted one.
   * If the handler throws or returns a failed outcome, it warns, pauses, and tries that event again.
   */
  handleEvents<Name extends EventLogName<A>>(
    name: Name,
    scope: Scope,
    handler: (delivered: { number: number; cursor: string; event: EventOf<A, Name> }) => unknown,
    options?: EventOptions,
  ): Promise<void> {
    return handleEvents(this[READER], name, scope, handler, options)
  }

  /** Returns the file for `musig verify proof` that proves a row or an index entry, or its absence. */
  async prove<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
    options?: ReadOptions,
  ): Promise<ProofFile> {
    return this.client.proveWithoutGenesis({ key: storedKey(name, key) }, options)
  }

  /**
   * Like `prove`, for an outcome of `submit` or its `txId`, during the retention period. The proof has the
   * input, the sender and the outcome, and also the time if the operation was submitted with an `id`.
   */
  async proveOutcome(
    outcome: (Outcome<unknown> & { readonly txId?: string }) | string,
    options?: ReadOptions,
  ): Promise<ProofFile> {
    const txId = typeof outcome === 'string' ? outcome : outcome.txId
    if (!txId)
      throw new MusigError('BAD_INPUT', 'a copy of an outcome cannot be proved; pass the original, or its txId')
    return this.client.proveWithoutGenesis({ txId }, options)
  }

  /** Closes the client. */
  close(): void {
    this.client.close()
  }
}

/** Returns the versions that a client names, or undefined for the stand-in of a test. */
export function versionsOf<A extends App>(app: AppClient<A>): VersionRange | undefined {
  return app[READER]?.versions
}

/**
 * Plain JavaScript can leave the version out. Such a program counts as built for the first one, so that it is
 * refused wherever a migration has changed the data, with an error that names the option.
 */
function rangeOf(dataVersion: number | VersionRange = 1): VersionRange {
  const range = Array.isArray(dataVersion) ? dataVersion : [dataVersion, dataVersion]
  const [oldest, newest] = range
  if (
    range.length === 2 &&
    range.every(Number.isSafeInteger) &&
    oldest >= 1 &&
    oldest <= newest &&
    newest <= MAX_DATA_VERSION
  )
    return [oldest, newest]
  throw new MusigError(
    'BAD_INPUT',
    `dataVersion is ${JSON.stringify(dataVersion)}; give a whole number from 1 to ${MAX_DATA_VERSION}, or the oldest and the newest version, as in [1, 2]`,
  )
}
