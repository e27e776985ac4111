/**
 * Finds the watched pages that a commit may have changed (protocol/watches.md, *Pages*).
 * `live-page.ts` keeps one page and sends it, and `page-shares.ts` limits what that may cost.
 */

import { getOrAdd } from '../../../base/collections.js'
import { MusigError, present } from '../../../base/errors.js'
import { PAGE_LIMITS } from '../../../protocol/contract/watched-page.js'
import { isKeyRange } from '../../../protocol/machines/keyed-application.js'
import { PLAIN_PAGES_PATH } from '../../../protocol/machines/plain-pages.js'
import { type Caller, type CallerSignal, VISITOR_LEVELS } from '../../../system/caller.js'
import type { Occupancy } from '../../../system/fair-shares.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import { InterestIndex } from './interest-index.js'
import { type Commit, LivePage, MAX_PENDING_LENGTH, type PageContext, type PageWatcher } from './live-page.js'
import { PageShares } from './page-shares.js'
import type { PageRange } from './page-window.js'
import { changedKeys } from './value-feed.js'
import type { WatcherConnection } from './watcher-connection.js'

/** What a change counts besides its characters, so that many small ones are limited too. */
const LENGTH_OF_CHANGE = 128
/** Further watchers of one account or address get their own copy of a page. */
const SHARING_WATCHERS = 8

export class PageFeed {
  readonly #pages = new Map<string, { page: LivePage; removeInterest?: () => void }>()
  readonly #byPrefix = new InterestIndex<LivePage>()
  readonly #byGrantsKey = new InterestIndex<PageWatcher>()
  readonly #context: PageContext
  #promise: { version: string | undefined; hasPlainPages: boolean } | undefined
  #unsubscribe: (() => void) | undefined

  constructor(
    private readonly state: PageContext['state'],
    failed: PageContext['failed'],
  ) {
    this.#context = {
      state,
      failed,
      shares: new PageShares(),
      commits: 0,
      follow: (page, signal) => this.#follow(page, signal),
      forget: ({ id }) => {
        this.#pages.get(id)?.removeInterest?.()
        this.#pages.delete(id)
      },
    }
  }

  get occupancy(): Occupancy {
    return this.#context.shares.occupancy
  }

  close(): void {
    this.#unsubscribe?.()
    for (const { page } of this.#pages.values()) page.end()
  }

  /** Sends a watcher its whole pages, and then their changes. Returns the function that removes it. */
  add(connection: WatcherConnection, caller: Caller, paths: readonly string[]): () => void {
    this.#unsubscribe ??= this.state.executor.queue.onCommit((_batch, _outcomes, _isReplay, started) =>
      this.#onCommit(started),
    )
    const watcher: PageWatcher = { connection, caller, since: this.#context.commits }
    const removals = connection.grantsKeys.map((text) => this.#byGrantsKey.add({ text, isPrefix: false }, watcher))
    const ids = Array.from(new Set(paths), (path) => {
      const id = this.#idOf(path, caller)
      getOrAdd(this.#pages, id, () => ({ page: new LivePage(id, path, this.#context) })).page.add(watcher)
      return id
    })
    return () => {
      for (const remove of removals) remove()
      // Holding the pages themselves would keep those in memory that were refused, and count for nobody.
      for (const id of ids) this.#pages.get(id)?.page.remove(watcher)
    }
  }

  /**
   * A page sends each change to all its watchers before the next one, so a visitor could slow it down by
   * watching it a thousand times. A copy waits for the turns of its own callers. For the same reason,
   * the guests and the customers of each token have separate copies.
   */
  #idOf(path: string, caller: Caller): string {
    const idAt = (levels: number) => JSON.stringify([path, ...caller.names.slice(0, levels)])
    const shared = idAt(VISITOR_LEVELS - 1)
    const watchers = this.#pages.get(shared)?.page.countWatchersOf(caller) ?? 0
    return watchers < SHARING_WATCHERS ? shared : idAt(VISITOR_LEVELS)
  }

  /** The application says what a path reads, so that a page has the entries that its query would get. */
  async #follow(page: LivePage, signal: CallerSignal): Promise<PageRange> {
    const reads = (await this.#hasPlainPages(signal)) && (await this.state.executor.runtime.keysOf(page.path, signal))
    const range = reads && isKeyRange(reads) ? reads : undefined
    const known = this.#pages.get(page.id)
    // With a star in the prefix, the listing that decides what a user may see would be of other keys.
    if (!range?.limit || range.limit > PAGE_LIMITS.entries || range.prefix.includes('*') || known?.page !== page)
      throw new MusigError('UNSUPPORTED', 'the path is no page of stored values')
    known.removeInterest = this.#byPrefix.add({ text: range.prefix, isPrefix: true }, page)
    return { ...range, limit: range.limit }
  }

  async #hasPlainPages(signal: CallerSignal): Promise<boolean> {
    const { runtime } = this.state.executor
    const version = runtime.name
    if (this.#promise && this.#promise.version === version) return this.#promise.hasPlainPages
    const reads = await runtime.keysOf(PLAIN_PAGES_PATH, signal)
    if (!reads) return false
    // An answer that depends on a stored value could come from a client.
    const isConstant = !isKeyRange(reads) && reads.length === 0
    const hasPlainPages = isConstant && (await runtime.query(PLAIN_PAGES_PATH, undefined, signal)) === true
    if (runtime.name !== version) return false
    this.#promise = { version, hasPlainPages }
    return hasPlainPages
  }

  #onCommit(started: StartedBatch): void {
    const number = ++this.#context.commits
    if (this.#pages.size === 0) return
    const keys = changedKeys(started)
    // A migration may have changed any value, and what a path reads.
    if (!keys) for (const { page } of this.#pages.values()) page.end()
    const regranted = new Set<Iterable<PageWatcher>>()
    this.#byGrantsKey.collect(keys ?? [], regranted)
    for (const watchers of regranted) for (const watcher of watchers) watcher.since = number
    const commits = new Map<Iterable<LivePage>, Commit>()
    for (const key of keys ?? []) {
      const found = new Set<Iterable<LivePage>>()
      this.#byPrefix.collect([key], found)
      for (const pages of found) {
        const commit = getOrAdd(commits, pages, (): Commit => ({ changes: [], length: 0 }))
        // No page keeps so long a commit, and the values of a large batch may have to come from the disk.
        if (commit.length > MAX_PENDING_LENGTH) continue
        const text = present(started.values?.written(key), 'a changed value').value ?? null
        commit.changes.push([key, text])
        commit.length += LENGTH_OF_CHANGE + key.length + (text?.length ?? 0)
      }
    }
    for (const [pages, commit] of commits) for (const page of pages) page.note(commit)
  }
}
