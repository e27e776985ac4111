/**
 * One pushed page with all its watchers (WATCH-11 to WATCH-14). It is read from the disk once, and
 * then follows the commits. A change needs no read barrier, no query and no signature.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import {
  lengthOfEntries,
  PAGE_LIMITS,
  type PageChange,
  type PageUpdate,
} from '../../../protocol/contract/watched-page.js'
import { type Caller, type CallerSignal, VISITOR_LEVELS } from '../../../system/caller.js'
import { Tally } from '../../../system/tally.js'
import type { NodeStatusSource } from '../status/node-status.js'
import { findHidden } from '../users/hidden-values.js'
import type { PageClaim, PageShares } from './page-shares.js'
import { type PageRange, PageWindow } from './page-window.js'
import type { WatcherConnection } from './watcher-connection.js'

/** If more characters of commits wait for a page, it drops them and reads the disk again. */
export const MAX_PENDING_LENGTH = 2 * PAGE_LIMITS.characters

export interface PageWatcher {
  readonly connection: WatcherConnection
  readonly caller: Caller
  /** The commit before which it may see no state: that of its read barrier, or of its latest grants. */
  since: number
}

/** What one batch has changed under a prefix. All pages of that prefix share it. */
export interface Commit {
  changes: PageChange[]
  length: number
}

/** What the pages of a node share. */
export interface PageContext {
  readonly state: Pick<NodeStatusSource, 'executor' | 'results'>
  readonly shares: PageShares
  /** The number of the latest commit. */
  commits: number
  /** Finds the range of a page, and from then on passes it the commits. Throws if it cannot be pushed. */
  follow(page: LivePage, signal: CallerSignal): Promise<PageRange>
  /** Called when a page has lost its last watcher. */
  forget(page: LivePage): void
  failed(error: unknown): void
}

/** The steps that lead from the page after one commit to the page after a later one. */
interface Progress {
  from: number
  to: number
  steps: PageChange[][]
}

export class LivePage {
  readonly #watchers = new Set<PageWatcher>()
  /** The watchers that need the whole page, because they are new or have missed a step. */
  readonly #behind = new Set<PageWatcher>()
  readonly #callers = new Tally()
  readonly #version: string | undefined
  #window: PageWindow | undefined
  /** The commit whose state the window shows, and the later ones that have changed its prefix. */
  #at = 0
  #pending: Commit[] = []
  #pendingLength = 0
  #hasMissedCommits = false
  /** The characters of the steps and messages that are being sent. */
  #sendingLength = 0
  #payer: { watcher: PageWatcher; claim: PageClaim } | undefined
  #turns: { signal: CallerSignal; until: number } | undefined
  #isDue = false
  #isRunning = false

  constructor(
    readonly id: string,
    readonly path: string,
    private readonly context: PageContext,
  ) {
    this.#version = context.state.executor.runtime.name
  }

  get isWatched(): boolean {
    return this.#watchers.size > 0
  }

  /** Returns the number of its watchers with a user's account or address. */
  countWatchersOf({ names }: Caller): number {
    return this.#callers.along(names)[VISITOR_LEVELS - 1]?.own ?? 0
  }

  add(watcher: PageWatcher): void {
    this.#callers.add(watcher.caller.names, 1)
    this.#watchers.add(watcher)
    this.#behind.add(watcher)
    if (this.#payer || this.#pay()) void this.#run()
  }

  remove(watcher: PageWatcher): void {
    if (!this.#watchers.delete(watcher)) return
    this.#callers.add(watcher.caller.names, -1)
    this.#behind.delete(watcher)
    if (this.#payer?.watcher === watcher) {
      this.#payer.claim.end()
      this.#payer = undefined
      // The pool may be evicting this watcher, and must finish that before the next one takes its place.
      queueMicrotask(() => this.#payer || this.#pay())
    }
    if (!this.isWatched) this.context.forget(this)
  }

  /** Keeps a commit for the next update. It runs inside the commit, so it does no work for each key. */
  note(commit: Commit): void {
    if (!this.#hasMissedCommits) {
      this.#pending.push(commit)
      this.#pendingLength += commit.length
      if (this.#pendingLength > MAX_PENDING_LENGTH || !this.#payer?.claim.resize(this.#length)) {
        this.#takePending()
        this.#hasMissedCommits = true
      }
    }
    void this.#run()
  }

  /** Refuses the page to all its watchers. */
  end(): void {
    for (const watcher of this.#watchers) this.#refuse(watcher)
  }

  /** A repeated refusal would tell the watcher when a hidden value changes. */
  #refuse(watcher: PageWatcher): void {
    if (!this.#watchers.has(watcher)) return
    this.remove(watcher)
    // The message must not wait for room, or heartbeats would keep the client on an old page.
    const { channel } = watcher.connection
    if (channel.isOpen) channel.send({ type: 'value', text: this.#encode({ steps: null }) })
  }

  get #length(): number {
    return (this.#window?.length ?? 0) + this.#pendingLength + this.#sendingLength
  }

  /** Counts the memory for the oldest watcher that has room, and refuses those that have none. */
  #pay(): boolean {
    for (const watcher of this.#watchers) {
      if (!this.#payer) {
        const claim = this.context.shares.claim({ caller: watcher.caller, evict: () => this.#refuse(watcher) })
        this.#payer = claim && { watcher, claim }
      }
      if (this.#payer?.claim.resize(this.#length)) return true
      this.#refuse(watcher)
    }
    return false
  }

  async #run(): Promise<void> {
    this.#isDue = true
    if (this.#isRunning) return
    this.#isRunning = true
    try {
      while (this.#isDue && this.isWatched) {
        const nextAt = performance.now() + API_LIMITS.watchPauseMs
        // A pause after an update without a message would reveal that a key beside the page has changed.
        if (await this.#update()) await sleep(Math.max(0, nextAt - performance.now()), undefined, { ref: false })
      }
    } catch (error) {
      if (!(error instanceof MusigError)) this.context.failed(error)
      this.end()
    }
    this.#isRunning = false
  }

  /** Choosing it takes time for each watcher, and a busy prefix causes an update after every commit. */
  get #signal(): CallerSignal {
    const now = performance.now()
    if (!this.#turns || now > this.#turns.until)
      this.#turns = { signal: this.context.shares.signalFor(this.#watchers), until: now + API_LIMITS.watchPauseMs }
    return this.#turns.signal
  }

  /** Returns whether a watcher needed a message. Throws if the page cannot be pushed. */
  async #update(): Promise<boolean> {
    const { shares } = this.context
    const signal = this.#signal
    this.#window ??= new PageWindow(await this.context.follow(this, signal))
    const window = this.#window
    const [from, checked] = [this.#at, new Set(window.shown.map(([key]) => key))]
    const all = await shares.inTurn(signal, () => this.#applyPending(window, signal))
    if (window.needsLoad)
      await shares.loads.run(signal, async () => {
        all.push(await this.#load(window, signal))
        // Outside the seat, the keys of many new pages would overfill the queue of the application's calls.
        await this.#checkKeys(window, window.shown, checked, signal)
      })
    const changes = all.filter((step) => step.length > 0)
    const stepsLength = lengthOfEntries(changes.flat())
    const fit = changes.length <= PAGE_LIMITS.steps && stepsLength <= PAGE_LIMITS.characters
    if (!fit) for (const watcher of this.#watchers) this.#behind.add(watcher)
    const steps = fit ? changes : []
    this.#sendingLength = window.length + (fit ? 2 * stepsLength : 0)
    if (!this.#pay()) return false
    await this.#checkKeys(window, [...steps.flat(), ...window.shown], checked, signal)
    const wasNeeded = await this.#sendToAll(window, { from, to: this.#at, steps }, signal)
    this.#sendingLength = 0
    this.#payer?.claim.resize(this.#length)
    return wasNeeded
  }

  /** Throws if the application hides one of these keys, and otherwise adds them to `checked`. */
  async #checkKeys(
    window: PageWindow,
    changes: readonly PageChange[],
    checked: Set<string>,
    signal: CallerSignal,
  ): Promise<void> {
    const keys = new Set(changes.flatMap(([key]) => (checked.has(key) ? [] : [key])))
    if (await findHidden(this.context.state.executor.runtime, this.#version, [listingOf(window), ...keys], signal))
      throw new MusigError('UNSUPPORTED', 'the application hides a value of the page')
    for (const key of keys) checked.add(key)
  }

  #takePending(): Commit[] {
    this.#pendingLength = 0
    this.#hasMissedCommits = false
    return this.#pending.splice(0)
  }

  #applyPending(window: PageWindow, { caller }: CallerSignal): PageChange[][] {
    this.#isDue = false
    this.context.shares.spend(caller, this.#pendingLength)
    if (this.#hasMissedCommits) window.invalidate()
    this.#at = this.context.commits
    // The steps keep the values of the commits, so their memory still counts.
    this.#sendingLength = this.#pendingLength
    return this.#takePending().map(({ changes }) => window.apply(changes))
  }

  /** Reads the committed state. The batches that commit meanwhile are applied in the next update. */
  async #load(window: PageWindow, signal: CallerSignal): Promise<PageChange[]> {
    if (!this.isWatched) return []
    const { executor, results } = this.context.state
    const isReadable = results.values.isReadable(window.range.prefix, executor.executedBatches)
    const view = isReadable && executor.machine.values?.view()
    if (!view) throw new MusigError('BUSY', 'this node is upgrading or restoring its state')
    this.#at = this.context.commits
    this.#takePending()
    try {
      return await window.load((range) => view.entries(range))
    } finally {
      await view.close()
      // Outside a turn, many loads would add up to one long pause, which would count for another caller.
      const { shares } = this.context
      await shares.inTurn(signal, () =>
        shares.spend(signal.caller, window.needsLoad ? PAGE_LIMITS.characters : window.length),
      )
    }
  }

  async #sendToAll(window: PageWindow, { from, to, steps }: Progress, signal: CallerSignal): Promise<boolean> {
    const { shares } = this.context
    const due = [...(steps.length > 0 ? this.#watchers : this.#behind)]
    const texts: { steps?: string; whole?: string } = {}
    const textFor = (watcher: PageWatcher): string => {
      // If the grants have changed since `from`, a step could show what was written while they were revoked.
      const kind = !this.#behind.has(watcher) && watcher.since <= from ? 'steps' : 'whole'
      texts[kind] ??= this.#encode(kind === 'steps' ? { steps } : { isWhole: true, steps: [window.shown] })
      return texts[kind]
    }
    const send = (watcher: PageWatcher): boolean => {
      const { connection, caller, since } = watcher
      // The grants are those of the latest commit. They say nothing about a page from before their change.
      if (since > to || connection.isBusy || !connection.checkGrants([this.path])) return false
      const mayList = connection.isGranted([listingOf(window)])
      if (mayList === false) this.#refuse(watcher)
      if (!mayList) return false
      const text = textFor(watcher)
      shares.spend(caller, text.length)
      return connection.offer(text, Buffer.byteLength(text), () => {})
    }
    for (let next = 0; next < due.length; )
      await shares.inTurn(signal, () => {
        do {
          const watcher = due[next++] as PageWatcher
          if (this.#watchers.has(watcher) && send(watcher)) this.#behind.delete(watcher)
          else if (this.#watchers.has(watcher)) this.#behind.add(watcher)
        } while (next < due.length && !shares.isTurnOver)
      })
    this.#isDue ||= this.#behind.size > 0
    return due.length > 0
  }

  #encode(update: Omit<PageUpdate, 'page'>): string {
    return JSON.stringify({ page: this.path, ...update } satisfies PageUpdate)
  }
}

/** Returns the listing that would show a user the same stored values. */
function listingOf({ range }: PageWindow): string {
  return `${range.prefix}*`
}
