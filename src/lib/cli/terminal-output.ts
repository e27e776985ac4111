/**
 * Prints all output of commands: results on stdout, everything else on stderr. Text that is not
 * already `Painted` is stripped of terminal control characters here.
 */
import { clearScreenDown, cursorTo } from 'node:readline'
import { type Painted, paint, plainLines, type TextOptions } from '../base/sanitize-output.js'

/** The width if stdout is not a terminal. */
const PIPE_COLUMNS = 120

/** Prints text and a line break on stdout. */
export function printResult(text: Painted): void {
  process.stdout.write(`${text}\n`)
}

/**
 * Clears the terminal, so that the next output replaces the previous output. If stdout is not a
 * terminal, prints an empty line instead.
 */
export function clearScreen(): void {
  if (process.stdout.isTTY !== true || process.env['TERM'] === 'dumb') {
    process.stdout.write('\n')
    return
  }
  cursorTo(process.stdout, 0, 0)
  clearScreenDown(process.stdout)
}

/** Prints one line on stderr. */
export function printNote(line: string): void {
  process.stderr.write(`${paint(line)}\n`)
}

/** Prints a document on stdout exactly as in a file. */
export function printDocument(text: string): void {
  process.stdout.write(plainLines(text))
}

/**
 * Whether text on stdout may have colours. Respects `NO_COLOR` and `--no-color`, which sets it;
 * pipes get no colours.
 */
function isColourful(): boolean {
  if (process.env['NO_COLOR']) return false
  if (process.env['FORCE_COLOR']) return process.env['FORCE_COLOR'] !== '0'
  return process.stdout.isTTY === true && process.env['TERM'] !== 'dumb'
}

/** The colours and width of stdout. */
export function textOptions(): TextOptions {
  const columns = Number(process.env['COLUMNS'])
  const width =
    process.stdout.columns > 0
      ? process.stdout.columns
      : Number.isInteger(columns) && columns > 0
        ? columns
        : PIPE_COLUMNS
  return { color: isColourful(), width }
}

/** Prints a question on stderr, and leaves the cursor behind it. */
export function printPrompt(question: string): void {
  process.stderr.write(paint(question))
}
