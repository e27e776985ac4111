/** Calls an application with its types (applications.md, *Pages and other clients*). */
import type { CollectionName, InputOf, KeyOf, KeyStartOf, OperationName, OutcomeOf, RowOf } from '../app/app-types.js'
import type { App } from '../app/define-app.js'
import { outcomeOf } from '../app/failures.js'
import { type ListRange, type Page, pagePath, storedKey } from '../app/keys.js'
import { pageOf } from '../app/pages.js'
import { payloadOf } from '../app/payloads.js'
import { MusigError } from '../base/errors.js'
import type { Client, QueryOptions } from '../client/client.js'
import { explainChangingKeys } from '../client/submitting/changing-keys.js'
import type { WatchOptions } from '../client/watching/watch.js'

/** The options of `Client.submitJson`. By default, a signer finds the keys. */
export type AppSubmitOptions = Partial<Parameters<Client['submitJson']>[1]>

/**
 * A `Client` with the names and types of an application. Its methods throw the client's errors.
 *
 * @example
 * const shop = new AppClient<Shop>(new Client({ clusterFile }))
 * const outcome = await shop.submit('addItem', { id: 'drill', title: 'Drill' }, { secretKey })
 */
export class AppClient<A extends App> {
  constructor(readonly client: Client) {}

  /** Sends an operation, and returns its result or its failure. */
  async submit<Name extends OperationName<A>>(
    operation: Name,
    input: InputOf<A, Name>,
    options: AppSubmitOptions = {},
  ): Promise<OutcomeOf<A, Name>> {
    const payload = payloadOf(operation, input)
    const { receipt, attempts } = await this.client.submitJson(payload, { ...options, deps: options.deps ?? 'auto' })
    const advice = receipt.ok ? undefined : explainChangingKeys(receipt.reason, attempts)
    return outcomeOf(receipt.ok || !advice ? receipt : { ok: false, reason: `${receipt.reason}; ${advice}` })
  }

  /** Returns a row or an index entry, or undefined. */
  get<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
    options?: QueryOptions,
  ): Promise<RowOf<A, Name> | undefined> {
    return readIfPresent(this.client, storedKey(name, key), options)
  }

  /** Returns a page of the rows or entries whose keys begin with `start`, by default of 100. */
  async list<Name extends CollectionName<A>>(
    name: Name,
    start: KeyStartOf<A, Name>,
    options: ListRange & QueryOptions = {},
  ): Promise<Page<RowOf<A, Name>>> {
    return (await this.client.query(pagePath(name, start, options), options)) as Page<RowOf<A, Name>>
  }

  /** Calls `onRow` with a row now, and when it changes. Resolves with a function that ends the watch. */
  watch<Name extends CollectionName<A>>(
    name: Name,
    key: KeyOf<A, Name>,
    onRow: (row: RowOf<A, Name> | undefined) => void,
    options?: WatchOptions,
  ): Promise<() => void> {
    return this.client.watch<RowOf<A, Name>>([storedKey(name, key)], ({ value }) => onRow(value), options)
  }

  /** Like `watch`, for a page of `list`. Its `next` says whether there are more rows. */
  async watchList<Name extends CollectionName<A>>(
    name: Name,
    start: KeyStartOf<A, Name>,
    onPage: (page: Page<RowOf<A, Name>>) => void,
    options: ListRange & Omit<WatchOptions, 'from'> = {},
  ): Promise<() => void> {
    const path = pagePath(name, start, options)
    return this.client.watchPage({
      ...options,
      path,
      answer: (values) => pageOf(path, values),
      onValue: (page) => page && onPage(page as Page<RowOf<A, Name>>),
    })
  }

  /** Closes the client. */
  close(): void {
    this.client.close()
  }
}

export async function readIfPresent<Value>(
  client: Client,
  key: string,
  options?: QueryOptions,
): Promise<Value | undefined> {
  try {
    return (await client.query(key, options)) as Value
  } catch (error) {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
    throw error
  }
}
