/** Runs the commands in documentation pages as a user would, with `doc-examples.mjs`. */
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import * as assert from 'uvu/assert'

const SCRIPT = fileURLToPath(new URL('../../scripts/test-runner/doc-examples.mjs', import.meta.url))

/**
 * Returns the output of the pages, or fails if a command does not end as its page describes. `args`
 * are the arguments of `doc-examples.mjs`; an empty list means all pages.
 */
export async function followPages(args: readonly string[], env = process.env): Promise<string> {
  const child = spawn(process.execPath, [SCRIPT, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] })
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text
    })
  const code = await new Promise((resolve) => child.on('close', resolve))
  const firstFailure = /^--- \S+ failed .*$/m.exec(output)
  assert.is(
    code,
    0,
    output.slice(0, firstFailure ? firstFailure.index + firstFailure[0].length : undefined).slice(-4000),
  )
  assert.match(output, /all documentation examples passed/)
  return output
}
