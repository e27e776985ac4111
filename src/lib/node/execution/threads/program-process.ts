/** Exchanges lines with a state machine that is a program. `program.ts` interprets them. */
import { resolve } from 'node:path'
import type { MachineCode } from '../machine-code.js'
import type { MachineOutput } from './machine-output.js'
import { STDERR_DRAIN_MS, WatchedProcess } from './watched-process.js'

const UTF8 = new TextDecoder('utf-8', { fatal: true })

export class ProgramProcess extends WatchedProcess {
  #waiting: { maxBytes: number; resolve(line: string | undefined): void } | undefined
  #chunks: Buffer[] = []
  #length = 0

  /** `onEnded` is called once, if the program exits or writes something that is not a response. */
  constructor(code: MachineCode, output: MachineOutput, onEnded: (reason: string) => void) {
    super(code, { command: [resolve(code.file)] }, output, onEnded)
    this.child.stdout?.on('data', (chunk: Buffer) => this.#read(chunk))
    // Wait briefly: the program may be exiting, and its exit status is the better explanation.
    this.child.stdout?.on('end', () => setTimeout(() => this.end('closed its output'), 2 * STDERR_DRAIN_MS))
  }

  /**
   * Writes a line and returns the next line of the program, or undefined if that has more than
   * `maxBytes`. Never returns if the program ends.
   */
  exchange(line: string, maxBytes: number): Promise<string | undefined> {
    return new Promise((resolve) => {
      this.#waiting = { maxBytes, resolve }
      this.child.stdin?.write(`${line}\n`)
    })
  }

  #read(chunk: Buffer): void {
    if (this.hasEnded) return
    const waiting = this.#waiting
    if (!waiting) return this.end(`wrote to stdout while no call was pending: ${quoteOutput(chunk)}`)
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
    if (rest.length > 0) return this.end(`wrote more than one line: ${quoteOutput(line)} and ${quoteOutput(rest)}`)
    try {
      waiting.resolve(isTooLong ? undefined : UTF8.decode(line))
    } catch {
      this.end(`wrote a line that is not UTF-8: ${quoteOutput(line)}`)
    }
  }
}

function quoteOutput(bytes: Buffer): string {
  const text = bytes
    .subarray(0, 60)
    .toString('latin1')
    .replace(/[^\x20-\x7e]/g, '·')
  return `“${text}${bytes.length > 60 ? '…' : ''}”`
}
