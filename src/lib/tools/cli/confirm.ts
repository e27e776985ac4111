/** Asks the user to confirm an action that cannot be undone. */
import { printNote, printPrompt } from './terminal-output.js'

/** Whether a person sees the output and can answer. A script that redirects any stream has none. */
export function isInteractive(): boolean {
  return [process.stdin, process.stdout, process.stderr].every(({ isTTY }) => isTTY === true)
}

/** Returns false for any answer but yes, at the end of the input, and when the signal aborts. */
export async function confirm(question: string, signal: AbortSignal): Promise<boolean> {
  const { createInterface } = await import('node:readline')
  // The terminal edits the line itself, so Ctrl-C remains a signal.
  const lines = createInterface({ input: process.stdin, terminal: false, signal })
  printPrompt(`${question} [y/N] `)
  try {
    for await (const line of lines) return /^\s*y(es)?\s*$/i.test(line)
    printNote('')
    return false
  } finally {
    lines.close()
  }
}
