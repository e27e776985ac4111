/**
 * Gives a keyed module and a keyed program (reference/outside-the-sandbox.md) the same functions.
 * The responses of a program pass through the same guard as the results of a module, so both follow
 * the same rules.
 */

import { toHex } from '../../../base/bytes.js'
import type { Json } from '../../../base/canonical-json.js'
import { toJson } from '../../../base/codec.js'
import { parseExactly } from '../../../base/json-depth.js'
import { type FailureListener, guardKeyedMachine } from '../../../protocol/machines/guard-keyed-machine.js'
import { failedResult, type QueryReads, readEntries } from '../../../protocol/machines/keyed-application.js'
import type {
  KeyedResult,
  KeyedState,
  KeyedStateMachine,
  StoredEntry,
  StoredValue,
} from '../../../protocol/machines/keyed-state-machine.js'
import { hideBatchIfKeyless } from '../../../protocol/machines/keyless-transactions.js'
import { MAX_SANDBOXED_RECEIPT_BYTES } from '../../../protocol/machines/receipt-validation.js'
import type { SandboxBudgets } from '../../../protocol/machines/sandbox-budgets.js'
import type { Position, Receipt } from '../../../protocol/machines/state-machine.js'
import {
  CALLS_TO_JSON,
  QUICKJS3_RULES,
  QUICKJS4_RULES,
  SYNCHRONOUS_RULES,
} from '../../../protocol/machines/state-machine-versions.js'
import { requireSynchronous } from '../../../protocol/machines/untrusted-calls.js'
import { withGrants } from '../../../protocol/machines/with-grants.js'
import { withTimers } from '../../../protocol/machines/with-timers.js'
import { type Transaction, transactionCodec } from '../../../protocol/model/transaction.js'
import type { MachineHost } from '../threads/machine-host.js'
import type { Program } from '../threads/program.js'
import type { StepCall } from '../threads/thread-protocol.js'
import { callWatched } from './unfinished-work.js'

const OPTIONAL_FUNCTIONS = ['check', 'keysOf', 'query', 'migrate', 'migrateSnapshot'] as const
/** The name of a function that a keyed state machine may omit. */
export type OptionalFunction = (typeof OPTIONAL_FUNCTIONS)[number] | 'onTimer' | 'migrateTimer'

/** The maximum size of a program's response, in bytes. It leaves room for escaped characters. */
const MAX_RESPONSE_BYTES = 16 * 1024 * 1024
/** The maximum size of a program's response to `migrateSnapshot`, in bytes. */
const MAX_MIGRATED_SNAPSHOT_BYTES = 256 * 1024 * 1024

const RESULT_STANDS = 'Under the rules of this cluster, its result stands'

type Eventually<T> = T | Promise<T>

/** Only migrations and queries throw, unless the state machine has ended. */
export interface KeyedFunctions {
  /** The optional functions that the state machine has. */
  provided: OptionalFunction[]
  dataVersion: unknown
  /** In the sandbox: the smallest budgets that allow what the latest call did. */
  usage?(): SandboxBudgets
  check(transaction: Transaction): Eventually<string | undefined>
  apply(transaction: Transaction, position: Position, read: (key: string) => StoredValue): Eventually<KeyedResult>
  keysOf(path: string): Eventually<QueryReads>
  /** Whether the state machine leaves a path to the default queries. A program must have `keysOf`. */
  isDefaultPath(path: string): Eventually<boolean>
  query(path: string, entries: readonly StoredEntry[]): Eventually<unknown>
  migrate(key: string, value: string): Eventually<StoredEntry[] | undefined>
  migrateSnapshot(snapshot: Uint8Array): Eventually<Iterable<StoredEntry> | undefined>
}

/** Throws if the code of the thread is not a keyed state machine. */
export async function keyedFunctionsOf(host: MachineHost): Promise<KeyedFunctions> {
  const functions = await load(host)
  if (host.version < SYNCHRONOUS_RULES) return functions
  const apply = functions.apply.bind(functions)
  functions.apply = (transaction, position, read) => apply(...hideBatchIfKeyless(transaction, position), read)
  return functions
}

async function load(host: MachineHost): Promise<KeyedFunctions> {
  const onFailure: FailureListener = (call, error, txId) => host.failed(call, error, txId ?? undefined)
  // The first step of a thread has a longer time limit, which no transaction may get.
  host.begin('describe')
  if (host.code.kind === 'module') return moduleFunctions(watched(host.code.exports, host), host.version, onFailure)
  if (host.code.kind === 'sandbox')
    return {
      ...moduleFunctions(host.code.exports, host.version, onFailure, MAX_SANDBOXED_RECEIPT_BYTES),
      usage: host.code.usage.bind(host.code),
    }
  const { program } = host.code
  const description = await program.call('describe', {})
  const fields = isObject(description) ? description : {}
  return new ProgramFunctions(program, readDescription(fields), fields.dataVersion, onFailure)
}

/** Under earlier rules, unfinished work is only reported, because stored results must not change. */
function watched(exports: Record<string, unknown>, host: MachineHost): Record<string, unknown> {
  const wrappers = (['apply', ...OPTIONAL_FUNCTIONS] as const).flatMap((name) => {
    if (typeof exports[name] !== 'function') return []
    function onUnfinished(error: Error): void {
      if (host.version >= SYNCHRONOUS_RULES) throw error
      if (name === 'apply' || name === 'check') host.failed(name, new Error(`${error.message}. ${RESULT_STANDS}`))
    }
    const call = (args: unknown[]) => Reflect.apply(exports[name] as () => unknown, exports, args)
    return [[name, (...args: unknown[]) => callWatched(() => call(args), onUnfinished)]]
  })
  return { ...exports, ...Object.fromEntries(wrappers) }
}

function moduleFunctions(
  exports: Record<string, unknown>,
  version: number,
  onFailure: FailureListener,
  maxReceiptBytes?: number,
): KeyedFunctions {
  const hasTimers = version >= QUICKJS3_RULES
  const optional: readonly OptionalFunction[] = hasTimers
    ? [...OPTIONAL_FUNCTIONS, 'onTimer', 'migrateTimer']
    : OPTIONAL_FUNCTIONS
  const provided = optional.filter((name) => exports[name] !== undefined)
  const invalid = ['apply', ...provided].find((name) => typeof exports[name] !== 'function')
  if (invalid) throw new TypeError(`its export “${invalid}” is not a function`)
  const machine = exports as unknown as KeyedStateMachine
  const plain = (given: KeyedStateMachine) =>
    guardKeyedMachine(given, onFailure, version >= CALLS_TO_JSON, maxReceiptBytes)
  const guard = version >= QUICKJS4_RULES ? withGrants(plain) : plain
  const application = hasTimers ? withTimers(machine, guard) : guard(machine)
  return {
    provided,
    dataVersion: exports.dataVersion,
    check: application.check,
    apply: application.apply,
    keysOf: application.keysOf,
    isDefaultPath: (path) => (machine.keysOf ? returnsNothing(() => machine.keysOf?.(path)) : !machine.query),
    query: (path, entries) => readEntries(application.startQuery(path), entries),
    migrate: (key, value) => application.migrate?.(key, value),
    migrateSnapshot: (snapshot) => application.migrateSnapshot?.(snapshot),
  }
}

/** If `keysOf` fails, the query of the same path reports that. */
function returnsNothing(keysOf: () => unknown): boolean {
  try {
    return (requireSynchronous(keysOf()) ?? null) === null
  } catch {
    return false
  }
}

function readDescription(fields: Record<string, unknown>): OptionalFunction[] {
  const names = fields.functions ?? []
  if (fields.interface !== 'keyed') throw new TypeError('its response to describe lacks "interface": "keyed"')
  if (!Array.isArray(names) || !names.every((name) => name === 'apply' || OPTIONAL_FUNCTIONS.includes(name)))
    throw new TypeError(`“functions” in its response to describe may list only ${OPTIONAL_FUNCTIONS.join(', ')}`)
  return OPTIONAL_FUNCTIONS.filter((name) => names.includes(name))
}

/** Each function first gets the program's response, and then presents it to the guard. */
class ProgramFunctions implements KeyedFunctions {
  constructor(
    private readonly program: Program,
    readonly provided: OptionalFunction[],
    readonly dataVersion: unknown,
    private readonly onFailure: FailureListener,
  ) {}

  async check(transaction: Transaction): Promise<string | undefined> {
    const check = await this.#callIfProvided('check', () => ({ transaction: toJson(transactionCodec, transaction) }))
    return this.#guard({ check }).check(transaction)
  }

  async apply(transaction: Transaction, position: Position, read: (key: string) => StoredValue): Promise<KeyedResult> {
    const reason = await this.check(transaction)
    if (reason !== undefined) return failedResult(reason)
    const values = transaction.deps.flatMap((key) => {
      const value = read(key)
      return value === undefined ? [] : [[key, parseExactly(value)]]
    })
    const response = await this.#call('apply', {
      transaction: toJson(transactionCodec, transaction),
      position: { ...position, heights: Object.fromEntries(position.heights) },
      values: Object.fromEntries(values),
    })
    const apply = (_: Transaction, state: KeyedState) => makeWrites(response(), state)
    return this.#guard({ apply }).apply(transaction, position, read)
  }

  async keysOf(path: string): Promise<QueryReads> {
    return this.#guard({ keysOf: await this.#callIfProvided('keysOf', () => ({ path })) }).keysOf(path)
  }

  async isDefaultPath(path: string): Promise<boolean> {
    return returnsNothing(await this.#call('keysOf', { path }))
  }

  async query(path: string, entries: readonly StoredEntry[]): Promise<unknown> {
    const keysOf = await this.#callIfProvided('keysOf', () => ({ path }))
    // The guard decides whether the program answers this path, so a first run only finds that out.
    let values: unknown[] | undefined
    const query = (_: string, given: ReadonlyMap<string, Json>) => {
      values = [...given]
    }
    const first = this.#guard({ keysOf, query: this.provided.includes('query') ? query : undefined })
    const answer = readEntries(first.startQuery(path), entries)
    if (!values) return answer
    const response = await this.#call('query', { path, values })
    return readEntries(this.#guard({ query: () => response() ?? undefined }).startQuery(path), [])
  }

  async migrate(key: string, value: string): Promise<StoredEntry[] | undefined> {
    const migrate = await this.#callIfProvided('migrate', () => ({ key, value: parseExactly(value) }))
    return this.#guard({ migrate }).migrate?.(key, value)
  }

  async migrateSnapshot(snapshot: Uint8Array): Promise<Iterable<StoredEntry> | undefined> {
    const migrateSnapshot = await this.#callIfProvided('migrateSnapshot', () => ({ snapshot: toHex(snapshot) }))
    return this.#guard({ migrateSnapshot }).migrateSnapshot?.(snapshot)
  }

  /** The guard validates whatever these functions return. */
  #guard(functions: Partial<Record<keyof KeyedStateMachine, unknown>>) {
    return guardKeyedMachine(functions as KeyedStateMachine, this.onFailure)
  }

  #callIfProvided(name: OptionalFunction & StepCall, fields: () => object): Promise<() => unknown> | undefined {
    return this.provided.includes(name) ? this.#call(name, fields()) : undefined
  }

  /** Makes a call, and returns a function that returns its value or throws its error. */
  #call(name: StepCall, fields: object): Promise<() => unknown> {
    const maxBytes = name === 'migrateSnapshot' ? MAX_MIGRATED_SNAPSHOT_BYTES : MAX_RESPONSE_BYTES
    return this.program.call(name, fields, maxBytes).then(
      (value) => () => value,
      (error: unknown) => () => {
        throw error
      },
    )
  }
}

/** Makes the writes in a program's response to `apply`, and returns its receipt. */
function makeWrites(response: unknown, state: KeyedState): Receipt {
  const { receipt, writes, ...others } = isObject(response) ? response : {}
  if (receipt === undefined || !isObject(writes ?? {}) || Object.keys(others).length > 0)
    throw new TypeError('the response to apply must have the form {"receipt": …, "writes": {KEY: VALUE, …}}')
  // Some languages serialize a map in random order, which must not decide which error comes first.
  const entries = Object.entries(writes ?? {}).sort(([a], [b]) => (a < b ? -1 : 1))
  for (const [key, value] of entries) state.set(key, value as Json)
  return receipt as Receipt
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
