/**
 * Calls a state machine that is a program in any language, which reads one JSON request per line
 * and writes one JSON response per line. This file defines the content and limits of those lines.
 */
import { shorten } from '../../../base/bytes.js'
import { findChangedNumber } from '../../../base/detect-ambiguous-json.js'
import { parseExactly } from '../../../base/json-depth.js'
import { isTooDeep } from '../../../protocol/machines/receipt-validation.js'
import type { MachineCode } from '../machine-code.js'
import type { MachineOutput } from './machine-output.js'
import { ProgramProcess } from './program-process.js'
import type { MachineLimits, StepCall } from './thread-protocol.js'

/** How a program reports to its thread. */
interface ProgramEvents {
  output: MachineOutput
  /** The program has exited or broken the protocol. */
  end(reason: string): void
  warn(fields: object, message: string): void
}

/** The calls whose responses contain arbitrary JSON. */
const JSON_RESULT_CALLS: ReadonlySet<StepCall> = new Set(['apply', 'query', 'migrate', 'migrateSnapshot'])

export class Program {
  readonly #process: ProgramProcess
  #hasWarned = false
  #count = 0

  constructor(
    private readonly code: MachineCode,
    private readonly limits: MachineLimits,
    private readonly events: ProgramEvents,
  ) {
    this.#process = new ProgramProcess(code, events.output, events.end)
  }

  /**
   * Makes a call and returns the value in the response. Throws if the program reports an error or
   * its response exceeds a limit. The program can go on after that, because a client's transaction
   * or query may have caused it.
   */
  async call(call: StepCall, fields: object, maxBytes = this.limits.lineBytes): Promise<unknown> {
    const id = ++this.#count
    const line = await this.#process.exchange(JSON.stringify({ id, call, ...fields }), maxBytes)
    if (line === undefined) throw new Error(`its response has more than ${maxBytes} bytes`)
    const { value, error } = this.#parse(call, id, line)
    if (error !== undefined) {
      if (typeof error === 'string' && value === undefined) throw new Error(error)
      this.rejectResponse(call, '“error” must be a string and must not be combined with “value”')
    }
    if (isTooDeep(value)) throw new Error('its response is nested too deeply')
    if (JSON_RESULT_CALLS.has(call)) this.#checkNumbers(line)
    return value
  }

  /** Ends the state machine because of an invalid response. */
  rejectResponse(call: StepCall, what: string): never {
    const reason = `sent an invalid response to ${call}: ${what}`
    this.events.end(reason)
    throw new Error(reason)
  }

  /** Kills the program, and resolves when it is gone. */
  stop(): Promise<void> {
    return this.#process.stop()
  }

  #parse(call: StepCall, id: number, line: string): { value: unknown; error: unknown } {
    let read: unknown
    try {
      read = parseExactly(line)
    } catch {
      this.rejectResponse(call, `not JSON: “${shorten(line, 80)}”`)
    }
    if (typeof read !== 'object' || read === null || Array.isArray(read) || (read as { id?: unknown }).id !== id)
      this.rejectResponse(call, `not an object with "id": ${id}: “${shorten(line, 80)}”`)
    const { id: _, value, error, ...rest } = read as { id: unknown; value?: unknown; error?: unknown }
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      this.rejectResponse(call, `unknown field “${shorten(unknown)}”; the allowed fields are id, value and error`)
    return { value, error }
  }

  /**
   * Checks for numbers that cannot be represented exactly. Throws from state machine version 2
   * onwards, and only warns in version 1.
   */
  #checkNumbers(line: string): void {
    const number = findChangedNumber(line)
    if (number === undefined) return
    const problem = `its response contains the number ${shorten(number)}, which cannot be represented exactly; return it as a string`
    if (this.code.version > 1) throw new Error(problem)
    if (!this.#hasWarned) this.events.warn({ number }, `${problem}. In this cluster such numbers are rounded`)
    this.#hasWarned = true
  }
}
