/** Runs a transaction in a worker for its sender alone: a failure is returned, and not counted. */
import { shorten } from '../../../base/bytes.js'
import { dropOldest } from '../../../base/collections.js'
import type { ReadValue } from '../../../protocol/machines/isolated-keyed-state.js'
import type { StoredEntry, StoredValue } from '../../../protocol/machines/keyed-state-machine.js'
import { MAX_REASON } from '../../../protocol/machines/receipt-validation.js'
import { messageOf } from '../../../protocol/machines/untrusted-calls.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import type { DryRunResult } from '../machine-runtime.js'
import type { MachineHost } from '../threads/machine-host.js'
import { type DryRunCall, NOT_SENT, type SearchValues, type SentValue } from './call-group.js'
import { GroupValues } from './group-values.js'
import { type KeyedFunctions, keyedFunctionsOf } from './keyed-functions.js'

/** Sending longer values back would cost about as much as another run. */
const MAX_INPUTS_LENGTH = 16 * 1024

/** What a worker remembers for its searches: at most 4 MiB of characters. */
const MAX_REMEMBERED = { keys: 4096, length: 1024 }

export interface DryRunnable extends KeyedFunctions {
  dryRun(call: DryRunCall, entries: readonly StoredEntry[]): Promise<DryRunResult>
}

export async function loadWithDryRuns(host: MachineHost): Promise<DryRunnable> {
  let { failed } = host
  const functions = await keyedFunctionsOf({ ...host, failed: (...failure) => failed(...failure) })
  const sandbox = host.code.kind === 'sandbox' ? host.code : undefined
  const earlier = new EarlierValues()

  async function dryRun(call: DryRunCall, entries: readonly StoredEntry[]): Promise<DryRunResult> {
    const { transaction, position } = call
    const startedAt = performance.now()
    const values = new GroupValues(new Map(entries), host.fetchValue)
    const search = sandbox && call.search && new Search(values, transaction.deps, call.search, earlier)
    const looks = sandbox?.looksAtKeys
    let exception: DryRunResult['exception']
    failed = (_, error) => {
      if (!call.search) exception = { message: shorten(messageOf(error), MAX_REASON), frames: host.locate(error) }
    }
    const endRecording = host.recordOutput()
    try {
      const result = await functions.apply(transaction, position, search?.read ?? values.get)
      if (result.keyProblem !== undefined) exception = { message: result.keyProblem, frames: [] }
      const durationMs = performance.now() - startedAt
      if (!call.search)
        return {
          ...result,
          durationMs,
          writes: [...result.writes],
          exception,
          used: functions.usage?.(),
          log: endRecording(),
        }
      const found = { ...result, durationMs, writes: [], writtenKeys: [...result.writes.keys()] }
      if (!search) return { ...found, usedKeys: [] }
      const inputs = sandbox.looksAtKeys === looks ? search.inputs : undefined
      return { ...found, usedKeys: [...search.usedKeys], inputs, assumed: [...search.assumed] }
    } finally {
      failed = host.failed
      endRecording()
    }
  }

  return Object.assign(functions, { dryRun })
}

/**
 * The short values that were sent with searches, for any caller. They are only assumptions: `SearchRunner`
 * discards a run unless each value that it has read is the stored one. Otherwise a caller could learn a
 * value that has since been changed or deleted, or that only an earlier row let it read.
 */
class EarlierValues {
  /** Null marks a key that has changed, and would probably void the next search too. */
  readonly #values = new Map<string, string | null>()

  note(key: string, value: SentValue): void {
    const known = this.#values.get(key)
    if (known !== undefined) this.#values.set(key, known === value ? known : null)
    else if (value && key.length + value.length <= MAX_REMEMBERED.length)
      dropOldest(this.#values.set(key, value), MAX_REMEMBERED.keys)
  }

  get(key: string): StoredValue {
    const value = this.#values.get(key)
    // A value that is used stays, while the rows of single customers come and go.
    if (value && this.#values.delete(key)) this.#values.set(key, value)
    return value ?? undefined
  }
}

/** Lets a transaction use as many keys as it could declare, and records what it uses. */
class Search {
  readonly usedKeys = new Set<string>()
  readonly assumed = new Map<string, string | null>()
  readonly read: ReadValue = Object.assign((key: string) => this.#get(key), { allows: this.#allows.bind(this) })
  /** The keys that are declared, or have come with the search. */
  readonly #given: Set<string>
  readonly #inputs: [string, string | null][] = []
  #inputsLength = 0

  constructor(
    private readonly values: GroupValues,
    declared: readonly string[],
    private readonly options: SearchValues,
    private readonly earlier: EarlierValues,
  ) {
    this.#given = new Set([...declared, ...options.sent.map(([key]) => key)])
    for (const [key, value] of options.sent) {
      values.set(key, value)
      earlier.note(key, value)
    }
  }

  get inputs(): DryRunResult['inputs'] {
    return this.#inputsLength <= MAX_INPUTS_LENGTH ? this.#inputs : undefined
  }

  #allows(key: string): boolean {
    if (this.usedKeys.size === LIMITS.keysPerTransaction) return this.usedKeys.has(key)
    if (!this.#given.has(key)) this.values.set(key, this.options.assumes ? this.earlier.get(key) : NOT_SENT)
    this.usedKeys.add(key)
    return true
  }

  #get(key: string): StoredValue {
    const value = this.values.get(key)
    if (this.options.assumes && !this.#given.has(key)) this.assumed.set(key, value ?? null)
    this.#inputsLength += key.length + (value?.length ?? 0)
    this.inputs?.push([key, value ?? null])
    return value
  }
}
