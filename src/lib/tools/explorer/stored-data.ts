/** Reads the stored values for the explorer: keys by prefix, tables, and the accounts of senders. */
import {
  collectionOf,
  deviceKey,
  isAccount,
  LAYOUT_KEY,
  LAYOUT_PATH,
  SCOPED_PREFIX,
  scopePrefix,
} from '../../app/machine/keys.js'
import { compareText } from '../../base/bytes.js'
import { dropOldest } from '../../base/collections.js'
import { parseJson } from '../../base/json-depth.js'
import type { Client } from '../../client/client.js'
import type { EntriesResponse, EntrySelection } from '../../protocol/contract/entries.js'
import { withFallback } from './with-fallback.js'

const ROWS_PER_PAGE = 50
/** A row is stored under `in:SCOPE:TABLE:…`. */
const TABLE_PART = 3
const MAX_TABLES = 1000
const MAX_LONGER_PREFIXES = 24
const MAX_CACHED_ACCOUNTS = 10_000
/** A page that is about something else waits no longer than this for a value. */
const LOOKUP_MS = 2_000

/** The tables and indexes of a `musig-paxos/app` application. */
export interface Tables {
  names: string[]
  /** False if the search has ended before the last scope. */
  isComplete: boolean
}

export interface KeyListing extends EntriesResponse {
  /** Some prefixes with one more part. */
  longerPrefixes: string[]
  hasMorePrefixes: boolean
}

export interface RowSelection {
  table: string
  scope?: string | undefined
  cursor?: string | undefined
}

/** Returns the fields of a stored object, or undefined for any other text. */
export function fieldsIn(text = ''): Map<string, unknown> | undefined {
  try {
    return text.startsWith('{') ? new Map(Object.entries(parseJson(text))) : undefined
  } catch {
    // Only a Byzantine node sends something that is not JSON.
    return undefined
  }
}

export class StoredData {
  /** A key belongs to one account permanently, so an entry never becomes wrong. */
  readonly #accounts = new Map<string, string>()

  constructor(private readonly client: Pick<Client, 'entries' | 'query'>) {}

  async keys(prefix: string, cursor: string | undefined): Promise<KeyListing> {
    const part = prefix.split(':').length
    const [page, names] = await Promise.all([
      this.client.entries({ prefix, cursor, limit: ROWS_PER_PAGE }),
      this.client.entries({ prefix, part, limit: MAX_LONGER_PREFIXES }),
    ])
    const longerPrefixes = names.entries
      .map(({ key }) => key.split(':'))
      .filter((parts) => parts.length > part)
      .map((parts) => `${parts.slice(0, part).join(':')}:`)
    return { ...page, longerPrefixes, hasMorePrefixes: names.next !== null }
  }

  rows({ table, scope, cursor }: RowSelection): Promise<EntriesResponse> {
    const prefix = scope === undefined ? SCOPED_PREFIX : `${SCOPED_PREFIX}${scope}:${table}`
    return this.client.entries({ prefix, cursor, part: TABLE_PART, equals: table, limit: ROWS_PER_PAGE })
  }

  /** Returns undefined for an application that does not use the library. */
  async tables(): Promise<Tables | undefined> {
    // Another application may fail on the query of the layout, so it is asked only after a sign of the library.
    const { entries } = await this.client.entries({ prefix: SCOPED_PREFIX, limit: 1 })
    if (entries.length === 0 && !(await this.#hasLayout())) return undefined
    const { tables, indexes } = Object(await this.#query(LAYOUT_PATH))
    if (Array.isArray(tables) && indexes)
      return { names: [...tables.map(String), ...Object.keys(indexes)].sort(compareText), isComplete: true }
    return indexes || (await this.#hasLayout()) ? this.#searchTables() : undefined
  }

  /** A stored bundle of 0.8.0 does not name its tables, and a cluster without a quorum may not answer the query. */
  async #searchTables(): Promise<Tables> {
    const search = (prefix: string) => this.client.entries({ prefix, part: TABLE_PART, limit: MAX_TABLES })
    const { entries, next } = await search(SCOPED_PREFIX)
    // The search may have ended among the accounts that sort before these two scopes.
    if (next !== null)
      for (const scope of ['private', 'public'] as const) entries.push(...(await search(scopePrefix(scope))).entries)
    const names = new Set(entries.flatMap(({ key }) => collectionOf(key) ?? []))
    return { names: [...names].sort(compareText), isComplete: next === null }
  }

  /** Returns the JSON text under a key, or undefined if there is none or no node can tell. */
  async text(key: string): Promise<string | undefined> {
    const selection: EntrySelection = { prefix: key, limit: 1 }
    const page = await withFallback(this.client.entries(selection, { timeoutMs: LOOKUP_MS }), undefined)
    return page?.entries.find((entry) => entry.key === key)?.text
  }

  /** Gives each transaction the account in which its sender is or was enrolled. */
  async withAccounts<T extends { client?: string | null }>(
    transactions: readonly T[],
  ): Promise<(T & { account: string | undefined })[]> {
    const senders = new Set(transactions.flatMap(({ client }) => client ?? []))
    const unknown = [...senders].filter((sender) => !this.#accounts.has(sender))
    if (unknown.length > 0 && (await this.#hasLayout()))
      await Promise.all(unknown.map((sender) => this.#lookUpAccount(sender)))
    // This also replaces an account that a Byzantine node has put into its list.
    return transactions.map((one) => ({ ...one, account: this.#accounts.get(one.client ?? '') }))
  }

  async #lookUpAccount(sender: string): Promise<void> {
    const { account } = Object(await this.#query(deviceKey(sender)))
    if (isAccount(account)) dropOldest(this.#accounts.set(sender, account), MAX_CACHED_ACCOUNTS)
  }

  async #hasLayout(): Promise<boolean> {
    return (await this.text(LAYOUT_KEY)) !== undefined
  }

  #query(path: string): Promise<unknown> {
    return withFallback(this.client.query(path, { fresh: false, timeoutMs: LOOKUP_MS }), undefined)
  }
}
