/** Assembles operations, tables and timers into the exports of a keyed state machine. */

import type { Json } from '../../base/canonical-json.js'
import { ID_MARK } from '../../base/timed-receipt.js'
import type { KeyRange, SandboxState, Timer } from '../../protocol/machines/keyed-state-machine.js'
import type { Position, Receipt } from '../../protocol/machines/state-machine.js'
import type { Transaction } from '../../protocol/model/transaction.js'
import { accountOperations } from './accounts.js'
import { execute, fail, runningCall } from './call.js'
import { checkedFor } from './caller-versions.js'
import { refuseRestartedLogs } from './event-log.js'
import { compileIndex } from './indexes.js'
import { checkDataVersion, migrateEntry, migrateTimer } from './migrations.js'
import { checkNewName } from './names.js'
import type { Operation } from './operations.js'
import { answerQuery, keysOf } from './queries.js'
import { runOnce } from './repeats.js'
import { holderOperations } from './sealed/holder-operations.js'
import { type Collection, definedTables, refuseRedefinedTables, removeTable } from './tables.js'
import { onTimer } from './timers.js'

/** The functions that the application's file must export, and the types for its clients. */
export interface App<
  Operations = Record<string, Operation>,
  Collections = Collection,
  Version extends number = number,
> {
  /** Exists only as a type. */
  readonly types?: { operations: Operations; collections: Collections; dataVersion?: Version }
  dataVersion: number
  apply(transaction: Transaction, state: SandboxState, position: Position): Receipt
  onTimer(timer: Timer, state: SandboxState): Receipt
  keysOf(path: string): KeyRange | string[] | undefined
  query(path: string, values: ReadonlyMap<string, Json>): unknown
  migrate(key: string, value: Json): [string, unknown][]
  migrateTimer(timer: Timer): Timer | null
}

/** The parts of an application. */
export interface AppDefinition<Operations, Tables, Version extends number = number> {
  /** Begins at 1. Raise it when you change an index, a table's key or the form of stored rows. */
  dataVersion: Version
  /** The tables and event logs whose types the clients get. Leaving one out does not hide its rows. */
  tables: readonly Tables[]
  operations: Operations
  /** The tables and event logs whose rows an upgrade deletes, each with the `dataVersion` of that upgrade. */
  dropped?: Readonly<Record<string, number>> | undefined
}

declare const TextDecoder: new () => { decode(bytes: Uint8Array): string }

/**
 * Defines the application. Export the members of the result from the module that you bundle.
 *
 * @example
 * const app = defineApp({ dataVersion: 1, tables: [items], operations: { addItem } })
 * export type Shop = typeof app
 * export const { apply, onTimer, keysOf, query, migrate, migrateTimer, dataVersion } = app
 */
export function defineApp<
  Operations extends Record<string, Operation>,
  Tables extends { types?: Collection },
  Version extends number = number,
>({
  dataVersion,
  operations: own,
  dropped = {},
}: AppDefinition<Operations, Tables, Version>): App<Operations, NonNullable<Tables['types']>, Version> {
  refuseRedefinedTables()
  for (const [table, version] of Object.entries(dropped)) removeTable({ type: 'drop', table, version })
  refuseRestartedLogs()
  checkDataVersion(dataVersion)
  for (const name of Object.keys(own)) checkNewName('operation', name, false)
  for (const { indexes } of definedTables.values()) indexes.forEach(compileIndex)
  const operations = new Map<unknown, Operation>(
    Object.entries({ ...own, ...accountOperations(), ...holderOperations() }),
  )
  const decoder = new TextDecoder()

  function parse(payload: Uint8Array): Record<string, unknown> | null {
    try {
      return JSON.parse(decoder.decode(payload))
    } catch {
      return fail('INVALID_INPUT', 'the payload is not JSON')
    }
  }

  // There is no `check`. A client can verify a failed receipt, but must take one signer's word for a
  // rejection, and every node would validate each input twice.
  function dispatch(transaction: Transaction, timeMs: number | undefined): unknown {
    const { client, payload, nonce } = transaction
    if (client === null) return fail('SIGNED_OUT', 'the transaction must be signed')
    if (timeMs === undefined) throw new TypeError('the application needs a cluster with a time bound')
    const sender = (client as Uint8Array & { toHex(): string }).toHex()
    const call = runningCall()
    call.sender = sender
    call.payload = payload
    const input = parse(payload)
    const op = input?.['op']
    if (!input || typeof op !== 'string') return refuseOperation()
    // A strict schema would refuse this field.
    delete input['op']
    const operation = operations.get(op)
    if (operation) return checkedFor(nonce, dataVersion, operation).run(sender, timeMs, input)
    const [name = ''] = op.split(ID_MARK, 1)
    const id = op.slice(name.length + 1)
    const { expiry } = transaction
    const checked = checkedFor(nonce, dataVersion, operations.get(name) ?? refuseOperation())
    return runOnce(checked, { id, sender, timeMs, input, payload, expiry })
  }

  function refuseOperation(): never {
    return fail('UNKNOWN_OPERATION', `“op” must be one of ${Object.keys(own).join(', ')}`)
  }

  // The sandbox calls this as a member of the module, unless the module exports a wrapper instead.
  function query(this: unknown, path: string, values: ReadonlyMap<string, Json>): unknown {
    const isExported = () => Object(this)[Symbol.toStringTag] === 'Module' && Object(this).query === query
    return answerQuery(path, values, dataVersion, isExported)
  }

  return {
    dataVersion,
    apply: (transaction, state, position) => execute(state, () => dispatch(transaction, position.timeMs)),
    onTimer,
    keysOf: (path) => keysOf(path, dataVersion),
    query,
    migrate: (key, value) => migrateEntry(key, value, dataVersion),
    migrateTimer: (timer) => migrateTimer(timer, dataVersion),
  }
}
