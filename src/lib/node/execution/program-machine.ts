/**
 * A state machine in another language: a program that reads a JSON object on each line and answers
 * with one. Owns the content of these lines, their limits, and waiting for answers. A state machine
 * must answer at once, so this thread sleeps until another one (`program-worker.ts`) has the
 * answer.
 *
 * If a call was not answered the program's state is unknown. So a program that ends, is too slow or
 * gives an invalid answer is stopped for good. All further calls fail, and the signer must stop.
 * When it is started again it executes its records from the beginning.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { type Id, shorten } from '../../base/bytes.js'
import { toJson } from '../../base/codec.js'
import { MusigError } from '../../base/errors.js'
import { findChangedNumber } from '../../base/json-text.js'
import { type Transaction, transactionCodec } from '../../core/model/transaction.js'
import { isTooDeep, MAX_RECEIPT_BYTES, readReceipt } from '../../machine/receipt.js'
import type { Position, Receipt, StateMachine } from '../../machine/state-machine.js'
import { startThread } from '../system/thread.js'
import type { MachineCall, MachineLog } from './machine-watch.js'
import type { AnswerMessage, CallMessage, NewsMessage, WorkerData } from './program-worker.js'

export interface ProgramOptions {
  log?: MachineLog | undefined
  /** Called once, with the failure after which nothing can go on. */
  failed: (error: MusigError) => void
  /**
   * The edition of the rules for answers. In the first one, numbers that cannot be kept exactly are
   * rounded; in later ones they are errors.
   */
  edition?: number
  limits?: Partial<typeof PROGRAM_LIMITS>
}

/** What a program may take. */
export const PROGRAM_LIMITS = {
  /** For an answer, in milliseconds. */
  callMs: 10_000,
  /** For the first answer, and for calls with the whole state, in milliseconds. */
  stateMs: 60_000,
  /** Bytes of a line: a receipt or a value, and what is around it. */
  lineBytes: MAX_RECEIPT_BYTES + 1024,
  /** Bytes of a state. A line has two characters for each. */
  stateBytes: 64 * 1024 * 1024,
}

/** How much longer this thread waits than the other one, which keeps the limit; in milliseconds. */
const BACKUP_MS = 5_000
const DIGEST_BYTES = 32
/** Calls whose answers are JSON for people and programs. */
const GIVES_JSON: ReadonlySet<MachineCall> = new Set(['apply', 'query'])

/**
 * A call that failed because the program says so, or because its answer is too large. The program's
 * state is still known.
 */
class SaidError extends Error {}

export class ProgramMachine implements StateMachine {
  readonly #file: string
  readonly #options: ProgramOptions
  readonly #limits: typeof PROGRAM_LIMITS
  readonly #worker: Worker
  readonly #calls: MessagePort
  readonly #news: MessagePort
  readonly #flag = new Int32Array(new SharedArrayBuffer(4))
  #isStarted = false
  #hasWarned = false
  #count = 0
  #isClosed = false
  #failure: MusigError | undefined

  /**
   * Starts the program and waits for its first answer. `file`: an absolute path. Errors:
   * `MACHINE_FAILED`.
   */
  static async start(file: string, options: ProgramOptions): Promise<ProgramMachine> {
    const machine = new ProgramMachine(file, options)
    await machine.#started()
    machine.#first()
    return machine
  }

  private constructor(file: string, options: ProgramOptions) {
    const [calls, news] = [new MessageChannel(), new MessageChannel()]
    this.#file = file
    this.#options = options
    this.#limits = { ...PROGRAM_LIMITS, ...options.limits }
    this.#calls = calls.port1
    this.#news = news.port1
    const workerData: WorkerData = { file, calls: calls.port2, news: news.port2, flag: this.#flag }
    this.#worker = startThread('program-worker', { workerData, transferList: [calls.port2, news.port2] })
    this.#worker.on('error', (error) => this.#ended(`cannot be run: ${error.message}`))
    this.#news.on('message', (message: NewsMessage) => this.#heard(message))
  }

  check(transaction: Transaction): string | undefined {
    const value = this.#call('check', { transaction: toJson(transactionCodec, transaction) })
    if (value === undefined || value === null) return undefined
    return typeof value === 'string' && value !== '' ? value : this.#nonsense('check', 'neither null nor a reason')
  }

  apply(transaction: Transaction, { batchId, index, heights, txId }: Position): Receipt {
    const position = { batchId, index, heights: Object.fromEntries(heights), txId }
    const value = this.#call('apply', { transaction: toJson(transactionCodec, transaction), position }, txId)
    try {
      return readReceipt(value)
    } catch (error) {
      if (Buffer.byteLength(JSON.stringify(value) ?? '') > MAX_RECEIPT_BYTES)
        throw new SaidError(`its receipt has more than ${MAX_RECEIPT_BYTES} bytes`)
      return this.#nonsense('apply', error instanceof Error ? error.message : String(error), txId)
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

  /** Ends the program. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#failure ??= new MusigError('MACHINE_FAILED', `the state machine ${this.#file} was closed`)
    this.#news.close()
    this.#calls.close()
    // Ending the thread closes the pipe that the program's watchdog reads.
    void this.#worker.terminate()
  }

  #started(): Promise<void> {
    return new Promise((resolve, reject) => {
      const look = () => {
        if (this.#failure) reject(this.#failure)
        if (this.#failure || this.#isStarted) {
          this.#news.off('message', look)
          this.#worker.off('error', look)
          resolve()
        }
      }
      this.#news.on('message', look)
      this.#worker.on('error', look)
    })
  }

  /**
   * Makes the first call, which shows whether the program follows the protocol. After it the
   * program alone does not keep this process running.
   */
  #first(): void {
    try {
      const { stateMs, lineBytes } = this.#limits
      this.#digestOf(this.#call('digest', {}, undefined, { timeMs: stateMs, maxBytes: lineBytes }))
    } catch (error) {
      // A digest that fails is allowed; the program follows the protocol.
      if (!(error instanceof SaidError)) throw error
    }
    this.#worker.unref()
    this.#news.unref()
    this.#calls.unref()
  }

  /**
   * Makes a call and gives the value of the answer. Errors: `MACHINE_FAILED`; `SaidError` if the
   * program says that it failed.
   */
  #call(
    call: MachineCall,
    fields: object,
    txId?: Id,
    limits = { timeMs: this.#limits.callMs, maxBytes: this.#limits.lineBytes },
  ): unknown {
    if (this.#failure) throw this.#failure
    const id = ++this.#count
    const asked: CallMessage = { line: `${JSON.stringify({ id, call, ...fields })}\n`, ...limits }
    const answer = this.#ask(asked)
    if (!answer) return this.#fail(`did not answer within ${limits.timeMs} ms`, call, txId)
    if (answer.type === 'ended') return this.#fail(answer.reason, call, txId)
    if (answer.type === 'too long') throw new SaidError(`its answer has more than ${limits.maxBytes} bytes`)
    const { line } = answer
    let read: unknown
    try {
      read = JSON.parse(line)
    } catch {
      return this.#nonsense(call, `no JSON: “${shorten(line, 80)}”`, txId)
    }
    if (typeof read !== 'object' || read === null || Array.isArray(read) || (read as { id?: unknown }).id !== id)
      return this.#nonsense(call, `not an object with "id": ${id}: “${shorten(line, 80)}”`, txId)
    const { id: _, value, error, ...rest } = read as { id: unknown; value?: unknown; error?: unknown }
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      return this.#nonsense(call, `with the unknown field “${shorten(unknown)}”; there are id, value and error`, txId)
    if (error === undefined && isTooDeep(value)) throw new SaidError('its answer is nested too deeply')
    if (error === undefined && GIVES_JSON.has(call)) this.#checkNumbers(line)
    if (error === undefined) return value
    if (typeof error !== 'string' || value !== undefined)
      return this.#nonsense(call, 'with an “error” that is no text, or a “value” beside it', txId)
    throw new SaidError(error)
  }

  /** Errors: `SaidError` on a number that cannot be kept exactly, from the second edition on. */
  #checkNumbers(line: string): void {
    const number = findChangedNumber(line)
    if (number === undefined) return
    const fault = `its answer has the number ${shorten(number)}, which cannot be kept exactly; let it give text`
    if ((this.#options.edition ?? 1) > 1) throw new SaidError(fault)
    if (!this.#hasWarned) this.#options.log?.warn({ number }, `${fault}. In this cluster such numbers are rounded`)
    this.#hasWarned = true
  }

  /** Sends a call and sleeps until there is an answer. */
  #ask(asked: CallMessage): AnswerMessage | undefined {
    Atomics.store(this.#flag, 0, 0)
    this.#calls.postMessage(asked)
    // Twice, for after the process was stopped by a signal the first wait is over at once.
    for (let i = 0; i < 2; i++) {
      Atomics.wait(this.#flag, 0, 0, asked.timeMs + BACKUP_MS)
      const answer = receiveMessageOnPort(this.#calls)
      if (answer) return answer.message as AnswerMessage
    }
    return undefined
  }

  #digestOf(value: unknown): Uint8Array {
    const digest = this.#bytesOf('digest', value)
    return digest.length === DIGEST_BYTES
      ? digest
      : this.#nonsense('digest', `${digest.length} bytes, not ${DIGEST_BYTES}`)
  }

  #bytesOf(call: MachineCall, value: unknown): Uint8Array {
    if (typeof value !== 'string' || value.length % 2 !== 0 || /[^0-9a-f]/.test(value))
      return this.#nonsense(call, 'no lower-case hex')
    return Uint8Array.from(Buffer.from(value, 'hex'))
  }

  #nonsense(call: MachineCall, what: string, txId?: Id): never {
    return this.#fail(`answered what is no answer to ${call}: ${what}`, call, txId)
  }

  /** Ends the program for good. */
  #fail(reason: string, call?: MachineCall, txId?: Id): never {
    if (this.#failure) throw this.#failure
    const during = call === undefined ? '' : ` (during ${call}${txId === undefined ? '' : ` of transaction ${txId}`})`
    this.#failure = new MusigError(
      'MACHINE_FAILED',
      shorten(`the state machine ${this.#file} ${reason}${during}`, 1000),
    )
    // What it reported before is logged first.
    for (let news = receiveMessageOnPort(this.#news); news; news = receiveMessageOnPort(this.#news))
      this.#heard(news.message as NewsMessage)
    const failure = this.#failure
    this.close()
    this.#options.failed(failure)
    throw failure
  }

  #heard(message: NewsMessage): void {
    switch (message.type) {
      case 'started':
        this.#isStarted = true
        return
      case 'said':
        this.#options.log?.info({ machine: message.line }, 'the state machine says')
        return
      case 'ended':
        this.#ended(message.reason)
        return
    }
  }

  /** It has ended while nobody called it: its listeners are told. */
  #ended(reason: string): void {
    try {
      this.#fail(reason)
    } catch {
      // Told.
    }
  }
}
