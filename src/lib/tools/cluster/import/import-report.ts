/**
 * Words the report of an import for people. The rows that need attention come first, each with its
 * whole reason, and those that succeeded are counted.
 */
import { reasonLines } from '../../../base/sanitize-output.js'
import { transactionCells } from '../../../inspect/report/format-transaction.js'
import { isAccepted } from '../submission/submit-one.js'
import type { RowOutcome, Tally } from './tally.js'

/** An import of up to this many rows lists them all, if none needs attention. */
const MAX_LISTED = 40
/** Rows are printed once this many wait, so that their reasons do not pile up in memory. */
const MAX_WAITING = 1000

export class ImportReport {
  #waiting: RowOutcome[] = []
  #hasPrinted = false
  readonly #succeeded: RowOutcome[] = []

  constructor(
    private readonly unit: string,
    private readonly print: (line: string) => void,
  ) {}

  /** The title of the first column. */
  get title(): string {
    return this.unit === 'row' ? 'row' : 'line'
  }

  add(outcome: RowOutcome): void {
    const { result, error, overtakenBy } = outcome
    if (error?.definite) return
    if (!result || !isAccepted(result) || overtakenBy !== undefined) this.#waiting.push(outcome)
    else if (this.#succeeded.length <= MAX_LISTED) this.#succeeded.push(outcome)
    if (this.#waiting.length >= MAX_WAITING) this.printProblems()
  }

  /** Prints columns without a table, which would cut or pad long reasons. */
  printProblems(): void {
    const columns = (line: string | number, via: string | number, txId: string) =>
      `${String(line).padStart(7)}  ${String(via).padStart(3)}  ${txId.padEnd(11)}  `
    if (this.#waiting.length > 0 && !this.#hasPrinted) this.print(`${columns(this.title, 'via', 'transaction')}outcome`)
    for (const outcome of this.#waiting.sort((a, b) => a.line - b.line)) {
      const start = columns(outcome.line, outcome.to, outcome.txId?.slice(0, 8) || '-')
      for (const [i, line] of reasonLines(this.#describe(outcome)).entries())
        this.print((i === 0 ? start : ' '.repeat(start.length)) + line)
      this.#hasPrinted = true
    }
    this.#waiting = []
  }

  /** The cells of the table of a small import in which all rows succeeded, after `printProblems`. */
  successRows(): ReturnType<typeof transactionCells>[] {
    if (this.#hasPrinted || this.#succeeded.length > MAX_LISTED) return []
    return this.#succeeded
      .sort((a, b) => a.line - b.line)
      .flatMap(({ line, to, result }) => (result ? [[line, to, ...transactionCells(result)]] : []))
  }

  printSummary(tally: Tally, durationMs: number): void {
    const { kinds, notSubmitted, firstError } = tally
    const { sent, reordered, fast, slow, latencyMs, seconds } = tally.summarize(durationMs)
    const counts: [number, string][] = [
      [kinds.accepted, 'succeeded'],
      [kinds.refused, 'failed (ordered, but declined by the state machine)'],
      [kinds.rejected, 'rejected (invalid, never ordered)'],
      [kinds.uncertain, 'rejected, but not definitely (they may still be executed)'],
      [kinds.timedOut, 'timed out (they may still be executed)'],
      [notSubmitted.count, 'not submitted'],
    ]
    const countTexts = counts.filter(([count]) => count > 0).map(([count, what]) => `${count} ${what}`)
    this.print('')
    this.print(`${sent} sent in ${seconds} s: ${countTexts.join(', ')}`)
    if (firstError) this.print(`Not submitted: ${notSubmitted.format(this.unit)} (${firstError.message})`)
    if (reordered > 0)
      this.print(
        `Out of order: ${reordered} executed after a later ${this.unit} with a common key, so the result may differ from the order of the file`,
      )
    if (fast + slow > 0)
      this.print(
        `${fast} on the fast path, ${slow} on the slow path; latency p50 ${latencyMs.p50} ms, p99 ${latencyMs.p99} ms`,
      )
  }

  #describe({ result, error, overtakenBy }: RowOutcome): string {
    if (!result) {
      const risk = `; ${this.unit} ${overtakenBy} has a common key and was executed, possibly out of order`
      return (error?.message ?? '') + (overtakenBy === undefined ? '' : risk)
    }
    const order = overtakenBy === undefined ? '' : ` out of order, after ${this.unit} ${overtakenBy}`
    if (result.status === 'rejected') return `rejected: ${result.reason}`
    return result.receipt?.ok === false ? `failed${order}: ${result.receipt.reason}` : `succeeded${order}`
  }
}
