/**
 * Supplies a key search in the sandbox with the values of undeclared keys. A worker that fetches a
 * value waits for a turn of the main thread, and so do all searches behind it. They would end one
 * by one, their writes would make many small batches, and those would make the turns longer still.
 * While others run too, a search therefore assumes that a key has the value that an earlier search was
 * sent, or else none. That is right for the rows that rarely change, and for new rows. If it was
 * wrong, the search is queued again with the values.
 */

import { toHex } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import type { StoredEntry, StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { CallerSignal } from '../../../system/caller.js'
import type { DryRunResult, DryRunTask } from '../machine-runtime.js'
import { NOT_SENT, type SearchValues } from './call-group.js'
import type { ClientCalls } from './client-calls.js'
import { ValueLoader } from './value-loader.js'

/** A run starts from the beginning, so a search fetches once its void runs reach one of these limits. */
const MAX_VOID = { runs: 8, totalMs: 10, keys: LIMITS.keysPerTransaction }
const MAX_REMEMBERED = { senders: 4096, keys: 8 }

export class SearchRunner {
  /** The first keys of each sender's latest search. Its next one probably uses some of them again. */
  readonly #latestKeys = new Map<string, readonly string[]>()
  readonly #loader: ValueLoader
  #running = 0

  constructor(
    private readonly calls: Pick<ClientCalls, 'read'>,
    read: (key: string) => StoredValue,
  ) {
    this.#loader = new ValueLoader(read)
  }

  async run(task: DryRunTask, entries: readonly StoredEntry[], signal: CallerSignal): Promise<DryRunResult> {
    const { client, deps } = task.transaction
    const sender = client ? toHex(client) : ''
    const keys = (this.#latestKeys.get(sender) ?? []).filter((key) => !deps.includes(key))
    let spentMs = 0
    this.#running++
    try {
      for (let runs = 0; ; runs++) {
        const mayAssume = runs < MAX_VOID.runs && spentMs < MAX_VOID.totalMs && keys.length < MAX_VOID.keys
        const values = () => ({ sent: this.#load(keys), assumes: mayAssume && this.#running > 1 })
        const result = await this.calls.read<DryRunResult>(
          (group) => group.addDryRun(task, entries, values()),
          signal,
          true,
        )
        const { assumed = [] } = result
        const assumedKeys = assumed.map(([key]) => key)
        if (this.#load(assumedKeys).every(([, value = null], index) => value === assumed[index]?.[1])) {
          this.#remember(sender, result)
          return result
        }
        keys.push(...assumedKeys)
        spentMs += result.durationMs ?? 0
      }
    } finally {
      this.#running--
    }
  }

  #load(keys: readonly string[]): SearchValues['sent'] {
    const load = this.#loader.forTask()
    try {
      return keys.map((key) => [key, load(key)])
    } catch {
      // If the search does need the unreadable value, its fetch reports the error.
      return keys.map((key) => [key, NOT_SENT])
    }
  }

  #remember(sender: string, { usedKeys = [] }: DryRunResult): void {
    this.#latestKeys.delete(sender)
    dropOldest(this.#latestKeys.set(sender, usedKeys.slice(0, MAX_REMEMBERED.keys)), MAX_REMEMBERED.senders)
  }
}
