/**
 * Loads a state machine by its name in the manifest: either a built-in machine, or a custom file
 * that is named by its digest so that all signers run the same code. JavaScript modules are loaded
 * into this process; any other file runs as a subprocess (`subprocess-state-machine.ts`).
 */
import { createHash } from 'node:crypto'
import { constants } from 'node:fs'
import { access, stat } from 'node:fs/promises'
import { extname, resolve } from 'node:path'
import { shorten, toHex } from '../../base/bytes.js'
import { MusigError, shellWord } from '../../base/errors.js'
import type { Transaction } from '../../core/model/transaction.js'
import { MACHINE_NAMES, machineByName } from '../../state-machines/built-in-machines.js'
import type { StateMachine } from '../../state-machines/state-machine.js'
import { isMachineFile, newestName, parseMachineName } from '../../state-machines/state-machine-versions.js'
import { systemCode } from '../system/files-with-owner-only-permissions.js'
import { readLimited } from '../system/size-limited-read.js'
import { startThread } from '../system/worker-threads.js'
import { MachineHistory } from './state-digest-history.js'
import { GuardedMachine, requireSynchronous } from './state-machine-error-handling.js'
import { MACHINE_CALLS, type MachineLog, MachineMonitor } from './state-machine-monitor.js'
import { SubprocessMachine } from './subprocess-state-machine.js'

/** The input of the worker thread that test-loads a state machine module. */
export interface TrialData {
  name: string
  file: string
}

/** The error from test-loading a module, or null if the module creates a valid state machine. */
export type TrialResult = Pick<MusigError, 'code' | 'message'> | null

/** A running state machine, with its monitor. */
export interface LoadedMachine extends StateMachine {
  readonly watch: MachineMonitor
  /**
   * Admission check: returns the reason why a client must write a valid transaction differently, or
   * undefined. Only some built-in state machines have one.
   */
  readonly objection?: ((transaction: Transaction) => string | undefined) | undefined
  /**
   * Returns a snapshot to send to another node, or undefined if the state machine fails to create
   * one; such a failure must not stop this process. Absent on machines whose snapshots never fail.
   */
  offer?(): Uint8Array | undefined
  /**
   * Called at each garbage-collection epoch under retention, with its cut-off time in Unix seconds.
   * Only the built-in document store has something to discard.
   */
  collectGarbage?(time: number): void
  /** Stops the state machine's process or thread. */
  close(): void
}

export interface LoadOptions {
  /** The log for state machine failures and for the stderr output of a subprocess. */
  log?: MachineLog | undefined
  /**
   * Called with a failure after which the state machine cannot be trusted. The process must exit.
   */
  failed?: (error: MusigError) => void
}

/** The maximum size of a state machine file, in bytes. */
const MAX_FILE_BYTES = 64 * 1024 * 1024
const MODULE_EXTENSIONS = new Set(['.js', '.mjs'])
/** File extensions that must first be converted to an ES module, with the advice for each. */
const UNSUPPORTED_EXTENSIONS: ReadonlyMap<string, string> = new Map([
  ...['.ts', '.mts', '.cts', '.tsx', '.jsx'].map(
    (extension) => [extension, 'is not JavaScript yet: build it, and pass the .js file'] as const,
  ),
  ['.cjs', 'is CommonJS; a state machine is an ES module (.js, .mjs) with a default export'],
])
let modules = 0

/**
 * Returns the name of the state machine in a file, which is the file's digest. The file must
 * contain all of the machine's code. Throws `NOT_FOUND` or `BAD_INPUT`.
 */
export async function machineFileName(file: string): Promise<string> {
  return nameOf(await read(file))
}

/**
 * Returns the name for the manifest of a new cluster, with the newest state machine version. Throws
 * `NOT_FOUND` or `BAD_INPUT`.
 */
export async function newMachineName(file: string): Promise<string> {
  const name = await machineFileName(file)
  return (await kindOf(file)) === 'module' ? name : newestName(name)
}

/** Like `newMachineName`, but first checks that the file provides a working state machine. */
export async function checkMachineFile(file: string): Promise<string> {
  const name = await newMachineName(file)
  if ((await kindOf(file)) === 'module') {
    await tryModule(name, file)
    return name
  }
  try {
    const machine = await loadMachine(name, file)
    machine.close()
  } catch (error) {
    // No state can be lost yet, so report the failure as bad input.
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED')
      throw new MusigError('BAD_INPUT', error.message, { cause: error })
    throw error
  }
  return name
}

/**
 * Test-loads a module in a separate thread, and then terminates the thread with anything that the
 * module started. The module's output goes to stderr. Throws the same errors as `loadMachine`.
 */
async function tryModule(name: string, file: string): Promise<void> {
  const workerData: TrialData = { name, file }
  const thread = startThread('test-load-state-machine-worker', { workerData, stdout: true })
  thread.stdout.pipe(process.stderr, { end: false })
  try {
    const result = await new Promise<TrialResult>((resolve, reject) => {
      thread.once('message', resolve).once('error', reject)
      thread.once('exit', (code) =>
        reject(
          new MusigError('BAD_INPUT', `cannot load a state machine from ${file}: the module exited with code ${code}`),
        ),
      )
    })
    if (result) throw new MusigError(result.code, result.message)
  } finally {
    await thread.terminate()
  }
}

/**
 * Starts a state machine by its name in the manifest. A module's default export is a class or a
 * factory function. Any other file is run as a subprocess that reads and writes JSON lines. Throws
 * `BAD_INPUT` or `NOT_FOUND` if the file is missing, does not match the manifest or provides no
 * state machine, and `MACHINE_FAILED` if a subprocess does not respond.
 */
export async function loadMachine(
  name: string,
  file?: string,
  { log, failed = () => {} }: LoadOptions = {},
): Promise<LoadedMachine> {
  const { machine: wanted, version } = parseMachineName(name)
  if (file === undefined) {
    if (isMachineFile(name))
      throw new MusigError(
        'BAD_INPUT',
        `the manifest names a custom state machine by its file digest, ${name}: pass that file with --machine-file`,
      )
    return Object.assign(machineByName(name), { watch: new MachineMonitor(wanted, undefined, log), close: () => {} })
  }
  if (MACHINE_NAMES.includes(wanted))
    throw new MusigError(
      'BAD_INPUT',
      `the manifest specifies the built-in state machine ${wanted}; do not pass ${file}`,
    )
  const content = await read(file)
  const found = nameOf(content)
  if (found !== wanted)
    throw new MusigError(
      'BAD_INPUT',
      `${file} is not the state machine of the manifest: its digest is ${found}, not ${wanted}`,
    )
  const kind = await kindOf(file)
  const machine =
    kind === 'module'
      ? await fromModule(file, content)
      : await SubprocessMachine.start(resolve(file), { log, failed, version })
  const watch = new MachineMonitor(wanted, new MachineHistory(digestOf(machine)), log)
  return new GuardedMachine(machine, watch, failed, () => {
    if (machine instanceof SubprocessMachine) machine.close()
  })
}

async function read(file: string): Promise<Uint8Array> {
  try {
    const status = await stat(file)
    if (status.isDirectory()) throw new MusigError('BAD_INPUT', `${file} is a folder, not the file of a state machine`)
    if (status.size > MAX_FILE_BYTES)
      throw new MusigError(
        'BAD_INPUT',
        `${file} has ${status.size} bytes; the limit for a state machine file is ${MAX_FILE_BYTES}`,
      )
    return await readLimited(file, MAX_FILE_BYTES)
  } catch (error) {
    if (error instanceof MusigError) throw error
    // A pipe or a device has no size until it is read.
    if (systemCode(error) === 'EFBIG')
      throw new MusigError('BAD_INPUT', `the state machine ${file} is larger than ${MAX_FILE_BYTES} bytes`)
    const reason =
      systemCode(error) === 'ENOENT' ? 'does not exist' : `cannot be read (${systemCode(error) ?? 'unknown error'})`
    throw new MusigError('NOT_FOUND', `the state machine ${file} ${reason}`, { cause: error })
  }
}

function nameOf(content: Uint8Array): string {
  return `sha256:${createHash('sha256').update(content).digest('hex')}`
}

/**
 * Determines whether a file is an ES module or an executable. Throws `BAD_INPUT` if it is neither.
 */
async function kindOf(file: string): Promise<'module' | 'program'> {
  const extension = extname(file).toLowerCase()
  if (MODULE_EXTENSIONS.has(extension)) return 'module'
  const reason = UNSUPPORTED_EXTENSIONS.get(extension)
  if (reason !== undefined) throw new MusigError('BAD_INPUT', `${file} ${reason}`)
  try {
    await access(file, constants.X_OK)
    return 'program'
  } catch {
    throw new MusigError(
      'BAD_INPUT',
      `${file} is not a JavaScript module (.js, .mjs), so it must run as a subprocess, but it is not executable; run: chmod +x ${shellWord(file)}`,
    )
  }
}

/** Creates the state machine that a module exports. Throws `BAD_INPUT` if there is none. */
async function fromModule(file: string, content: Uint8Array): Promise<StateMachine> {
  let machine: unknown
  try {
    const { default: factory } = await import(moduleUrl(file, content))
    if (typeof factory !== 'function') throw new TypeError('its default export is neither a class nor a function')
    machine = /^class\b/.test(Function.prototype.toString.call(factory)) ? new factory() : await factory()
  } catch (error) {
    throw new MusigError('BAD_INPUT', `cannot load a state machine from ${file}: ${reasonOf(error, file)}`, {
      cause: error,
    })
  }
  const missing = MACHINE_CALLS.find(
    (method) => typeof (machine as Record<string, unknown> | null | undefined)?.[method] !== 'function',
  )
  if (missing)
    throw new MusigError(
      'BAD_INPUT',
      `the state machine that ${file} exports is incomplete: it has no method “${missing}”`,
    )
  return machine as StateMachine
}

/**
 * Returns a module's content as a data URL. This guarantees that the code that runs matches the
 * digest, that it can import only Node's built-in modules, and that each state machine has its own
 * module variables even if signers share a process.
 */
function moduleUrl(file: string, content: Uint8Array): string {
  const named = Buffer.concat([content, Buffer.from(`\n//# sourceURL=${encodeURI(resolve(file))}?${++modules}\n`)])
  return `data:text/javascript;base64,${named.toString('base64')}`
}

function reasonOf(error: unknown, file: string): string {
  const message = error instanceof Error ? error.message : String(error)
  const specifier = /Failed to resolve module specifier "([^"]{1,200})"/.exec(message)?.[1]
  if (specifier !== undefined)
    return `it imports “${specifier}”, but the manifest’s digest covers only one file: bundle it (npx esbuild ${file} --bundle --format=esm --platform=node)`
  if (error instanceof SyntaxError) return `${message} (node --check ${file} may show where)`
  return shorten(message, 200)
}

/** Returns the digest of a new state machine, or zeros if the machine fails to compute one. */
function digestOf(machine: StateMachine): string {
  try {
    return toHex(requireSynchronous(machine.digest()))
  } catch (error) {
    if (error instanceof MusigError && error.code === 'MACHINE_FAILED') throw error
    return '00'.repeat(32)
  }
}
