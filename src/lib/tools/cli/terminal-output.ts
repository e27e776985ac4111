/**
 * Prints all output of commands: results on stdout, everything else on stderr. Text that is not
 * already `Painted` is stripped of terminal control characters here.
 */
import { clearScreenDown, cursorTo } from 'node:readline'
import { joined, type Painted, paint, plainLines, type TextOptions } from '../../base/sanitize-output.js'
import { wrapProse } from '../../base/wrap-prose.js'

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

/** Prints a message on stderr. */
export function printNote(message: string): void {
  process.stderr.write(`${fitted(message, process.stderr)}\n`)
}

/** Prints one line on stderr that is never wrapped, such as a JSON document. */
export function printVerbatimNote(line: string): void {
  process.stderr.write(`${paint(line)}\n`)
}

/**
 * Wraps a message to the width of the stream. In a pipe or a file it stays one line, because
 * programs search and count lines, unless `COLUMNS` asks for a width.
 */
export function fitted(message: string, stream: NodeJS.WriteStream): Painted {
  const width = widthOf(stream)
  const lines = width === undefined ? [message] : wrapProse(message, width)
  return joined(
    lines.map((line) => paint(line)),
    '\n',
  )
}

/** The width of a terminal, or else the value of `COLUMNS`, if there is one. */
function widthOf(stream: NodeJS.WriteStream): number | undefined {
  return [stream.columns, Number(process.env['COLUMNS'])].find((width) => Number.isInteger(width) && width > 0)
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
  return { color: isColourful(), width: widthOf(process.stdout) ?? PIPE_COLUMNS }
}

/** Prints a question on stderr, and leaves the cursor behind it. */
export function printPrompt(question: string): void {
  process.stderr.write(paint(question))
}
