/** Runs the chaos script as a user would, and checks its verdict and that no process is left. */
import { spawn } from 'node:child_process'
import * as assert from 'uvu/assert'
import { bundled } from '../../bundled-scripts.js'

const SCRIPT = await bundled(new URL('../../../scripts/fault-tests/chaos.ts', import.meta.url))

/** Runs the script and returns its result. The script gets a Ctrl-C when it prints `stopAfter`. */
export async function runChaos(
  args: readonly string[],
  stopAfter?: RegExp,
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const child = spawn(process.execPath, [SCRIPT, ...args], { stdio: ['ignore', 'pipe', 'pipe'] })
  const outcome = { code: null as number | null, stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    outcome.stdout += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    outcome.stderr += text
    if (stopAfter?.test(text)) child.kill('SIGINT')
  })
  outcome.code = await new Promise<number | null>((resolve, reject) =>
    child.once('error', reject).once('close', resolve),
  )
  return outcome
}

/** Runs the script and asserts that all invariants hold. */
export async function goodChaos(args: readonly string[]): Promise<Record<string, unknown>> {
  const { code, stdout, stderr } = await runChaos([...args, '--json'])
  assert.is(code, 0, stdout + stderr)
  const summary = JSON.parse(stdout) as Record<string, unknown>
  assert.is(summary['verdict'], 'ok')
  assert.equal(summary['violations'], [])
  return summary
}
