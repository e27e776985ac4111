/** The calls that a machine thread offers for a keyed state machine. They run in that thread. */
import { invariant, MusigError, unreachable } from '../../../base/errors.js'
import type { Transaction } from '../../../core/model/transaction.js'
import type { KeyedResult, StoredEntry } from '../../../state-machines/keyed-state-machine.js'
import { type MachineHost, messageOf } from '../threads/machine-host.js'
import { unpackTransactions } from '../threads/packed-transactions.js'
import type { ApplyResult, Call, CallGroup } from './call-group.js'
import { GroupProgress } from './group-progress.js'
import { type KeyedFunctions, keyedFunctionsOf, type OptionalFunction } from './keyed-functions.js'

/** A migration returns its entries in parts of about this many characters. */
const MIGRATED_PART_SIZE = 1024 * 1024

export interface KeyedCalls {
  /** Returns the optional functions that the state machine has. */
  describe(): OptionalFunction[]
  /**
   * Runs calls in order, and publishes each result in the `GroupProgress` with this buffer. If a
   * result does not fit there, it is returned as JSON, and the remaining calls do not run.
   */
  run(group: CallGroup, progress: SharedArrayBuffer): Promise<string | undefined>
  /** Begins to migrate some entries or a snapshot. `takeMigrated` does the work. */
  beginMigration(source: readonly StoredEntry[] | Uint8Array): void
  /** Returns the next entries of the migration, or none at its end. Throws `MACHINE_FAILED`. */
  takeMigrated(): Promise<StoredEntry[]>
}

export async function createKeyedCalls(host: MachineHost): Promise<KeyedCalls> {
  const functions = await keyedFunctionsOf(host)
  let migration: AsyncIterator<StoredEntry[]> | undefined
  return {
    describe: () => functions.provided,
    run: (group, progress) => new GroupRun(host, functions, group).run(new GroupProgress(progress)),
    beginMigration(source) {
      migration = migrate(host, functions, source)
    },
    takeMigrated: async () => (await migration?.next())?.value ?? [],
  }
}

class GroupRun {
  readonly #transactions: Iterator<Transaction, undefined>
  readonly #read = (key: string) => this.group.values.get(key)

  constructor(
    private readonly host: MachineHost,
    private readonly functions: KeyedFunctions,
    private readonly group: CallGroup,
  ) {
    this.#transactions = unpackTransactions(group.transactions).values()
  }

  async run(progress: GroupProgress): Promise<string | undefined> {
    for (const [index, call] of this.group.calls.entries()) {
      if (!progress.begin(index)) break
      this.host.begin(call[0], index, call[0] === 'apply' ? call[1] : undefined)
      const startedAt = performance.now()
      const pending = this.#start(call)
      // A module's functions are synchronous, and need not pay for a promise.
      const result = pending instanceof Promise ? await pending : pending
      // Other results are wrapped in an object, in which undefined remains distinct from null.
      const json = JSON.stringify(call[0] === 'apply' ? this.#applied(result as KeyedResult, startedAt) : { result })
      if (!progress.publish(json)) return json
    }
    return undefined
  }

  #start(call: Call): unknown {
    switch (call[0]) {
      case 'apply': {
        const [, txId, batchId, index, ownHeights] = call
        const transaction = this.#nextTransaction()
        const heights = new Map(transaction.deps.map((key, at) => [key, ownHeights[at] ?? 0]))
        return this.functions.apply(transaction, { batchId, index, heights, txId }, this.#read)
      }
      case 'check':
        return this.functions.check(this.#nextTransaction())
      case 'keysOf':
        return this.functions.keysOf(call[1])
      case 'query':
        return this.functions.query(call[1], call[2])
      default:
        return unreachable(call)
    }
  }

  /** Makes the writes of a transaction visible to the later ones in the group. */
  #applied({ receipt, writes }: KeyedResult, startedAt: number): ApplyResult {
    const written: ApplyResult[1] = []
    for (const [key, value] of writes) {
      this.group.values.set(key, value)
      written.push([key, value ?? null])
    }
    return [receipt, written, Math.round(1000 * (performance.now() - startedAt)) / 1000]
  }

  #nextTransaction(): Transaction {
    const { value } = this.#transactions.next()
    invariant(value, 'a group has a transaction for each call that needs one')
    return value
  }
}

async function* migrate(
  host: MachineHost,
  functions: KeyedFunctions,
  source: readonly StoredEntry[] | Uint8Array,
): AsyncGenerator<StoredEntry[]> {
  let [part, size]: [StoredEntry[], number] = [[], 0]
  for (const input of source instanceof Uint8Array ? [source] : source) {
    const isSnapshot = input instanceof Uint8Array
    const call = isSnapshot ? 'migrateSnapshot' : 'migrate'
    try {
      host.begin(call)
      for (const entry of (await (isSnapshot ? functions.migrateSnapshot(input) : functions.migrate(...input))) ?? []) {
        part.push(entry)
        size += entry[0].length + entry[1].length
        if (size < MIGRATED_PART_SIZE) continue
        yield part
        ;[part, size] = [[], 0]
        host.begin(call)
      }
    } catch (error) {
      const where = isSnapshot ? call : `${call} of the key “${input[0]}”`
      throw new MusigError('MACHINE_FAILED', `the state machine ${host.file} failed in ${where}: ${messageOf(error)}`)
    }
  }
  if (part.length > 0) yield part
}
