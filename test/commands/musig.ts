/**
 * Runs the built command line in its own state folder, and keeps all its output. The first use of
 * each topic, and in the long tests of each command, is a separate process, which shows that the
 * command starts, prints everything and exits. Later uses run in the test's process, which takes a
 * hundredth of the time.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import type * as Oclif from '@oclif/core'
import * as assert from 'uvu/assert'
import { isLongRun } from '../long-run.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
export const BIN = fileURLToPath(new URL('../../bin/run.js', import.meta.url))
/** The same oclif instance that the built commands use. */
const { Config, Errors, run, settings } = (
  (await import(new URL('../../dist/oclif.js', import.meta.url).href)) as { default: typeof Oclif }
).default
/**
 * Stops a command that hangs. It is far above the time that any command takes on a busy machine.
 */
const TIME_LIMIT_MS = 100_000
const STOP_AFTER_MS = 500
/**
 * How long the output of a command stays unread after its Ctrl-C. The command must not exit with
 * unwritten lines.
 */
const UNREAD_MS = 300
/** The first words of two-word commands. */
const TOPICS = new Set(['access', 'cluster', 'inspect', 'keys', 'machine', 'manifest', 'sim', 'state', 'tx', 'verify'])

/** What a command printed, and its exit code. */
export interface Outcome {
  code: number
  stdout: string
  stderr: string
}

/** The document on stdout. */
export function jsonOf(outcome: Outcome): Record<string, unknown> {
  return JSON.parse(outcome.stdout) as Record<string, unknown>
}

/**
 * Whether a command succeeded. `cluster status` exits with 1 for a cluster without a quorum, which
 * also counts.
 */
export function endedWell(args: readonly string[], { code }: Outcome): boolean {
  return code === 0 || (code === 1 && args.includes('status'))
}

/** A state folder, the commands run in it and everything they printed together. */
export class Bench {
  readonly folder = mkdtempSync(join(tmpdir(), 'musig-commands-'))
  readonly home = join(this.folder, 'home')
  /** All output so far, for tests that search it for secrets. */
  printed = ''

  /**
   * Runs `musig ARGS`; `input` is its stdin. A new small cluster is started in one shared process
   * unless ARGS has `--pack`. `process` and `here` run their arguments unchanged.
   */
  async musig(args: readonly string[], { input = '' }: { input?: string | Uint8Array } = {}): Promise<Outcome> {
    const words = [...args, ...sharedProcessFlag(args, this.home)]
    return isFirst(args) ? this.process(words, { input }) : this.here(words, input)
  }

  /**
   * Runs `musig ARGS` as a separate process, concurrently with the test and with extra environment
   * variables. The process gets a Ctrl-C `stopAfterMs` (default: half a second) after its output
   * matches `stopAt`. `printed` is called with all of stdout whenever there is more, and the Ctrl-C
   * waits for the promise that it returns.
   */
  async process(
    args: readonly string[],
    {
      input = '',
      env = {},
      stopAt,
      stopAfterMs = STOP_AFTER_MS,
      printed,
      limitMs = TIME_LIMIT_MS,
    }: {
      input?: string | Uint8Array
      env?: Record<string, string>
      stopAt?: RegExp
      stopAfterMs?: number
      printed?: (stdout: string) => unknown
      limitMs?: number
    } = {},
  ): Promise<Outcome> {
    const { MUSIG_PASSPHRASE_FILE: _, COLUMNS: _width, ...inherited } = process.env
    const child = spawn(process.execPath, [BIN, ...args], {
      env: { ...inherited, NO_COLOR: '1', MUSIG_HOME: this.home, ...env },
      timeout: limitMs,
      stdio: ['pipe', 'pipe', 'pipe'],
    })
    const outcome: Outcome = { code: -1, stdout: '', stderr: '' }
    const reactions: unknown[] = []
    const stopIf = (text: string) => {
      if (stopAt?.test(text)) setTimeout(() => void Promise.allSettled(reactions).then(stop), stopAfterMs)
    }
    const stop = () => {
      child.kill('SIGINT')
      child.stdout.pause()
      setTimeout(() => child.stdout.resume(), UNREAD_MS)
    }
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      outcome.stdout += text
      stopIf(text)
      reactions.push(printed?.(outcome.stdout))
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      outcome.stderr += text
      stopIf(text)
    })
    // A command that does not read its stdin may be gone before it is written.
    child.stdin.on('error', () => undefined)
    child.stdin.end(input)
    outcome.code = await new Promise((resolve, reject) =>
      child.on('close', (code) => resolve(code ?? -1)).on('error', reject),
    )
    this.printed += outcome.stdout + outcome.stderr
    return outcome
  }

  /** Runs `musig ARGS` in this process, also the first time. */
  async here(args: readonly string[], input: string | Uint8Array = ''): Promise<Outcome> {
    const outcome = await runHere(args, this.home, input)
    this.printed += outcome.stdout + outcome.stderr
    return outcome
  }

  /**
   * Asserts that a command fails with this exit code, one JSON document with the error code on
   * stdout, and a one-line reason. The command always runs in this process.
   */
  async refused(args: readonly string[], exitCode: number, code: string, reason: RegExp, input = ''): Promise<void> {
    const outcome = await this.here([...args, '--json'], input)
    assert.is(outcome.code, exitCode, `musig ${args.join(' ')}: ${outcome.stdout}${outcome.stderr}`)
    const { schema, error } = jsonOf(outcome)
    assert.is(schema, 1)
    assert.is((error as { code: string }).code, code, JSON.stringify(error))
    assert.match((error as { message: string }).message, reason)
    assert.not.match((error as { message: string }).message, /\n/)
  }

  /** Writes a file in the bench's folder, by default with mode 0600. */
  file(name: string, content: string, mode = 0o600): string {
    const path = join(this.folder, name)
    writeFileSync(path, content, { mode })
    return path
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true })
  }
}

/**
 * The `--pack` flag for a `cluster up` that creates a small cluster with a built-in state machine.
 * One shared process starts several times faster than the default of one process per signer.
 */
function sharedProcessFlag(args: readonly string[], home: string): string[] {
  const flag = (name: string) => (args.includes(name) ? args[args.indexOf(name) + 1] : undefined)
  if (args[0] !== 'cluster' || args[1] !== 'up' || args.includes('--pack')) return []
  const count = flag('-n') ?? '7'
  const hasOwnMachine = flag('--machine')?.includes('/')
  const exists = existsSync(join(home, 'clusters', flag('--cluster') ?? 'default', 'cluster.json'))
  return exists || hasOwnMachine || !/^[2-8]$/.test(count) ? [] : ['--pack', count]
}

/** Holds one folder for each command that has already run as a process. All test files share it. */
const started = process.env['MUSIG_TEST_SHARED'] ?? mkdtempSync(join(tmpdir(), 'musig-started-'))
if (!process.env['MUSIG_TEST_SHARED']) process.once('exit', () => rmSync(started, { recursive: true, force: true }))

/** Whether a topic, or in the long tests a command, runs for the first time. */
function isFirst([topic = '', word = '']: readonly string[]): boolean {
  const command = isLongRun && TOPICS.has(topic) ? `${topic} ${word}` : topic
  return mkdirSync(join(started, `started-${encodeURIComponent(command)}`), { recursive: true }) !== undefined
}

/** Resolves when all earlier commands have ended, so that only one command prints at a time. */
let turn: Promise<unknown> = Promise.resolve()

/** Runs a command in this process, as bin/run.js would. */
function runHere(args: readonly string[], home: string, input: string | Uint8Array): Promise<Outcome> {
  const outcome = turn.then(() => captured(args, home, input))
  turn = outcome.catch(() => undefined)
  return outcome
}

let config: Promise<Oclif.Config> | undefined

async function captured(args: readonly string[], home: string, input: string | Uint8Array): Promise<Outcome> {
  settings.enableAutoTranspile = false
  config ??= Config.load({ root: ROOT })
  const loaded = await config
  const outcome: Outcome = { code: 0, stdout: '', stderr: '' }
  const { env, exitCode } = process
  const stdin = Object.getOwnPropertyDescriptor(process, 'stdin') ?? {}
  const writers = [process.stdout, process.stderr].map((stream) => ({ stream, write: stream.write }))
  const { MUSIG_PASSPHRASE_FILE: _, COLUMNS: _width, ...inherited } = env
  process.env = { ...inherited, NO_COLOR: '1', MUSIG_HOME: home }
  process.exitCode = undefined
  Object.defineProperty(process, 'stdin', {
    value: Readable.from(input === '' ? [] : [Buffer.from(input)]),
    configurable: true,
  })
  process.stdout.write = (text: string | Uint8Array) => keep('stdout', text)
  process.stderr.write = (text: string | Uint8Array) => keep('stderr', text)
  function keep(name: 'stdout' | 'stderr', text: string | Uint8Array): boolean {
    outcome[name] += typeof text === 'string' ? text : Buffer.from(text).toString()
    return true
  }
  try {
    await run([...args], loaded)
    outcome.code = Number(process.exitCode ?? 0)
  } catch (error) {
    if (!(error instanceof Errors.CLIError)) throw error
    outcome.code = error.oclif.exit ?? -1
  } finally {
    for (const { stream, write } of writers) stream.write = write
    Object.defineProperty(process, 'stdin', stdin)
    process.env = env
    process.exitCode = exitCode
  }
  return outcome
}
