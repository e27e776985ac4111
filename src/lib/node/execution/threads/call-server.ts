/**
 * Loads a user's code, and serves the calls of one interface. It takes over the output and the
 * unhandled errors of its thread or process.
 */

import type { Id } from '../../../base/bytes.js'
import { MusigError, present } from '../../../base/errors.js'
import type { MachineCall } from '../../../protocol/contract/machine-status.js'
import { messageOf } from '../../../protocol/machines/untrusted-calls.js'
import { createKeyedCalls } from '../keyed/keyed-calls.js'
import { readMachineCode } from '../machine-code.js'
import { Sandbox } from '../sandbox/sandbox.js'
import { createDescribeCalls } from './describe-calls.js'
import { captureOutput, importModule, loadError } from './import-module.js'
import type { MachineHost } from './machine-host.js'
import { MachineOutput } from './machine-output.js'
import { Program } from './program.js'
import { SourceLines } from './source-lines.js'
import {
  type CallRequest,
  Progress,
  type Report,
  type ServerData,
  type StepCall,
  type ThreadInterface,
} from './thread-protocol.js'
import { createWholeStateCalls } from './whole-state-calls.js'

/** Creates the calls of each interface. An error means that the code does not implement it. */
const INTERFACES: Record<ThreadInterface, (host: MachineHost) => object | Promise<object>> = {
  'whole-state': createWholeStateCalls,
  describe: createDescribeCalls,
  keyed: createKeyedCalls,
}
const CALLS_ON_WHOLE_STATE: ReadonlySet<StepCall> = new Set(['snapshot', 'restore', 'migrateSnapshot', 'migrate'])

type Calls = Record<string, (...args: unknown[]) => unknown>

export class CallServer {
  readonly #progress: Progress
  readonly #output = new MachineOutput((line) => this.#report({ type: 'output', line }))
  readonly #program: Promise<Program> | undefined
  readonly #calls: Promise<Calls>
  #sourceLines: SourceLines | undefined
  #queue: Promise<void>
  #hasEnded = false
  #isFirstStep = true

  constructor(
    private readonly data: ServerData,
    memory: ArrayBufferLike,
    private readonly send: (report: Report) => void,
    private readonly fetchValue?: MachineHost['fetchValue'],
  ) {
    const print = (error: unknown) => this.#output.write(`${error instanceof Error ? error.stack : messageOf(error)}\n`)
    // A rejected promise is only printed. It cannot affect a receipt, and if it ended the thread
    // after the call, no transaction could be named as fatal and repaired.
    process.on('unhandledRejection', print)
    process.on('uncaughtException', (error) => {
      print(error)
      this.#end(`did not handle an error: ${messageOf(error)}`)
    })
    process.on('exit', (exitCode) => this.#end(`exited with code ${exitCode}`))
    captureOutput(this.#output)
    this.#progress = new Progress(memory)
    this.#program = data.code.kind === 'program' ? this.#startProgram() : undefined
    this.#calls = this.#load() as Promise<Calls>
    this.#queue = this.#respond(async () => void (await this.#calls))
  }

  call({ name, args }: CallRequest): void {
    this.#queue = this.#queue.then(() => this.#respond(async () => (await this.#calls)[name]?.(...args)))
  }

  /** Kills the program, if the code is one. */
  async stop(): Promise<void> {
    const program = await this.#program?.catch(() => undefined)
    await program?.stop()
  }

  async #startProgram(): Promise<Program> {
    const { code, limits } = this.data
    // A program is run from its file, which may have changed since the node started.
    await readMachineCode(code.digest, code.file)
    return new Program(code, limits, {
      output: this.#output,
      end: (reason) => this.#end(reason),
      warn: (fields, message) => this.#report({ type: 'warning', fields, message }),
    })
  }

  async #loadCode(): Promise<MachineHost['code']> {
    if (this.#program) return { kind: 'program', program: await this.#program }
    const { code } = this.data
    if (!code.sandbox) return { kind: 'module', exports: await importModule(code) }
    return new Sandbox(code, {
      print: (text) => this.#output.write(text),
      abort: (error) => {
        this.#end(`lost its sandbox: ${messageOf(error)}`)
        // This ends only the thread, and does so before a result can be published.
        return process.exit(1)
      },
    })
  }

  async #load(): Promise<object> {
    const { code, limits } = this.data
    try {
      return await INTERFACES[this.data.interface]({
        file: code.file,
        version: code.version,
        code: await this.#loadCode(),
        limits,
        callMemory: this.#progress.callMemory,
        fetchValue: (key) => present(this.fetchValue, 'a way to fetch values')(key),
        begin: (call, index = 0, txId) => this.#begin(call, index, txId),
        failed: (call, error, txId) => this.#failed(call, error, txId),
        recordOutput: () => this.#recordOutput(),
        locate: (error) => this.#lines.framesOf(error),
      })
    } catch (error) {
      throw error instanceof MusigError ? error : loadError(code.file, error)
    }
  }

  #recordOutput(): () => string[] {
    // A program's output arrives apart from its responses, and could be that of another call.
    if (this.#program) return () => []
    // The log would otherwise repeat a transaction's output for each search for its keys. Outside the
    // sandbox, the output stays in the log, because it may be the only explanation of a crash.
    return this.#output.record({ isForwarded: !this.data.code.sandbox })
  }

  #begin(call: StepCall, index: number, txId: Id | undefined): void {
    if (this.#hasEnded) throw new Error('the state machine has ended')
    const { stateMs, callMs } = this.data.limits
    const isLong = this.#isFirstStep || CALLS_ON_WHOLE_STATE.has(call)
    this.#isFirstStep = false
    this.#progress.beginStep(call, index, txId, isLong ? stateMs : callMs)
  }

  get #lines(): SourceLines {
    this.#sourceLines ??= new SourceLines(this.data.code)
    return this.#sourceLines
  }

  #failed(call: MachineCall, error: unknown, txId: Id | undefined): void {
    if (this.#hasEnded) throw error
    const frames = this.#lines.hasMap ? this.#lines.framesOf(error) : []
    const failure = { type: 'failure', call, txId: txId ?? null, frames } as const
    try {
      this.#report({ ...failure, error: error instanceof Error ? error : messageOf(error) })
    } catch {
      // The error has a cause that cannot be sent to another thread.
      this.#report({ ...failure, error: messageOf(error) })
    }
  }

  /** Runs one call, and reports its result or its error. */
  async #respond(work: () => unknown): Promise<void> {
    try {
      const value = await work()
      if (!this.#hasEnded) this.#progress.endStep()
      this.#report({ type: 'result', value })
    } catch (error) {
      if (!this.#hasEnded) this.#progress.endStep()
      const known = error instanceof MusigError ? error : undefined
      const code = known?.code ?? 'INTERNAL'
      const cause = typeof known?.cause === 'string' ? known.cause : undefined
      this.#report({ type: 'error', code, message: messageOf(error), detail: known?.detail, cause })
    }
  }

  #report(report: Report): void {
    if (!this.#hasEnded) this.send(report)
  }

  /** Reports that the state machine can no longer be used. The owner then stops the thread. */
  #end(reason: string): void {
    this.#output.flush()
    this.#report({ type: 'ended', reason })
    this.#hasEnded = true
  }
}
