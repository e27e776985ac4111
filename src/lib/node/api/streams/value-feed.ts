/**
 * Sends the proved values of watched keys when they change (protocol/watches.md). The feed
 * works in rounds. A round needs one result certificate, and one message for each key, however many
 * watchers it has. Only the names of keys outlast a round, so a slow watcher skips values.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { getOrAdd } from '../../../base/collections.js'
import { API_LIMITS } from '../../../protocol/contract/api-constants.js'
import type { KeyValue } from '../../../protocol/contract/proofs.js'
import type { ProvedValue } from '../../../protocol/contract/watch.js'
import { decodeReconfiguration } from '../../../protocol/model/reconfiguration.js'
import { MAX_SUBJECTS } from '../../../protocol/model/result-messages.js'
import { MAX_SALTED_SUBJECTS } from '../../../protocol/results/salts.js'
import type { Caller } from '../../../system/caller.js'
import { OWN_WORK } from '../../../system/caller.js'
import { awaitTurn } from '../../../system/shared-turns.js'
import type { StartedBatch } from '../../execution/started-batch.js'
import type { NodeStatusSource } from '../status/node-status.js'

/** A message counts as one more for each this many characters. */
const LENGTH_OF_MESSAGE = 16 * 1024
/** After this many messages, the node's other work gets a turn. */
const MESSAGES_PER_TURN = 64

/** The receiver of the values of some keys. */
export interface Watcher {
  readonly keys: readonly string[]
  /** Whether earlier messages fill its buffer. */
  readonly isBusy: boolean
  readonly isUser: boolean
  /** Whether it may read these keys in the committed state. Ends the watch if one is revoked. */
  checkGrants(keys: readonly string[]): boolean
  /** Returns false if there is no room for the message now. Otherwise calls `flushed` later. */
  offer(text: string, bytes: number, flushed: () => void): boolean
}

interface Message {
  key: string
  text: string
  bytes: number
}

interface DueKey {
  key: string
  due: Set<Watcher>
}

interface Delivery {
  value: KeyValue
  watchers: Watcher[]
}

export class ValueFeed {
  /** Why the latest round has sent nothing, and when the rounds began to fail. */
  failure: { reason: string; since: number } | undefined
  readonly #watchers = new Map<string, Set<Watcher>>()
  /**
   * The watchers that lack the latest value of each key. The key that has waited longest is first.
   */
  readonly #due = new Map<string, Set<Watcher>>()
  /**
   * The messages of the latest round that follow as soon as a watcher's buffer drains. Over TLS, one
   * large value always fills the buffer, so a watcher would otherwise get only one in each round.
   */
  readonly #deferred = new Map<Watcher, { message: Message; unpaid: number }[]>()
  /** How many messages the feed has yet to pause for. */
  #debt = 0
  readonly #callers = new WeakMap<Watcher, Caller>()
  #isRunning = false
  readonly #unsubscribe: () => void

  constructor(
    private readonly state: Pick<NodeStatusSource, 'executor' | 'results'>,
    private readonly failed: (error: unknown) => void,
  ) {
    this.#unsubscribe = state.executor.queue.onCommit((_batch, _outcomes, _isReplay, started) =>
      this.#onCommit(started),
    )
  }

  /** Sends a watcher the present values of its keys, and then their changes. */
  add(watcher: Watcher, caller: Caller): void {
    this.#callers.set(watcher, caller)
    for (const key of watcher.keys) {
      getOrAdd(this.#watchers, key, () => new Set()).add(watcher)
      this.#queue(key, watcher)
    }
    void this.#run()
  }

  remove(watcher: Watcher): void {
    this.#deferred.delete(watcher)
    for (const byKey of [this.#watchers, this.#due])
      for (const key of watcher.keys) {
        byKey.get(key)?.delete(watcher)
        if (byKey.get(key)?.size === 0) byKey.delete(key)
      }
  }

  close(): void {
    this.#unsubscribe()
    this.#watchers.clear()
    this.#due.clear()
    this.#deferred.clear()
  }

  /**
   * A key stays due even if a later batch restores the value that was sent last. Another signer may
   * have sent the client the value in between, and could then withhold the restored one (WATCH-2).
   */
  #onCommit(started: StartedBatch): void {
    if (this.#watchers.size === 0) return
    for (const key of changedKeys(started) ?? this.#watchers.keys()) {
      // Sharing the set keeps the work of a commit independent of the number of watchers.
      const all = this.#watchers.get(key)
      if (all) this.#due.set(key, all)
    }
    if (this.#due.size > 0) void this.#run()
  }

  #queue(key: string, watcher: Watcher): void {
    if (this.#watchers.get(key)?.has(watcher)) getOrAdd(this.#due, key, () => new Set()).add(watcher)
  }

  async #run(): Promise<void> {
    if (this.#isRunning) return
    this.#isRunning = true
    try {
      await awaitTurn(OWN_WORK)
      while (this.#due.size > 0 || this.#debt > 0) {
        await this.#sendRound()
        const pauseMs = Math.max(API_LIMITS.watchPauseMs, (1000 * this.#debt) / API_LIMITS.watchMessagesPerSecond)
        this.#debt = 0
        await sleep(pauseMs, undefined, { ref: false })
      }
    } catch (error) {
      this.failed(error)
    }
    this.failure = undefined
    this.#deferred.clear()
    this.#debt = 0
    this.#isRunning = false
  }

  async #sendRound(): Promise<void> {
    const round = this.#takeRound()
    if (!round) return this.#retry([], 'it is upgrading or restoring its state')
    if (round.length === 0) {
      this.failure = undefined
      return
    }
    this.#deferred.clear()
    const audience = round.some(({ watchers }) => watchers.some(({ isUser }) => isUser)) ? 'users' : 'unrestricted'
    const certificate = await this.state.results.certify(
      round.map(({ value }) => subjectOf(value)),
      'bls',
      audience,
    )
    if (typeof certificate === 'string') return this.#retry(round, certificate)
    this.failure = undefined
    let nextTurnAt = this.#debt + MESSAGES_PER_TURN
    for (const { value, watchers } of round) {
      const text = JSON.stringify({ ...value, proof: certificate.prove([subjectOf(value)]) } satisfies ProvedValue)
      const message = { key: value.key, text, bytes: Buffer.byteLength(text) }
      for (const watcher of watchers) {
        const isSent = this.#offer(watcher, message)
        // Watchers that have filled the buffers could otherwise have a value prepared in every round for free.
        const paid = isSent || watcher === watchers[0] ? weightOf(text) : 1
        if (!isSent) {
          this.#queue(value.key, watcher)
          getOrAdd(this.#deferred, watcher, () => []).push({ message, unpaid: weightOf(text) - paid })
        }
        this.#debt += paid
        if (this.#debt < nextTurnAt) continue
        nextTurnAt = this.#debt + MESSAGES_PER_TURN
        await awaitTurn(OWN_WORK)
      }
    }
  }

  #offer(watcher: Watcher, { text, bytes }: Message): boolean {
    return watcher.offer(text, bytes, () => this.#sendDeferred(watcher))
  }

  /** Sends one more message. If that fails, its key is still due in the next round. */
  #sendDeferred(watcher: Watcher): void {
    const next = watcher.isBusy ? undefined : this.#deferred.get(watcher)?.shift()
    if (!next || !this.#offer(watcher, next.message)) return
    this.#debt += next.unpaid
    const { key } = next.message
    const due = this.#due.get(key)
    // The shared set means that the key has changed again since this value was read.
    if (!due || due === this.#watchers.get(key)) return
    due.delete(watcher)
    if (due.size === 0) this.#due.delete(key)
  }

  /** Reads the keys that have waited longest. Returns undefined if the state cannot be read now. */
  #takeRound(): Delivery[] | undefined {
    const { executor, results } = this.state
    const round: Delivery[] = []
    let room: number = API_LIMITS.watchMessagesPerSecond
    let maxKeys: number = MAX_SUBJECTS
    for (const { key, due } of this.#dueInTurns()) {
      const ready = [...due].filter(({ isBusy }) => !isBusy)
      if (ready.some(({ isUser }) => isUser)) maxKeys = MAX_SALTED_SUBJECTS
      if (round.length >= maxKeys || room <= 0) break
      if (ready.length === 0) continue
      const [value] = results.values.read([key], executor.executedBatches) ?? []
      if (!value) return round.length > 0 ? round : undefined
      this.#due.delete(key)
      for (const watcher of due) if (watcher.isBusy) this.#queue(key, watcher)
      // The grants come from the same state as the value, which may have been written with a revocation.
      round.push({ value, watchers: ready.filter((watcher) => watcher.checkGrants([key])) })
      room -= ready.length * weightOf(value.text ?? '')
    }
    return round
  }

  /** The tokens take turns, and so do the users of each, or one's many keys would hold the others back. */
  #dueInTurns(): DueKey[] {
    const oldestFirst = [...this.#due].map(([key, due]) => ({ key, due }))
    return [3, 2, 1, 0].reduce((keys, level) => this.#inTurns(keys, level), oldestFirst)
  }

  /** `level` is the index of the name by which callers are told apart. */
  #inTurns(keys: readonly DueKey[], level: number): DueKey[] {
    const messagesOf = new Map<string | undefined, number>()
    const ranked = keys.map(({ key, due }) => {
      let rank = Number.POSITIVE_INFINITY
      for (const watcher of due) {
        const name = this.#callers.get(watcher)?.names[level]
        const earlier = messagesOf.get(name) ?? 0
        messagesOf.set(name, earlier + 1)
        rank = Math.min(rank, earlier)
      }
      return { key, due, rank }
    })
    return ranked.sort((a, b) => a.rank - b.rank)
  }

  #retry(round: readonly Delivery[], reason: string): void {
    for (const { value, watchers } of round) for (const watcher of watchers) this.#queue(value.key, watcher)
    this.failure = { reason, since: this.failure?.since ?? performance.now() }
  }
}

/** Returns undefined if any key may have changed, as in the migration of an upgrade. */
export function changedKeys({ reconfiguration, values }: StartedBatch): string[] | undefined {
  if (reconfiguration) return decodeReconfiguration(reconfiguration.transaction).step.type === 'renew' ? [] : undefined
  return values?.changes?.filter(([, before, after]) => before !== after).map(([key]) => key)
}

function subjectOf({ epoch, key, height }: KeyValue) {
  return { type: 'value' as const, epoch, key, height }
}

function weightOf({ length }: string): number {
  return 1 + Math.floor(length / LENGTH_OF_MESSAGE)
}
