/**
 * Runs a user's module or program in a thread of its own (decision 0018), and makes calls to that
 * thread. Calls run one at a time and in order. If the code exits, exceeds a time limit or breaks
 * its protocol, its state is unknown, so the thread ends and all further calls fail.
 */
import { closeSync, existsSync } from 'node:fs'
import { MessageChannel, type MessagePort, receiveMessageOnPort, type Worker } from 'node:worker_threads'
import { type Id, shorten } from '../../../base/bytes.js'
import { MusigError, present, reasonOf } from '../../../base/errors.js'
import type { MachineCall } from '../../../protocol/contract/machine-status.js'
import { canShareMemory, createMemory } from '../../../system/process-memory.js'
import { startThread } from '../../../system/worker-threads.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineLog } from '../state-machine-monitor.js'
import {
  type FetchedValue,
  MACHINE_LIMITS,
  type MachineLimits,
  MEMORY_BYTES,
  Progress,
  type Report,
  ReportSignal,
  type Request,
  type Step,
  type ThreadData,
  type ThreadInterface,
} from './thread-protocol.js'

export interface MachineThreadOptions {
  /** The log for the state machine's output. Without one, a module's output goes to stderr. */
  log?: MachineLog | undefined
  limits?: Partial<MachineLimits> | undefined
  /** Called when a function of the state machine threw or returned an invalid value. */
  onFailure?: (call: MachineCall, error: unknown, txId: Id | null) => void
  /** Supplies the values that the thread fetches. */
  readValue?: (key: string) => string | undefined
  /** Called once if the state machine ends the thread. It is not called for `close`. */
  onEnded?: (error: MachineEnded) => void
}

/** The error of all calls to a thread that has ended. */
export class MachineEnded extends MusigError {
  /** The message without the path of the file, for clients of the node. */
  readonly publicMessage: string

  /** `step` is undefined if the thread was closed, or ended between two calls. */
  constructor(
    file: string,
    reason: string,
    readonly step?: Step,
  ) {
    const during = step ? ` (during ${step.call}${step.txId ? ` of transaction ${step.txId}` : ''})` : ''
    const what = `${shorten(reason, 800)}${during}`
    super('MACHINE_FAILED', `the state machine ${file} ${what}`)
    this.publicMessage = `the state machine ${what}`
  }
}

type Arguments<Call> = Call extends (...args: infer List) => unknown ? List : never
type Result<Call> = Call extends (...args: never[]) => infer Value ? Awaited<Value> : never

interface PendingCall {
  resolve(value: unknown): void
  reject(error: MusigError): void
}

/**
 * How often the progress of a call is checked, in milliseconds. Time limits count these checks
 * rather than elapsed time, so that a process that was suspended does not time out when it resumes.
 */
const TICK_MS = 100
/** The stack of Node's main thread, so that a module overflows it at the same depth as there. */
const STACK_MB = 1.15
/**
 * The largest stack budget allows 32,768 frames, each of which gets 2 KiB here. The application
 * does not use the thread's heap, so a small young generation suffices.
 */
const SANDBOX_RESOURCES = { stackSizeMb: 64, maxYoungGenerationSizeMb: 12 }

export class MachineThread<Calls> {
  /** Resolves when the code is loaded. Rejects with `BAD_INPUT` or `MACHINE_FAILED`. */
  readonly ready: Promise<void>
  readonly #limits: MachineLimits
  readonly #worker: Worker
  readonly #port: MessagePort
  readonly #progress: Progress
  readonly #reports = new ReportSignal()
  readonly #hasProcess: boolean
  readonly #pending: PendingCall[] = []
  /** Runs only while a call is pending, and is all that keeps the process alive for the thread. */
  #timer: NodeJS.Timeout | undefined
  #stall = { changes: 0, ms: 0 }
  #lastOutput: string | undefined
  #ended: MachineEnded | undefined

  constructor(
    private readonly code: MachineCode,
    threadInterface: ThreadInterface,
    private readonly options: MachineThreadOptions = {},
  ) {
    const { port1, port2: port } = new MessageChannel()
    const limits = { ...MACHINE_LIMITS, ...options.limits }
    const { buffer, fd } = allocateMemory(code, options.log)
    const shared = { port, memory: fd === undefined ? buffer : fd, reports: this.#reports.buffer }
    const workerData: ThreadData = { code, interface: threadInterface, limits, ...shared }
    this.#progress = new Progress(buffer)
    this.#hasProcess = code.kind === 'program' || fd !== undefined
    this.#limits = limits
    this.#port = port1.on('message', (report: Report) => this.#onReport(report))
    this.#worker = startThread('machine-worker', {
      workerData,
      transferList: [port],
      argv: process.argv.slice(2),
      resourceLimits: code.sandbox ? SANDBOX_RESOURCES : { stackSizeMb: STACK_MB },
    })
    this.#worker.on('error', (error) => this.#onWorkerGone(`crashed: ${error.message}`))
    this.#worker.on('exit', (exitCode) => this.#onWorkerGone(`exited with code ${exitCode}`))
    if (fd !== undefined) this.#worker.on('exit', () => closeSync(fd))
    this.#worker.unref()
    this.#port.unref()
    this.ready = new Promise((resolve, reject) => this.#expect({ resolve: () => resolve(), reject }))
    // An owner need not wait for `ready`, because its calls fail with the same error.
    this.ready.catch(() => {})
  }

  /** The memory that the thread's calls see as `MachineHost.callMemory`. */
  get callMemory(): Buffer {
    return this.#progress.callMemory
  }

  get isEnded(): boolean {
    return this.#ended !== undefined
  }

  /** Makes a call. Rejects with `MachineEnded` if the thread ends first. */
  call<Name extends keyof Calls & string>(name: Name, ...args: Arguments<Calls[Name]>): Promise<Result<Calls[Name]>> {
    return new Promise((resolve, reject) => this.#send(name, args, { resolve, reject }))
  }

  /** Like `call`, but blocks this thread until all earlier calls and this one have ended. */
  callBlocking<Name extends keyof Calls & string>(name: Name, ...args: Arguments<Calls[Name]>): Result<Calls[Name]> {
    const outcomes: ({ value: unknown } | { error: MusigError })[] = []
    this.#send(name, args, {
      resolve: (value) => outcomes.push({ value }),
      reject: (error) => outcomes.push({ error }),
    })
    for (;;) {
      const seen = this.#reports.count
      this.#receiveReports()
      const [outcome] = outcomes
      if (outcome && 'error' in outcome) throw outcome.error
      if (outcome) return outcome.value as Result<Calls[Name]>
      if (!this.#reports.wait(seen, TICK_MS)) this.#tick()
    }
  }

  /** Stops the thread, together with everything that the state machine has started. */
  close(): void {
    if (!this.#ended) this.#rejectPending(this.#stop(new MachineEnded(this.code.file, 'was closed')))
  }

  #send(name: string, args: unknown[], call: PendingCall): void {
    if (this.#ended) return call.reject(this.#ended)
    this.#port.postMessage({ type: 'call', name, args } satisfies Request)
    this.#expect(call)
  }

  #expect(call: PendingCall): void {
    this.#pending.push(call)
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS)
  }

  #takePending(): PendingCall | undefined {
    if (this.#pending.length === 1) {
      clearInterval(this.#timer)
      this.#timer = undefined
    }
    return this.#pending.shift()
  }

  #tick(): void {
    // Budgets end every call in the sandbox, however slow the host is (SANDBOX-9).
    if (this.code.sandbox) return
    const { changes, step } = this.#progress
    this.#stall = { changes, ms: changes === this.#stall.changes ? this.#stall.ms + TICK_MS : 0 }
    const limitMs = step?.limitMs ?? this.#limits.stateMs
    if (this.#stall.ms < limitMs) return
    this.#receiveReports()
    if (this.#pending.length === 0 || this.#progress.changes !== changes) return
    const output = this.#lastOutput === undefined ? '' : `; last output: ${this.#lastOutput}`
    this.#end(`did not answer within ${limitMs} ms${output}`)
  }

  #receiveReports(): void {
    while (!this.#ended) {
      const received = receiveMessageOnPort(this.#port)
      if (!received) return
      this.#onReport(received.message as Report)
    }
  }

  #onReport(report: Report): void {
    if (this.#ended) return
    const { log, onFailure } = this.options
    switch (report.type) {
      case 'result':
        return this.#takePending()?.resolve(report.value)
      case 'error': {
        const { code, message, detail, cause } = report
        return this.#takePending()?.reject(new MusigError(code, message, { detail, cause }))
      }
      case 'ended':
        return this.#end(report.reason)
      case 'failure':
        if (report.error instanceof Error && report.frames.length > 0)
          report.error.stack = [report.error, ...report.frames].join('\n    at ')
        return onFailure?.(report.call, report.error, report.txId)
      case 'fetch':
        return this.#sendValue(report.key)
      case 'warning':
        return log?.warn(report.fields, report.message)
      case 'output':
        this.#lastOutput = report.line
        if (log) log.info({ event: 'machine-output', machine: report.line }, 'output from the state machine')
        else if (this.code.kind === 'module') process.stderr.write(`${report.line.replace(/\p{Cc}/gu, ' ')}\n`)
    }
  }

  /** A failure of the store ends the thread, so that it can never become a receipt. */
  #sendValue(key: string): void {
    try {
      const value = present(this.options.readValue, 'a source of values')(key)
      this.#port.postMessage({ type: 'value', value } satisfies FetchedValue)
      this.#reports.announce()
    } catch (error) {
      this.options.log?.error({ reason: reasonOf(error) }, 'cannot read a value for the state machine')
      this.#end('needs a value that the store cannot read')
    }
  }

  #onWorkerGone(reason: string): void {
    // The thread's own last report, if it made one, is the better explanation.
    this.#receiveReports()
    this.#end(reason)
  }

  #end(reason: string): void {
    if (this.#ended) return
    const error = this.#stop(new MachineEnded(this.code.file, reason, this.#progress.step))
    this.#rejectPending(error)
    this.options.onEnded?.(error)
  }

  #stop(error: MachineEnded): MachineEnded {
    this.#ended = error
    // A thread stops by itself once it has reaped its process, so no zombie remains.
    if (this.#hasProcess) this.#port.postMessage({ type: 'close' } satisfies Request)
    else void this.#worker.terminate()
    this.#port.close()
    return error
  }

  #rejectPending(error: MachineEnded): void {
    while (this.#pending.length > 0) this.#takePending()?.reject(error)
  }
}

/** The memory has a descriptor if the code is a module that must run in a process. */
function allocateMemory(
  code: MachineCode,
  log: MachineLog | undefined,
): { buffer: ArrayBuffer; fd: number } | { buffer: SharedArrayBuffer; fd?: undefined } {
  const needsProcess = code.kind === 'module' && !code.sandbox
  if (needsProcess && canShareMemory() && existsSync('/bin/sh')) return createMemory(MEMORY_BYTES)
  if (needsProcess)
    log?.warn(
      {},
      'without /bin/sh or the binary of koffi, the state machine shares the process and the time zone of this node; run the node with TZ=UTC, or use the sandbox',
    )
  return { buffer: new SharedArrayBuffer(MEMORY_BYTES) }
}
