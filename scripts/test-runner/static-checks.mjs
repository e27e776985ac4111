/**
 * Runs the static checks: formatting, lint, and three type checks (sources with tests and scripts,
 * the lower layers without Node's types, and the browser page). All checks run even if one fails.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { main, root } from '../build/ready.mjs'

/** @returns {Promise<number | null>} the exit code of an installed tool, whose output is shown */
async function run(/** @type {string} */ tool, /** @type {string[]} */ args) {
  const path = join(root, 'node_modules', tool)
  const [code] = await once(spawn(process.execPath, [path, ...args], { cwd: root, stdio: ['ignore', 2, 2] }), 'exit')
  return code
}

/** Runs the checks in parallel, and throws if any of them fails. */
export async function check() {
  const codes = await Promise.all([
    run('@biomejs/biome/bin/biome', ['check', '--error-on-warnings', '.']),
    ...['test', 'pure', 'page'].map((part) =>
      run('typescript/bin/tsc', [
        '-p',
        `tsconfig.${part}.json`,
        '--incremental',
        '--tsBuildInfoFile',
        `node_modules/.cache/${part}.tsbuildinfo`,
      ]),
    ),
  ])
  if (codes.some((code) => code !== 0)) throw new Error('the static checks failed; see the output above')
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await main(check)
