/**
 * Gives a whole-state module and a whole-state program the same methods. A method throws if the
 * state machine fails or returns an invalid value.
 */

import { shorten } from '../../../base/bytes.js'
import { toJson } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { MACHINE_CALLS } from '../../../protocol/contract/machine-status.js'
import { copyAnswer } from '../../../protocol/machines/query-answers.js'
import { MAX_REASON, MAX_RECEIPT_BYTES, readReceipt } from '../../../protocol/machines/receipt-validation.js'
import { type Position, type Receipt, type StateMachine, withTimeMs } from '../../../protocol/machines/state-machine.js'
import { messageOf, requireSynchronous } from '../../../protocol/machines/untrusted-calls.js'
import { type Transaction, transactionCodec } from '../../../protocol/model/transaction.js'
import type { MachineHost } from './machine-host.js'
import type { Program } from './program.js'
import type { MachineLimits, StepCall } from './thread-protocol.js'

type Eventually<T> = T | Promise<T>

export interface WholeStateMethods {
  check(transaction: Transaction): Eventually<string | undefined>
  apply(transaction: Transaction, position: Position): Eventually<Receipt>
  query(path: string): Eventually<unknown>
  keysOf(path: string): readonly string[] | undefined
  digest(): Eventually<Uint8Array>
  snapshot(): Eventually<Uint8Array>
  restore(snapshot: Uint8Array): Eventually<void>
  /** Returns undefined if the state machine has no migration. */
  migrate(snapshot: Uint8Array): Eventually<Uint8Array | undefined>
}

const DIGEST_BYTES = 32

/** Creates the state machine of a thread. Throws if a module does not export one. */
export async function wholeStateMethodsOf({ file, code, limits }: MachineHost): Promise<WholeStateMethods> {
  if (code.kind === 'program') return programMethods(code.program, limits)
  const factory = code.exports.default
  if (typeof factory !== 'function')
    throw new TypeError(
      'its default export is neither a class nor a function; a keyed state machine has no default export, and exports the function “apply”',
    )
  const isClass = /^class\b/.test(Function.prototype.toString.call(factory))
  const machine: unknown = isClass ? Reflect.construct(factory, []) : await factory()
  const missing = MACHINE_CALLS.find(
    (method) => typeof (machine as Record<string, unknown> | null | undefined)?.[method] !== 'function',
  )
  if (missing)
    throw new MusigError(
      'BAD_INPUT',
      `the state machine that ${file} exports is incomplete: it has no method “${missing}”`,
    )
  return moduleMethods(machine as StateMachine)
}

function moduleMethods(machine: StateMachine): WholeStateMethods {
  return {
    check(transaction) {
      const reason: unknown = requireSynchronous(machine.check(transaction))
      if (reason === undefined || reason === null) return undefined
      if (typeof reason === 'string' && reason !== '') return shorten(reason, MAX_REASON)
      throw new TypeError('the method returned neither a reason nor undefined')
    },
    apply: (transaction, position) => readReceipt(requireSynchronous(machine.apply(transaction, position))),
    query: (path) => copyAnswer(machine.query(path), MAX_RECEIPT_BYTES),
    keysOf(path) {
      const keys: unknown = requireSynchronous(machine.keysOf?.(path))
      return Array.isArray(keys) && keys.every((key) => typeof key === 'string') ? [...keys] : undefined
    },
    digest() {
      const digest = copyBytes(machine.digest())
      if (digest.length === DIGEST_BYTES) return digest
      throw new TypeError(`the method returned ${digest.length} bytes, not ${DIGEST_BYTES}`)
    },
    snapshot: () => copyBytes(machine.snapshot()),
    restore: (snapshot) => void requireSynchronous(machine.restore(snapshot)),
    migrate: (snapshot) => (machine.migrate ? copyBytes(machine.migrate(snapshot)) : undefined),
  }
}

/** Copies bytes that a module returned, because the module may modify them later. */
function copyBytes(given: unknown): Uint8Array {
  const bytes = requireSynchronous(given)
  if (!(bytes instanceof Uint8Array)) throw new TypeError('the method did not return a Uint8Array')
  return new Uint8Array(bytes)
}

function programMethods(program: Program, { stateBytes, lineBytes }: MachineLimits): WholeStateMethods {
  const snapshotLineBytes = 2 * stateBytes + lineBytes
  const hexOf = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex')
  const bytesOf = (call: StepCall, value: unknown): Uint8Array =>
    typeof value === 'string' && value.length % 2 === 0 && !/[^0-9a-f]/.test(value)
      ? new Uint8Array(Buffer.from(value, 'hex'))
      : program.rejectResponse(call, 'not lower-case hex')
  return {
    async check(transaction) {
      const value = await program.call('check', { transaction: toJson(transactionCodec, transaction) })
      if (value === undefined || value === null) return undefined
      return typeof value === 'string' && value !== ''
        ? shorten(value, MAX_REASON)
        : program.rejectResponse('check', 'neither null nor a reason')
    },
    async apply(transaction, { batchId, index, heights, txId, timeMs }) {
      const position = withTimeMs({ batchId, index, heights: Object.fromEntries(heights), txId }, timeMs)
      const value = await program.call('apply', { transaction: toJson(transactionCodec, transaction), position })
      try {
        return readReceipt(value)
      } catch (error) {
        if (Buffer.byteLength(JSON.stringify(value) ?? '') > MAX_RECEIPT_BYTES)
          throw new Error(`its receipt has more than ${MAX_RECEIPT_BYTES} bytes`)
        return program.rejectResponse('apply', messageOf(error))
      }
    },
    query: async (path) => copyAnswer((await program.call('query', { path })) ?? undefined, MAX_RECEIPT_BYTES),
    keysOf: () => undefined,
    async digest() {
      const digest = bytesOf('digest', await program.call('digest', {}))
      if (digest.length === DIGEST_BYTES) return digest
      return program.rejectResponse('digest', `${digest.length} bytes, not ${DIGEST_BYTES}`)
    },
    snapshot: async () => bytesOf('snapshot', await program.call('snapshot', {}, snapshotLineBytes)),
    restore: async (snapshot) => void (await program.call('restore', { snapshot: hexOf(snapshot) })),
    async migrate(snapshot) {
      const value = await program.call('migrate', { snapshot: hexOf(snapshot) }, snapshotLineBytes).catch((error) => {
        throw new Error(
          `${shorten(messageOf(error), 110)} (a program without a migration must answer “migrate” with the value null)`,
        )
      })
      return value === null || value === undefined ? undefined : bytesOf('migrate', value)
    },
  }
}
