/**
 * The process of a state machine that is a program: starts it, exchanges lines with it, and makes
 * sure that it terminates. `program.ts` interprets the lines.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import type { MachineOutput } from './machine-output.js'

/**
 * Shell script that starts a watchdog and then replaces itself with the state machine. The watchdog
 * reads from a pipe whose other end this thread holds. When the pipe closes, even after `kill -9`,
 * the watchdog kills the state machine's whole process group.
 */
const SCRIPT = '(exec </dev/null >/dev/null 2>&1; read -r _ <&3; kill -KILL 0) & exec 3<&-; exec "$0"'

/** How long to wait for the remaining stderr output after the program exits, in milliseconds. */
const STDERR_DRAIN_MS = 200
const UTF8 = new TextDecoder('utf-8', { fatal: true })

export class ProgramProcess {
  readonly #child: ChildProcess
  readonly #gone: Promise<unknown>
  #waiting: { maxBytes: number; resolve(line: string | undefined): void } | undefined
  #chunks: Buffer[] = []
  #length = 0
  #hasEnded = false

  /** `onEnded` is called once, if the program exits or writes something that is not a response. */
  constructor(
    file: string,
    private readonly output: MachineOutput,
    private readonly onEnded: (reason: string) => void,
  ) {
    const child = spawn('/bin/sh', ['-c', SCRIPT, file], {
      detached: true,
      cwd: '/',
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
    })
    this.#child = child
    this.#gone = new Promise((resolve) => child.on('exit', resolve).on('error', resolve))
    child.on('error', (error) => this.#end(`could not be started: ${error.message}`))
    child.on('exit', (code, signal) =>
      this.#exited(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`),
    )
    // Ignore stream errors: they mean that the program is gone, which the exit event reports.
    for (const stream of child.stdio) stream?.on('error', () => undefined)
    child.stdout?.on('data', (chunk: Buffer) => this.#read(chunk))
    // Wait briefly: the program may be exiting, and its exit status is the better explanation.
    child.stdout?.on('end', () => setTimeout(() => this.#end('closed its output'), 2 * STDERR_DRAIN_MS))
    child.stderr?.setEncoding('utf8').on('data', (text: string) => output.write(text))
  }

  /**
   * Writes a line and returns the next line of the program, or undefined if that has more than
   * `maxBytes`. Never returns if the program ends.
   */
  exchange(line: string, maxBytes: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.#waiting = { maxBytes, resolve }
      this.#child.stdin?.write(`${line}\n`)
    })
  }

  /** Kills the program's process group, and resolves when the program is gone. */
  async stop(): Promise<void> {
    this.#hasEnded = true
    this.#child.stdio[3]?.destroy()
    this.#child.kill('SIGKILL')
    await this.#gone
  }

  #read(chunk: Buffer): void {
    if (this.#hasEnded) return
    const waiting = this.#waiting
    if (!waiting) return this.#end(`wrote to stdout while no call was pending: ${quoteOutput(chunk)}`)
    const at = chunk.indexOf(10)
    const length = at < 0 ? chunk.length : at
    this.#length += length
    const isTooLong = this.#length > waiting.maxBytes
    if (isTooLong) this.#chunks = []
    else this.#chunks.push(chunk.subarray(0, length))
    if (at < 0) return
    const [line, rest] = [Buffer.concat(this.#chunks), chunk.subarray(at + 1)]
    this.#chunks = []
    this.#length = 0
    this.#waiting = undefined
    if (rest.length > 0) return this.#end(`wrote more than one line: ${quoteOutput(line)} and ${quoteOutput(rest)}`)
    try {
      waiting.resolve(isTooLong ? undefined : UTF8.decode(line))
    } catch {
      this.#end(`wrote a line that is not UTF-8: ${quoteOutput(line)}`)
    }
  }

  #exited(how: string): void {
    const { stderr } = this.#child
    if (!stderr || stderr.readableEnded) return this.#end(how)
    setTimeout(() => this.#end(how), STDERR_DRAIN_MS)
    stderr.once('end', () => this.#end(how))
  }

  #end(how: string): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.output.flush()
    const words = this.output.lastWords
    this.onEnded(words === undefined ? how : `${how}; last stderr output: ${words}`)
  }
}

function quoteOutput(bytes: Buffer): string {
  const text = bytes
    .subarray(0, 60)
    .toString('latin1')
    .replace(/[^\x20-\x7e]/g, '·')
  return `“${text}${bytes.length > 60 ? '…' : ''}”`
}
