/** A child process that runs a user's code, and never outlives the thread that started it. */
import { type ChildProcess, spawn } from 'node:child_process'
import { PORTABLE_RULES } from '../../../protocol/machines/state-machine-versions.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineOutput } from './machine-output.js'

/**
 * Shell script that starts a watchdog and then replaces itself with the state machine. The watchdog
 * reads from a pipe whose other end this thread holds. When the pipe closes, even after `kill -9`,
 * the watchdog kills the state machine's whole process group. If Linux runs out of memory, it
 * kills the state machine rather than the node.
 */
const SCRIPT = `(exec </dev/null >/dev/null 2>&1; read -r _ <&3; kill -KILL 0) & exec 3<&-
echo 1000 2>/dev/null >/proc/self/oom_score_adj; exec "$0" "$@"`

/** The time zone and locale of a file with portable rules. Results depend on them. */
const PORTABLE_ENVIRONMENT = { TZ: 'UTC', LC_ALL: 'C.UTF-8', LANG: 'C.UTF-8', LANGUAGE: '' }

/** How long to wait for the remaining stderr output after the process exits, in milliseconds. */
export const STDERR_DRAIN_MS = 200

export class WatchedProcess {
  readonly child: ChildProcess
  readonly #gone: Promise<unknown>
  #hasEnded = false

  /** `descriptors` get the numbers from 4 on. `onEnded` is called once, but not after `stop`. */
  constructor(
    { kind, version }: MachineCode,
    { command, descriptors = [] }: { command: string[]; descriptors?: ('pipe' | number)[] },
    private readonly output: MachineOutput,
    private readonly onEnded: (reason: string) => void,
  ) {
    const child = spawn('/bin/sh', ['-c', SCRIPT, ...command], {
      detached: true,
      cwd: kind === 'program' ? '/' : undefined,
      env: { ...process.env, ...(version >= PORTABLE_RULES && PORTABLE_ENVIRONMENT) },
      stdio: ['pipe', 'pipe', 'pipe', 'pipe', ...descriptors],
    })
    this.child = child
    this.#gone = new Promise((resolve) => child.on('exit', resolve).on('error', resolve))
    child.on('error', (error) => this.end(`could not be started: ${error.message}`))
    child.on('exit', (code, signal) =>
      this.#exited(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`),
    )
    // Ignore stream errors: they mean that the process is gone, which the exit event reports.
    for (const stream of child.stdio) stream?.on('error', () => undefined)
    child.stderr?.setEncoding('utf8').on('data', (text: string) => output.write(text))
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** Kills the process group, and resolves when the process is gone. */
  async stop(): Promise<void> {
    this.#hasEnded = true
    this.child.stdio[3]?.destroy()
    this.child.kill('SIGKILL')
    await this.#gone
  }

  /** Reports that the process can no longer be used. */
  end(how: string): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.output.flush()
    const words = this.output.lastWords
    this.onEnded(words === undefined ? how : `${how}; last stderr output: ${words}`)
  }

  #exited(how: string): void {
    const { stderr } = this.child
    if (!stderr || stderr.readableEnded) return this.end(how)
    setTimeout(() => this.end(how), STDERR_DRAIN_MS)
    stderr.once('end', () => this.end(how))
  }
}
