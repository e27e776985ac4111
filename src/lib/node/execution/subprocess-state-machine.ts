/**
 * Runs a state machine, written in any language, as a subprocess that reads one JSON request per
 * line and writes one JSON response per line. This file defines the content and limits of those
 * lines. State machines are synchronous, so this thread blocks until the worker thread
 * (`subprocess-state-machine-worker.ts`) has the response.
 *
 * After an unanswered call, the state of the subprocess is unknown. A subprocess that exits, times
 * out or sends an invalid response is therefore stopped permanently: all further calls fail, and
 * the signer must stop. After a restart, the signer replays its records from the beginning.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { type Id, shorten } from '../../base/bytes.js'
import { toJson } from '../../base/codec.js'
import { findChangedNumber } from '../../base/detect-ambiguous-json.js'
import { MusigError } from '../../base/errors.js'
import { type Transaction, transactionCodec } from '../../core/model/transaction.js'
import { isTooDeep, MAX_RECEIPT_BYTES, readReceipt } from '../../state-machines/receipt-validation.js'
import type { Position, Receipt, StateMachine } from '../../state-machines/state-machine.js'
import { startThread } from '../system/worker-threads.js'
import type { MachineCall, MachineLog } from './state-machine-monitor.js'
import type {
  CallMessage,
  NotificationMessage,
  ResponseMessage,
  WorkerData,
} from './subprocess-state-machine-worker.js'

export interface SubprocessOptions {
  log?: MachineLog | undefined
  /** Called once, with the fatal failure that stopped the subprocess. */
  failed: (error: MusigError) => void
  /**
   * The state machine version. In version 1, numbers that cannot be represented exactly are
   * rounded; in later versions they are errors.
   */
  version?: number
  limits?: Partial<typeof SUBPROCESS_LIMITS>
}

/** Time and size limits for a subprocess state machine. */
export const SUBPROCESS_LIMITS = {
  /** The timeout for an ordinary call, in milliseconds. */
  callMs: 10_000,
  /**
   * The timeout for the first call and for calls that transfer the whole state, in milliseconds.
   */
  stateMs: 60_000,
  /** The maximum size of a response line, in bytes: a receipt or value plus its JSON envelope. */
  lineBytes: MAX_RECEIPT_BYTES + 1024,
  /** The maximum size of a snapshot, in bytes. In a line, each byte takes two hex characters. */
  stateBytes: 64 * 1024 * 1024,
}

/** The worker thread enforces timeouts. As a fallback, this thread waits this much longer. */
const TIMEOUT_MARGIN_MS = 5_000
const DIGEST_BYTES = 32
/** The calls that return arbitrary JSON to clients. */
const JSON_RESULT_CALLS: ReadonlySet<MachineCall> = new Set(['apply', 'query'])

/**
 * A call that failed because the subprocess reported an error or its response exceeded a limit. The
 * state of the subprocess is still known, so the signer can continue.
 */
class RecoverableCallError extends Error {}

export class SubprocessMachine implements StateMachine {
  readonly #file: string
  readonly #options: SubprocessOptions
  readonly #limits: typeof SUBPROCESS_LIMITS
  readonly #worker: Worker
  readonly #calls: MessagePort
  readonly #notifications: MessagePort
  readonly #flag = new Int32Array(new SharedArrayBuffer(4))
  #isStarted = false
  #hasWarned = false
  #count = 0
  #isClosed = false
  #failure: MusigError | undefined

  /**
   * Starts the subprocess and waits for its first response. `file` is an absolute path. Throws
   * `MACHINE_FAILED` if the subprocess does not respond correctly.
   */
  static async start(file: string, options: SubprocessOptions): Promise<SubprocessMachine> {
    const machine = new SubprocessMachine(file, options)
    await machine.#waitForStart()
    machine.#probe()
    return machine
  }

  private constructor(file: string, options: SubprocessOptions) {
    const [calls, notifications] = [new MessageChannel(), new MessageChannel()]
    this.#file = file
    this.#options = options
    this.#limits = { ...SUBPROCESS_LIMITS, ...options.limits }
    this.#calls = calls.port1
    this.#notifications = notifications.port1
    const workerData: WorkerData = { file, calls: calls.port2, notifications: notifications.port2, flag: this.#flag }
    this.#worker = startThread('subprocess-state-machine-worker', {
      workerData,
      transferList: [calls.port2, notifications.port2],
    })
    this.#worker.on('error', (error) => this.#onExit(`cannot be run: ${error.message}`))
    this.#notifications.on('message', (message: NotificationMessage) => this.#onNotification(message))
  }

  check(transaction: Transaction): string | undefined {
    const value = this.#call('check', { transaction: toJson(transactionCodec, transaction) })
    if (value === undefined || value === null) return undefined
    return typeof value === 'string' && value !== ''
      ? value
      : this.#failOnInvalidResponse('check', 'neither null nor a reason')
  }

  apply(transaction: Transaction, { batchId, index, heights, txId }: Position): Receipt {
    const position = { batchId, index, heights: Object.fromEntries(heights), txId }
    const value = this.#call('apply', { transaction: toJson(transactionCodec, transaction), position }, txId)
    try {
      return readReceipt(value)
    } catch (error) {
      if (Buffer.byteLength(JSON.stringify(value) ?? '') > MAX_RECEIPT_BYTES)
        throw new RecoverableCallError(`its receipt has more than ${MAX_RECEIPT_BYTES} bytes`)
      return this.#failOnInvalidResponse('apply', error instanceof Error ? error.message : String(error), txId)
    }
  }

  query(path: string): unknown {
    return this.#call('query', { path }) ?? undefined
  }

  digest(): Uint8Array {
    return this.#digestOf(this.#call('digest', {}))
  }

  snapshot(): Uint8Array {
    const { stateMs, stateBytes, lineBytes } = this.#limits
    const value = this.#call('snapshot', {}, undefined, { timeMs: stateMs, maxBytes: 2 * stateBytes + lineBytes })
    return this.#bytesOf('snapshot', value)
  }

  restore(snapshot: Uint8Array): void {
    this.#call('restore', { snapshot: Buffer.from(snapshot).toString('hex') }, undefined, {
      timeMs: this.#limits.stateMs,
      maxBytes: this.#limits.lineBytes,
    })
  }

  /** Terminates the subprocess. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#failure ??= new MusigError('MACHINE_FAILED', `the state machine ${this.#file} was closed`)
    this.#notifications.close()
    this.#calls.close()
    // Terminating the thread closes the watchdog's pipe, and the watchdog then kills the
    // subprocess.
    void this.#worker.terminate()
  }

  #waitForStart(): Promise<void> {
    return new Promise((resolve, reject) => {
      const checkStarted = () => {
        if (this.#failure) reject(this.#failure)
        if (this.#failure || this.#isStarted) {
          this.#notifications.off('message', checkStarted)
          this.#worker.off('error', checkStarted)
          resolve()
        }
      }
      this.#notifications.on('message', checkStarted)
      this.#worker.on('error', checkStarted)
    })
  }

  /**
   * Makes the first call, to check that the subprocess follows the protocol. Afterwards, the
   * subprocess no longer keeps this process alive.
   */
  #probe(): void {
    try {
      const { stateMs, lineBytes } = this.#limits
      this.#digestOf(this.#call('digest', {}, undefined, { timeMs: stateMs, maxBytes: lineBytes }))
    } catch (error) {
      // An error response is acceptable, because it shows that the subprocess follows the protocol.
      if (!(error instanceof RecoverableCallError)) throw error
    }
    this.#worker.unref()
    this.#notifications.unref()
    this.#calls.unref()
  }

  /**
   * Makes a call and returns the value in the response. Throws `RecoverableCallError` if the
   * subprocess reports an error, and `MACHINE_FAILED` on a fatal failure.
   */
  #call(
    call: MachineCall,
    fields: object,
    txId?: Id,
    limits = { timeMs: this.#limits.callMs, maxBytes: this.#limits.lineBytes },
  ): unknown {
    if (this.#failure) throw this.#failure
    const id = ++this.#count
    const request: CallMessage = { line: `${JSON.stringify({ id, call, ...fields })}\n`, ...limits }
    const response = this.#sendAndWait(request)
    if (!response) return this.#fail(`did not answer within ${limits.timeMs} ms`, call, txId)
    if (response.type === 'ended') return this.#fail(response.reason, call, txId)
    if (response.type === 'too long')
      throw new RecoverableCallError(`its response has more than ${limits.maxBytes} bytes`)
    const { line } = response
    let read: unknown
    try {
      read = JSON.parse(line)
    } catch {
      return this.#failOnInvalidResponse(call, `not JSON: “${shorten(line, 80)}”`, txId)
    }
    if (typeof read !== 'object' || read === null || Array.isArray(read) || (read as { id?: unknown }).id !== id)
      return this.#failOnInvalidResponse(call, `not an object with "id": ${id}: “${shorten(line, 80)}”`, txId)
    const { id: _, value, error, ...rest } = read as { id: unknown; value?: unknown; error?: unknown }
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      return this.#failOnInvalidResponse(
        call,
        `unknown field “${shorten(unknown)}”; the allowed fields are id, value and error`,
        txId,
      )
    if (error === undefined && isTooDeep(value)) throw new RecoverableCallError('its response is nested too deeply')
    if (error === undefined && JSON_RESULT_CALLS.has(call)) this.#checkNumbers(line)
    if (error === undefined) return value
    if (typeof error !== 'string' || value !== undefined)
      return this.#failOnInvalidResponse(call, '“error” must be a string and must not be combined with “value”', txId)
    throw new RecoverableCallError(error)
  }

  /**
   * Checks for numbers that cannot be represented exactly. Throws `RecoverableCallError` from state
   * machine version 2 onwards, and only warns in version 1.
   */
  #checkNumbers(line: string): void {
    const number = findChangedNumber(line)
    if (number === undefined) return
    const problem = `its response contains the number ${shorten(number)}, which cannot be represented exactly; return it as a string`
    if ((this.#options.version ?? 1) > 1) throw new RecoverableCallError(problem)
    if (!this.#hasWarned) this.#options.log?.warn({ number }, `${problem}. In this cluster such numbers are rounded`)
    this.#hasWarned = true
  }

  /** Sends a call and blocks until the response arrives. Returns undefined on a timeout. */
  #sendAndWait(request: CallMessage): ResponseMessage | undefined {
    Atomics.store(this.#flag, 0, 0)
    this.#calls.postMessage(request)
    // Wait twice, because the first wait expires immediately when a suspended process resumes.
    for (let i = 0; i < 2; i++) {
      Atomics.wait(this.#flag, 0, 0, request.timeMs + TIMEOUT_MARGIN_MS)
      const response = receiveMessageOnPort(this.#calls)
      if (response) return response.message as ResponseMessage
    }
    return undefined
  }

  #digestOf(value: unknown): Uint8Array {
    const digest = this.#bytesOf('digest', value)
    return digest.length === DIGEST_BYTES
      ? digest
      : this.#failOnInvalidResponse('digest', `${digest.length} bytes, not ${DIGEST_BYTES}`)
  }

  #bytesOf(call: MachineCall, value: unknown): Uint8Array {
    if (typeof value !== 'string' || value.length % 2 !== 0 || /[^0-9a-f]/.test(value))
      return this.#failOnInvalidResponse(call, 'not lower-case hex')
    return Uint8Array.from(Buffer.from(value, 'hex'))
  }

  #failOnInvalidResponse(call: MachineCall, what: string, txId?: Id): never {
    return this.#fail(`sent an invalid response to ${call}: ${what}`, call, txId)
  }

  /** Stops the subprocess permanently, reports the failure and throws it. */
  #fail(reason: string, call?: MachineCall, txId?: Id): never {
    if (this.#failure) throw this.#failure
    const during = call === undefined ? '' : ` (during ${call}${txId === undefined ? '' : ` of transaction ${txId}`})`
    this.#failure = new MusigError(
      'MACHINE_FAILED',
      shorten(`the state machine ${this.#file} ${reason}${during}`, 1000),
    )
    // Log the pending stderr output of the subprocess before the failure.
    for (
      let notifications = receiveMessageOnPort(this.#notifications);
      notifications;
      notifications = receiveMessageOnPort(this.#notifications)
    )
      this.#onNotification(notifications.message as NotificationMessage)
    const failure = this.#failure
    this.close()
    this.#options.failed(failure)
    throw failure
  }

  #onNotification(message: NotificationMessage): void {
    switch (message.type) {
      case 'started':
        this.#isStarted = true
        return
      case 'said':
        this.#options.log?.info({ machine: message.line }, 'output from the state machine')
        return
      case 'ended':
        this.#onExit(message.reason)
        return
    }
  }

  /** Handles an exit of the subprocess while no call is in progress. */
  #onExit(reason: string): void {
    try {
      this.#fail(reason)
    } catch {
      // `#fail` has already reported the failure, and there is no caller to throw to.
    }
  }
}
