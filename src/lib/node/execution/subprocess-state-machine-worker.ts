/**
 * Worker thread that manages a subprocess state machine: starts the subprocess, writes calls, reads
 * responses, and makes sure that the subprocess terminates. The signer's thread blocks while it
 * waits for a response, so timeouts and stderr are handled here. `subprocess-state-machine.ts`
 * interprets the lines.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { type MessagePort, workerData } from 'node:worker_threads'

/** The input of the worker thread. */
export interface WorkerData {
  file: string
  calls: MessagePort
  notifications: MessagePort
  /** One shared cell, set to 1 when a response is available in `calls`. */
  flag: Int32Array
}

/** A call to the subprocess: one complete line, and the limits for the response. */
export interface CallMessage {
  line: string
  maxBytes: number
  timeMs: number
}

/**
 * The result of a call. `too long` means that the response was dropped. This does not stop the
 * signer, because a client's transaction or query may have caused it.
 */
export type ResponseMessage = { type: 'line'; line: string } | { type: 'too long' } | { type: 'ended'; reason: string }

/** Messages from the worker that are not responses to a call. */
export type NotificationMessage =
  | { type: 'started' }
  | { type: 'said'; line: string }
  | { type: 'ended'; reason: string }

/**
 * Shell script that starts a watchdog and then replaces itself with the state machine. The watchdog
 * reads from a pipe whose other end this thread holds. When the thread is gone, even after `kill
 * -9`, the watchdog kills the state machine's whole process group.
 */
const SCRIPT = '(exec </dev/null >/dev/null 2>&1; read -r _ <&3; kill -KILL 0) & exec 3<&-; exec "$0"'

/**
 * A response is still accepted this many milliseconds after the timeout, because the timers of a
 * suspended process expire as soon as it resumes.
 */
const GRACE_MS = 500
/** How long to wait for the remaining stderr output after the subprocess exits, in milliseconds. */
const STDERR_DRAIN_MS = 200
/** The maximum number of stderr lines forwarded per STDERR_WINDOW_MS, and their maximum length. */
const MAX_STDERR_LINES = 100
const STDERR_WINDOW_MS = 5_000
const MAX_STDERR_CHARACTERS = 500
/** How many of the last lines of stderr are searched for an error. */
const LAST_LINES = 10

class Subprocess {
  readonly #child: ChildProcess
  readonly #notifications: MessagePort
  readonly #calls: MessagePort
  readonly #flag: Int32Array
  #waiting: { maxBytes: number; timer: NodeJS.Timeout } | undefined
  #chunks: Buffer[] = []
  #length = 0
  #reason: string | undefined
  #line = ''
  #recentStderr: string[] = []
  #window = { since: 0, lines: 0, dropped: 0 }

  constructor({ file, calls, notifications, flag }: WorkerData) {
    this.#calls = calls
    this.#notifications = notifications
    this.#flag = flag
    const child = spawn('/bin/sh', ['-c', SCRIPT, file], {
      detached: true,
      cwd: '/',
      stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
    })
    this.#child = child
    child.on('error', (error) => this.#end(`could not be started: ${error.message}`))
    child.on('exit', (code, signal) =>
      this.#exited(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`),
    )
    // Ignore stream errors: they mean that the subprocess is gone, which the exit event reports.
    for (const stream of child.stdio) stream?.on('error', () => undefined)
    child.stdout?.on('data', (chunk: Buffer) => this.#read(chunk))
    // Wait briefly: the subprocess may be exiting, and its exit status is the better explanation.
    child.stdout?.on('end', () => setTimeout(() => this.#end('closed its output'), 2 * STDERR_DRAIN_MS))
    child.stderr?.setEncoding('utf8').on('data', (text: string) => this.#onStderr(text))
    calls.on('message', (call: CallMessage) => this.#call(call))
    if (child.pid !== undefined) this.#notify({ type: 'started' })
  }

  #call({ line, maxBytes, timeMs }: CallMessage): void {
    if (this.#reason !== undefined) {
      this.#respond({ type: 'ended', reason: this.#reason })
      return
    }
    const late = () => this.#end(`did not answer within ${timeMs} ms`)
    const timer = setTimeout(() => {
      if (this.#waiting) this.#waiting.timer = setTimeout(late, GRACE_MS)
    }, timeMs)
    this.#waiting = { maxBytes, timer }
    this.#child.stdin?.write(line)
  }

  #read(chunk: Buffer): void {
    if (this.#reason !== undefined) return
    if (!this.#waiting) return this.#end(`wrote to stdout while no call was pending: ${quoteOutput(chunk)}`)
    const at = chunk.indexOf(10)
    const length = at < 0 ? chunk.length : at
    this.#length += length
    const isTooLong = this.#length > this.#waiting.maxBytes
    if (isTooLong) this.#chunks = []
    else this.#chunks.push(chunk.subarray(0, length))
    if (at < 0) return
    const line = Buffer.concat(this.#chunks)
    this.#chunks = []
    this.#length = 0
    this.#onLine(line, chunk.subarray(at + 1), isTooLong)
  }

  #onLine(line: Buffer, rest: Buffer, isTooLong: boolean): void {
    if (rest.length > 0) return this.#end(`wrote more than one line: ${quoteOutput(line)} and ${quoteOutput(rest)}`)
    if (isTooLong) return this.#respond({ type: 'too long' })
    let text: string
    try {
      text = new TextDecoder('utf-8', { fatal: true }).decode(line)
    } catch {
      return this.#end(`wrote a line that is not UTF-8: ${quoteOutput(line)}`)
    }
    this.#respond({ type: 'line', line: text })
  }

  #exited(how: string): void {
    const { stderr } = this.#child
    if (!stderr || stderr.readableEnded) return this.#end(how)
    setTimeout(() => this.#end(how), STDERR_DRAIN_MS)
    stderr.once('end', () => this.#end(how))
  }

  /** Reports the failure and ignores the subprocess from now on. The main thread terminates it. */
  #end(how: string): void {
    if (this.#reason !== undefined) return
    if (this.#line !== '') this.#onStderr('\n')
    // Some languages print further lines after the line that contains the error.
    const words =
      this.#recentStderr.findLast((line) => /error|exception|panic/i.test(line)) ?? this.#recentStderr.at(-1)
    this.#reason = words === undefined ? how : `${how}; last stderr output: ${words}`
    if (this.#waiting) this.#respond({ type: 'ended', reason: this.#reason })
    else this.#notify({ type: 'ended', reason: this.#reason })
  }

  #respond(message: ResponseMessage): void {
    clearTimeout(this.#waiting?.timer)
    this.#waiting = undefined
    this.#calls.postMessage(message)
    Atomics.store(this.#flag, 0, 1)
    Atomics.notify(this.#flag, 0)
  }

  #onStderr(text: string): void {
    const lines = (this.#line + text).split('\n')
    this.#line = (lines.pop() ?? '').slice(0, MAX_STDERR_CHARACTERS)
    for (const line of lines) {
      const words = line.trimEnd().slice(0, MAX_STDERR_CHARACTERS)
      if (words === '') continue
      this.#recentStderr = [...this.#recentStderr.slice(1 - LAST_LINES), words.trim()]
      this.#forwardStderr(words)
    }
  }

  #forwardStderr(line: string): void {
    const now = performance.now()
    const { dropped } = this.#window
    if (now - this.#window.since > STDERR_WINDOW_MS) {
      this.#window = { since: now, lines: 0, dropped: 0 }
      if (dropped > 0) this.#notify({ type: 'said', line: `(${dropped} more lines were omitted)` })
    }
    if (this.#window.lines++ < MAX_STDERR_LINES) this.#notify({ type: 'said', line })
    else this.#window.dropped++
  }

  #notify(message: NotificationMessage): void {
    this.#notifications.postMessage(message)
  }
}

function quoteOutput(bytes: Buffer): string {
  const text = bytes
    .subarray(0, 60)
    .toString('latin1')
    .replace(/[^\x20-\x7e]/g, '·')
  return `“${text}${bytes.length > 60 ? '…' : ''}”`
}

new Subprocess(workerData as WorkerData)
