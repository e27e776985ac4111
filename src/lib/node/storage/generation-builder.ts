/** Writes the values of a generation of the value store that is not in use yet, and keeps their digest. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { shorten, toHex } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import { KeyedStateDigest, valueHash } from '../../protocol/machines/keyed-state-digest.js'
import type { StoredEntry, StoredValue } from '../../protocol/machines/keyed-state-machine.js'
import { ENTRY_OVERHEAD_BYTES } from '../../protocol/machines/keyed-state-snapshot.js'
import type { BufferedDatabase } from './buffered-database.js'
import type { StoredTimerIndex } from './stored-timer-index.js'
import type { ValuePoint } from './value-store.js'
import { textIn, valuePrefix } from './value-store-format.js'

export type BuiltValues = Pick<ValuePoint, 'bytes' | 'sum'>

/** The message quotes no value, because it reaches logs, whose readers need not have access to the state. */
export class RepeatedKey extends MusigError {
  constructor(readonly key: string) {
    super('BAD_INPUT', `the new state has the key “${shorten(key, 128)}” twice`)
  }
}

export class GenerationBuilder {
  readonly #digest = new KeyedStateDigest()
  #bytes = 0
  readonly #prefix: string
  #highestKey = ''

  constructor(
    private readonly database: BufferedDatabase,
    private readonly timers: StoredTimerIndex,
    private readonly generation: number,
  ) {
    this.#prefix = valuePrefix(generation)
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Adds all entries, or throws `RepeatedKey` and adds none. */
  async add(entries: readonly StoredEntry[]): Promise<void> {
    const added = new Set<string>()
    for (const [key] of entries) {
      if (added.has(key) || this.#get(key) !== undefined) throw new RepeatedKey(key)
      added.add(key)
    }
    for (const [key, value] of entries) {
      if (key > this.#highestKey) this.#highestKey = key
      const hash = valueHash(key, value)
      this.#digest.add(hash)
      this.#bytes += entryBytes(key, value)
      this.database.put(this.#prefix + key, hash + value)
      this.timers.update(this.generation, key, undefined, value)
    }
    await this.#pause()
  }

  async remove(entries: readonly StoredEntry[]): Promise<void> {
    for (const [key, value] of entries) {
      invariant(this.#get(key) === value, 'only an entry that was added is removed')
      this.#digest.remove(valueHash(key, value))
      this.#bytes -= entryBytes(key, value)
      this.database.put(this.#prefix + key, undefined)
      this.timers.update(this.generation, key, value, undefined)
    }
    await this.#pause()
  }

  describe(): BuiltValues {
    return { bytes: this.#bytes, sum: toHex(this.#digest.encode()) }
  }

  #get(key: string): StoredValue {
    // Exports and snapshots are sorted, so they hardly ever need the slow lookup.
    const record = key > this.#highestKey ? undefined : this.database.get(this.#prefix + key)
    return record && textIn(record)
  }

  #pause(): Promise<void> {
    return this.database.isFull ? this.database.flush() : yieldToEventLoop()
  }
}

/** Returns what an entry adds to the size of a snapshot. */
export function entryBytes(key: string, value: StoredValue): number {
  return value === undefined ? 0 : ENTRY_OVERHEAD_BYTES + Buffer.byteLength(key) + Buffer.byteLength(value)
}
