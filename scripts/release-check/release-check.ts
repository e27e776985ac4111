/**
 * Runs the long tests, the model checks, the simulator sweeps and the chaos runs on the last commit,
 * and writes their results to a log beside the archive (scripts/fault-tests/README.md). Each call
 * continues where the last one stopped. Exits with 0 if all selected steps passed, with 1 if one
 * failed or the check cannot run, and with 3 if steps remain.
 *
 *   npm run release-check -- [WORD…] [--minutes 40] [--list]
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, type } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { main, ready, root } from '../build/ready.mjs'
import { FAILED_SEEDS } from '../fault-tests/failed-seeds.js'
import { formatResultsPage } from './results-page.js'
import { runSteps } from './run-steps.js'
import { StepResults } from './step-results.js'
import { isInput, listSteps } from './steps.js'

const RESULTS = 'tmp/release-check.jsonl'

const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trimEnd()
const release = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { name: string; version: string }
const { version } = release
/** `npm pack` writes the archive to the same folder. */
const LOG = `${release.name}-${version}.release-check.md`

/** Returns a digest of the release's version and of the inputs at these paths in the last commit. */
function inputsOf(paths: readonly string[]): string {
  const lines = git('ls-tree', '-r', 'HEAD', '--', ...paths).split('\n')
  const files = lines.filter((line) => isInput(line.slice(line.indexOf('\t') + 1), paths))
  return createHash('sha256')
    .update([version, ...files].join('\n'))
    .digest('hex')
}

await main(async () => {
  const { values, positionals: words } = parseArgs({
    options: { minutes: { type: 'string', default: 'Infinity' }, list: { type: 'boolean', default: false } },
    allowPositionals: true,
  })
  if (!(Number(values.minutes) > 0)) throw new Error(`--minutes ${values.minutes} is not a positive number`)
  const endsAt = Date.now() + Number(values.minutes) * 60_000
  const commit = git('rev-parse', '--short=8', 'HEAD')
  const changes = git('status', '--porcelain', '--', '.', `:!${FAILED_SEEDS}`)
  if (changes) throw new Error(`the release check tests a commit; commit or remove these changes first:\n${changes}`)
  const { steps, omitted } = listSteps(inputsOf, version)
  const selected = steps.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (selected.length === 0) throw new Error(`no step matches ${words.join(' or ')}; --list shows their names`)
  const results = new StepResults(join(root, RESULTS))
  if (values.list) {
    for (const step of selected) console.log(`${results.stateOf(step).padEnd(8)}${step.name}`)
    return
  }

  ready()
  const machine = `Node ${process.versions.node}, ${type()} and ${availableParallelism()} cores`
  const isTimeUp = (): boolean => Date.now() >= endsAt
  await runSteps(selected, results, { commit, machine, isTimeUp, print: console.log })

  writeFileSync(join(root, LOG), formatResultsPage(steps, results, version, omitted))
  console.log(`wrote ${LOG}; the steps have taken ${results.wallMinutes(steps)} minutes`)
  const failed = selected.filter((step) => results.stateOf(step) === 'failed')
  const pending = selected.filter((step) => results.stateOf(step) === 'pending').length
  for (const { name } of failed) console.log(`failed: ${name}`)
  const rest = pending > 0 ? `, ${pending} remain; run the same command again to continue` : ''
  console.log(`${selected.length - failed.length - pending} steps passed, ${failed.length} failed${rest}`)
  process.exitCode = failed.length > 0 ? 1 : pending > 0 ? 3 : 0
})
