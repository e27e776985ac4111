/**
 * What a machine thread shares with the thread that owns it: their messages, the limits, and the
 * shared memory through which the owner sees what the state machine is doing.
 */
import type { MessagePort } from 'node:worker_threads'
import type { Id } from '../../../base/bytes.js'
import type { ErrorCode, ErrorDetail } from '../../../base/errors.js'
import { MACHINE_CALLS, type MachineCall } from '../../../protocol/contract/machine-status.js'
import { MAX_RECEIPT_BYTES } from '../../../protocol/machines/receipt-validation.js'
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

/** The set of calls that a machine thread offers (`call-server.ts`). */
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

export interface ServerData {
  code: MachineCode
  interface: ThreadInterface
  limits: MachineLimits
}

/** The input of a machine thread. */
export interface ThreadData extends ServerData {
  port: MessagePort
  /** The memory of `Progress`, or its file descriptor if the module must run in a process. */
  memory: SharedArrayBuffer | number
  reports: SharedArrayBuffer
}

/** The first message to the process of a module. */
export interface ProcessData extends ServerData {
  argv: string[]
}

export type CallRequest = { type: 'call'; name: string; args: unknown[] }

/** A message to a machine thread. Only a thread that has a child process is asked to close. */
export type Request = CallRequest | { type: 'close' }

/** The response to a `fetch`, for which the thread blocks. */
export type FetchedValue = { type: 'value'; value: string | undefined }

/** A message from a machine thread. Loading and each call end in a `result` or an `error`. */
export type Report =
  | { type: 'result'; value: unknown }
  | { type: 'error'; code: ErrorCode; message: string; detail: ErrorDetail | undefined; cause: string | undefined }
  | { type: 'ended'; reason: string }
  | { type: 'failure'; call: MachineCall; error: unknown; txId: Id | null; frames: string[] }
  | { type: 'fetch'; key: string }
  | { type: 'output'; line: string }
  | { type: 'warning'; fields: object; message: string }

const CELL = { changes: 0, call: 1, index: 2, limitMs: 3, idBytes: 4 }
const CELLS = Object.keys(CELL).length
const ID_BYTES = 32
/** The size of the shared memory. Memory that is never used costs nothing. */
export const MEMORY_BYTES = 4 * 1024 * 1024

/** The shared memory. The machine thread writes it, and the owner reads it. */
export class Progress {
  /** The rest of the memory, which the calls of an interface may use. */
  readonly callMemory: Buffer
  readonly #cells: Int32Array
  readonly #txId: Buffer

  constructor(buffer: ArrayBufferLike) {
    this.#cells = new Int32Array(buffer, 0, CELLS)
    this.#txId = Buffer.from(buffer, 4 * CELLS, ID_BYTES)
    this.callMemory = Buffer.from(buffer, 4 * CELLS + ID_BYTES)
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
}

/** Wakes an owner that blocks until a call has ended, or a thread that waits for a value. */
export class ReportSignal {
  readonly #cell: Int32Array

  constructor(readonly buffer = new SharedArrayBuffer(4)) {
    this.#cell = new Int32Array(buffer)
  }

  get count(): number {
    return Atomics.load(this.#cell, 0)
  }

  announce(): void {
    Atomics.add(this.#cell, 0, 1)
    Atomics.notify(this.#cell, 0)
  }

  /** Blocks until `count` differs from `seen`. Returns false on a timeout. */
  wait(seen: number, timeoutMs: number): boolean {
    return Atomics.wait(this.#cell, 0, seen, timeoutMs) !== 'timed-out'
  }
}
