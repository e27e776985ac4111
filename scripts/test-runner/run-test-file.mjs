/** Runs one test file, and judges and describes its result. */
import { chosenSeed, FIXED_SEED, SEED_VARIABLE } from './seed.mjs'
import { runProcess } from './test-process.mjs'

/** At a lower priority a process gets a third of the usual processor time, so its limit grows. */
const LOW_PRIORITY_SLOWDOWN = 3

/**
 * The result of a test file. `text` is one line about the file, followed by its skipped tests, and
 * by all of its output if it failed.
 * @typedef {{ passed: number, failed: number, skipped: number, skipReasons: string[], text: string, times: { title: string, ms: number }[] }} FileResult
 */

/**
 * @param {import('./find-test-files.mjs').TestFile} file
 * @param {number | undefined} priority a process priority below the usual one
 * @returns {Promise<FileResult>}
 */
export async function runTestFile(file, priority) {
  const started = Date.now()
  const limitMs = file.limitMs * (priority === undefined ? 1 : LOW_PRIORITY_SLOWDOWN)
  const { report, output, problems } = await runProcess(file.path, limitMs, priority)
  const announced = [...output.matchAll(/^SKIPPED (\d+): (.*)$/gm)]
  const skipped = (report?.skipped ?? 0) + announced.reduce((sum, [, count]) => sum + Number(count), 0)
  const passed = report?.passed ?? 0
  if (report) problems.push(...report.problems)
  if (report && passed + report.failed + skipped === 0) problems.push('the file reported no tests')
  // A file with a problem counts as at least one failure, even if all its tests passed.
  const failed = problems.length > 0 ? Math.max(1, report?.failed ?? 0) : (report?.failed ?? 0)
  const counts = `${passed} passed${failed ? `, ${failed} failed` : ''}${skipped ? `, ${skipped} skipped` : ''}`
  const lines = [
    `${failed ? '✘' : '✔'} ${file.name}  ${counts}  ${((Date.now() - started) / 1000).toFixed(1)} s`,
    ...announced.map(([, count, reason]) => `    skipped ${count}: ${reason}`),
    ...problems.map((problem) => problem.replace(/^/gm, '    ')),
    ...(failed ? [output.trimEnd().replace(/^/gm, '    │ '), `    ${SEED_VARIABLE}=${chosenSeed(FIXED_SEED)}`] : []),
  ]
  const skipReasons = announced.map(([, , reason = '']) => reason)
  return { passed, failed, skipped, skipReasons, text: lines.join('\n'), times: report?.times ?? [] }
}
