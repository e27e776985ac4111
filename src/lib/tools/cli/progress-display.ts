/**
 * Shows the progress of long work on stderr: with listr2 on a terminal, otherwise one line for each
 * step, and nothing with `--json`. The error of a step ends the work and is thrown unchanged.
 */
import { plain } from '../../base/sanitize-output.js'
import { printNote } from './terminal-output.js'

/** One step of a long-running command. `run` reports its progress through the callback. */
export interface Step {
  title: string
  /** Without a terminal, a detail is shown only if it explains a long wait (`isSlow`). */
  run(report: (detail: string, isSlow?: boolean) => void): Promise<void>
  /** If false, the step is skipped. */
  when?: boolean
}

export interface ProgressOptions {
  /** Whether nothing is shown, because a script reads the output. */
  silent: boolean
}

/** Runs the steps in order and shows them. */
export async function runSteps(steps: readonly Step[], options: ProgressOptions): Promise<void> {
  const wanted = steps.filter((step) => step.when !== false)
  if (options.silent) for (const step of wanted) await step.run(() => {})
  else if (canRedraw()) await runOnTerminal(wanted)
  else await runPlainly(wanted)
}

/** Whether lines on stderr can be overwritten: only on a terminal that knows its width. */
function canRedraw(): boolean {
  return process.stderr.isTTY === true && process.stderr.columns > 0 && process.env['TERM'] !== 'dumb'
}

async function runPlainly(steps: readonly Step[]): Promise<void> {
  for (const step of steps) {
    printNote(step.title)
    let shown: string | undefined
    await step.run((detail, isSlow) => {
      if (!isSlow || detail === shown) return
      shown = detail
      printNote(`  ${detail}`)
    })
  }
}

async function runOnTerminal(steps: readonly Step[]): Promise<void> {
  const { Listr, ListrLogger, ProcessOutput } = await import('listr2')
  // listr2 writes to stdout by default, which is for results.
  const logger = new ListrLogger({ processOutput: new ProcessOutput(process.stderr, process.stderr) })
  const tasks = steps.map((step) => ({
    title: plain(step.title),
    task: (_: unknown, task: { output: string }) =>
      step.run((detail) => {
        task.output = plain(detail)
      }),
  }))
  // The command handles Ctrl-C itself, because it must clean up.
  await new Listr(tasks, {
    renderer: 'default',
    rendererOptions: { logger, showErrorMessage: false },
    registerSignalListeners: false,
  }).run()
}
