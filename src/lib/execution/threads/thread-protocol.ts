/**
 * What a machine thread shares with the thread that owns it: their messages, the limits, and the
 * shared memory through which the owner sees what the state machine is doing.
 */
import type { MessagePort } from 'node:worker_threads'
import type { Id } from '../../base/bytes.js'
import type { ErrorCode } from '../../base/errors.js'
import { MACHINE_CALLS, type MachineCall } from '../../contract/machine-status.js'
import { MAX_RECEIPT_BYTES } from '../../machines/receipt-validation.js'
import type { MachineCode } from '../machine-code.js'

/** Time and size limits for a custom state machine. */
export const MACHINE_LIMITS = {
  /** The timeout for an ordinary call, in milliseconds. */
  callMs: 10_000,
  /** The timeout for the first call and for calls on the whole state, in milliseconds. */
  stateMs: 60_000,
  /** The maximum size of a program's response, in bytes: a receipt or value in its envelope. */
  lineBytes: MAX_RECEIPT_BYTES + 1024,
  /** The maximum size of a program's snapshot, in bytes. Each byte takes two hex characters. */
  stateBytes: 64 * 1024 * 1024,
}
export type MachineLimits = typeof MACHINE_LIMITS

/** The set of calls that a machine thread offers (`machine-worker.ts`). */
export type ThreadInterface = 'whole-state' | 'describe' | 'keyed'

const STEP_CALLS = [...MACHINE_CALLS, 'keysOf', 'migrate', 'migrateSnapshot', 'describe'] as const
/** The name of a function of a state machine. */
export type StepCall = (typeof STEP_CALLS)[number]

/** One call of the user's code. A call to a machine thread may consist of many steps. */
export interface Step {
  call: StepCall
  /** Which item of the thread's call the step works on. */
  index: number
  txId: Id | undefined
}

/** The input of a machine thread. */
export interface ThreadData {
  code: MachineCode
  interface: ThreadInterface
  limits: MachineLimits
  port: MessagePort
  progress: SharedArrayBuffer
}

/** A message to a machine thread. Only a thread that runs a program is asked to close. */
export type Request = { type: 'call'; name: string; args: unknown[] } | { type: 'close' }

/** A message from a machine thread. Loading and each call end in a `result` or an `error`. */
export type Report =
  | { type: 'result'; value: unknown }
  | { type: 'error'; code: ErrorCode; message: string }
  | { type: 'ended'; reason: string }
  | { type: 'failure'; call: MachineCall; error: unknown; txId: Id | null }
  | { type: 'output'; line: string }
  | { type: 'warning'; fields: object; message: string }

const CELL = { reports: 0, changes: 1, call: 2, index: 3, limitMs: 4, idBytes: 5 }
const CELLS = Object.keys(CELL).length
const ID_BYTES = 32

/** The shared memory. The machine thread writes it, and the owner reads it. */
export class Progress {
  readonly #cells: Int32Array
  readonly #txId: Buffer

  constructor(readonly buffer = new SharedArrayBuffer(4 * CELLS + ID_BYTES)) {
    this.#cells = new Int32Array(buffer, 0, CELLS)
    this.#txId = Buffer.from(buffer, 4 * CELLS)
  }

  beginStep(call: StepCall, index: number, txId: Id | undefined, limitMs: number): void {
    this.#cells[CELL.call] = STEP_CALLS.indexOf(call) + 1
    this.#cells[CELL.index] = index
    this.#cells[CELL.limitMs] = limitMs
    this.#cells[CELL.idBytes] = txId === undefined ? 0 : this.#txId.write(txId, 'hex')
    Atomics.add(this.#cells, CELL.changes, 1)
  }

  endStep(): void {
    this.#cells[CELL.call] = 0
    Atomics.add(this.#cells, CELL.changes, 1)
  }

  /** A number that changes whenever a step begins or ends. */
  get changes(): number {
    return Atomics.load(this.#cells, CELL.changes)
  }

  /** The step that is running, with its time limit. */
  get step(): (Step & { limitMs: number }) | undefined {
    const cell = (name: keyof typeof CELL) => Atomics.load(this.#cells, CELL[name])
    const call = STEP_CALLS[cell('call') - 1]
    const txId = this.#txId.toString('hex', 0, cell('idBytes')) || undefined
    return call && { call, index: cell('index'), txId, limitMs: cell('limitMs') }
  }

  /** A number that changes whenever a call has ended. */
  get reports(): number {
    return Atomics.load(this.#cells, CELL.reports)
  }

  /** Wakes an owner that blocks in `waitForReport`. */
  announceReport(): void {
    Atomics.add(this.#cells, CELL.reports, 1)
    Atomics.notify(this.#cells, CELL.reports)
  }

  /** Blocks until `reports` differs from `seen`. Returns false on a timeout. */
  waitForReport(seen: number, timeoutMs: number): boolean {
    return Atomics.wait(this.#cells, CELL.reports, seen, timeoutMs) !== 'timed-out'
  }
}
