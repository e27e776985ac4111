/**
 * The entry point of a machine thread. It loads a module or starts a program, and then serves the
 * calls of one interface. `machine-thread.ts` is the other side, and enforces the time limits.
 */
import { workerData } from 'node:worker_threads'
import { MusigError } from '../../base/errors.js'
import { messageOf } from '../../machines/untrusted-calls.js'
import { createKeyedCalls } from '../keyed/keyed-calls.js'
import { readMachineCode } from '../machine-code.js'
import { createDescribeCalls } from './describe-calls.js'
import { captureOutput, importModule, loadError } from './import-module.js'
import type { MachineHost } from './machine-host.js'
import { MachineOutput } from './machine-output.js'
import { Program } from './program.js'
import {
  Progress,
  type Report,
  type Request,
  type StepCall,
  type ThreadData,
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

const { code, limits, port, ...data } = workerData as ThreadData
const progress = new Progress(data.progress)
const output = new MachineOutput((line) => report({ type: 'output', line }))
let hasEnded = false
let isFirstStep = true

function report(message: Report): void {
  if (!hasEnded) port.postMessage(message)
}

/** Reports that the state machine can no longer be used. The owner then stops this thread. */
function end(reason: string): void {
  output.flush()
  report({ type: 'ended', reason })
  hasEnded = true
  progress.announceReport()
}

function hostOf(hosted: MachineHost['code']): MachineHost {
  return {
    file: code.file,
    version: code.version,
    code: hosted,
    limits,
    begin(call, index = 0, txId) {
      if (hasEnded) throw new Error('the state machine has ended')
      const isLong = isFirstStep || CALLS_ON_WHOLE_STATE.has(call)
      isFirstStep = false
      progress.beginStep(call, index, txId, isLong ? limits.stateMs : limits.callMs)
    },
    failed(call, error, txId) {
      if (hasEnded) throw error
      const failure = { type: 'failure', call, txId: txId ?? null } as const
      try {
        report({ ...failure, error: error instanceof Error ? error : messageOf(error) })
      } catch {
        // The error has a cause that cannot be sent to another thread.
        report({ ...failure, error: messageOf(error) })
      }
    },
  }
}

async function startProgram(): Promise<Program> {
  // A program is run from its file, which may have changed since the node started.
  await readMachineCode(code.digest, code.file)
  return new Program(code, limits, {
    output,
    end,
    warn: (fields, message) => report({ type: 'warning', fields, message }),
  })
}

async function stopProgram(): Promise<void> {
  const program = await starting?.catch(() => undefined)
  await program?.stop()
  process.exit()
}

async function load(): Promise<object> {
  const createCalls = INTERFACES[data.interface]
  try {
    const program = await starting
    return await createCalls(
      hostOf(program ? { kind: 'program', program } : { kind: 'module', exports: await importModule(code) }),
    )
  } catch (error) {
    throw error instanceof MusigError ? error : loadError(code.file, error)
  }
}

/** Runs one call, and reports its result or its error. */
async function respond(work: () => unknown): Promise<void> {
  try {
    const value = await work()
    if (!hasEnded) progress.endStep()
    report({ type: 'result', value })
  } catch (error) {
    if (!hasEnded) progress.endStep()
    report({ type: 'error', code: error instanceof MusigError ? error.code : 'INTERNAL', message: messageOf(error) })
  }
  progress.announceReport()
}

function printError(error: unknown): void {
  output.write(`${error instanceof Error ? error.stack : messageOf(error)}\n`)
}

// A rejected promise is only printed. It cannot affect a receipt, and if it ended the thread after
// the call, no transaction could be named as fatal and repaired.
process.on('unhandledRejection', printError)
process.on('uncaughtException', (error) => {
  printError(error)
  end(`did not handle an error: ${messageOf(error)}`)
})
process.on('exit', (exitCode) => end(`exited with code ${exitCode}`))
captureOutput(output)

const starting = code.kind === 'program' ? startProgram() : undefined
const calls = load() as Promise<Record<string, (...args: unknown[]) => unknown>>
let queue = respond(async () => void (await calls))

port.on('message', (request: Request) => {
  if (request.type === 'close') void stopProgram()
  else queue = queue.then(() => respond(async () => (await calls)[request.name]?.(...request.args)))
})
