/**
 * Tells the watchers of query paths when to read them again (protocol/watches.md, *Queries*). A hint
 * has no value and needs no proof. Each round sends a watcher at most one message, so the pool of
 * watchers also divides this work.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { getOrAdd, inChunks } from '../../../base/collections.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { type Hint, MAX_HINTED_KEYS, UNWATCHABLE_STATUS } from '../../../protocol/contract/watch.js'
import { isKeyRange } from '../../../protocol/machines/keyed-application.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { type CallerSignal, OWN_WORK } from '../../../system/caller.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import type { Executor } from '../../execution/executor.js'
import type { MachineRuntime } from '../../execution/machine-runtime.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import { API_LIMITS, HttpError } from '../request-validation.js'
import { InterestIndex } from './interest-index.js'
import { changedKeys } from './value-feed.js'
import type { WatcherConnection } from './watcher-connection.js'

/** After this many messages, the node's other work gets a turn. */
const HINTS_PER_TURN = 64

/** A key or a prefix that a path reads. */
export interface PathInput {
  path: string
  text: string
  isPrefix: boolean
}

/** Returns what these paths read, or throws why they cannot be watched. */
export async function findInputs(
  runtime: MachineRuntime,
  paths: readonly string[],
  signal: CallerSignal,
): Promise<PathInput[]> {
  const inputs: PathInput[] = []
  for (const path of paths) {
    signal.throwIfAborted()
    const refusal = (reason: string) => new HttpError(UNWATCHABLE_STATUS, `cannot watch “${excerpt(path)}”: ${reason}`)
    const reads = await runtime.keysOf(path, signal).catch((error: unknown) => {
      const isTransient = !(error instanceof MusigError) || ['BUSY', 'TIMED_OUT', 'UNREACHABLE'].includes(error.code)
      throw isTransient ? error : refusal('the application’s keysOf has failed; a query of this path shows why')
    })
    if (!reads) throw new HttpError(503, 'this node is changing its state machine; try again later')
    const texts = isKeyRange(reads) ? [reads.prefix] : reads
    if (inputs.length + texts.length > MAX_HINTED_KEYS)
      throw refusal(`the watch would read more than ${MAX_HINTED_KEYS} keys; let keysOf return a range`)
    // A longer text matches no key, and would only take memory.
    for (const text of texts)
      if (text.length <= LIMITS.keyBytes) inputs.push({ path, text, isPrefix: isKeyRange(reads) })
  }
  return inputs
}

interface Interest {
  watcher: WatcherConnection
  path: string
}

export class HintFeed {
  readonly #watchers = new Set<WatcherConnection>()
  readonly #ofChanges = new InterestIndex<Interest>()
  /**
   * For users from whom a query may hide values (WATCH-9). If only a change caused a hint, a bidder
   * would see whether its bid had replaced the sealed highest one, and find that in a few tries.
   * If declaring a key were enough, anyone could make all users read again at their own cost.
   */
  readonly #ofUses = new InterestIndex<Interest>()
  readonly #due = new Set<Iterable<Interest>>()
  #isRunning = false
  #unsubscribe: (() => void) | undefined

  constructor(
    private readonly executor: Executor,
    private readonly failed: (error: unknown) => void,
  ) {}

  close(): void {
    this.#unsubscribe?.()
    this.#watchers.clear()
  }

  /** Sends a hint for every path now, and more later. Returns the function that removes the watcher. */
  add(watcher: WatcherConnection, inputs: readonly PathInput[]): () => void {
    this.#unsubscribe ??= this.executor.queue.onCommit((_batch, _outcomes, _isReplay, started) =>
      this.#onCommit(started),
    )
    const index = watcher.isUser && !this.executor.runtime.hasDefaultQueries ? this.#ofUses : this.#ofChanges
    const removals = inputs.map((input) => index.add(input, { watcher, path: input.path }))
    this.#watchers.add(watcher)
    this.#queue(watcher, watcher.keys)
    void this.#run()
    return () => {
      this.#watchers.delete(watcher)
      for (const remove of removals) remove()
    }
  }

  #queue(watcher: WatcherConnection, paths: readonly string[]): void {
    this.#due.add(paths.map((path) => ({ watcher, path })))
  }

  #onCommit(started: StartedBatch): void {
    if (this.#watchers.size === 0) return
    const changed = changedKeys(started)
    if (changed) {
      this.#ofChanges.collect(changed, this.#due)
      for (const keys of [changed, ...started.tasks.map(({ transaction, usedKeys }) => usedKeys ?? transaction.deps)])
        this.#ofUses.collect(keys, this.#due)
    } else if (started.reconfiguration)
      // After an upgrade, a path may read other keys. The clients reconnect.
      for (const { channel } of this.#watchers) channel.close('unavailable', 'the cluster was reconfigured')
    else for (const watcher of this.#watchers) this.#queue(watcher, watcher.keys)
    if (this.#due.size > 0) void this.#run()
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return
    this.#isRunning = true
    try {
      await awaitTurn(OWN_WORK)
      while (this.#due.size > 0) {
        const pauseMs = (1000 * (await this.#sendRound())) / API_LIMITS.watchMessagesPerSecond
        await sleep(Math.max(API_LIMITS.watchPauseMs, pauseMs), undefined, { ref: false })
      }
    } catch (error) {
      this.failed(error)
    }
    this.#isRunning = false
  }

  /** Returns the number of watchers that were due. */
  async #sendRound(): Promise<number> {
    const round = new Map<WatcherConnection, Set<string>>()
    for (const all of this.#due)
      for (const { watcher, path } of all) getOrAdd(round, watcher, () => new Set()).add(path)
    this.#due.clear()
    // Neither the order of the watchers nor that of the paths may show which keys have changed.
    const watchers = [...this.#watchers].filter((watcher) => round.has(watcher))
    for (const some of inChunks(watchers, HINTS_PER_TURN)) {
      for (const watcher of some) {
        const changed = watcher.keys.filter((path) => round.get(watcher)?.has(path))
        const text = JSON.stringify({ changed } satisfies Hint)
        const isSent = watcher.checkGrants(changed) && watcher.offer(text, Buffer.byteLength(text), () => {})
        if (!isSent) this.#queue(watcher, changed)
      }
      await awaitTurn(OWN_WORK)
    }
    return watchers.length
  }
}
