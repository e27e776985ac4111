/**
 * Runs the steps of the gate and of the search that a release of the last commit still needs, and
 * writes their results to a log beside the archive (scripts/fault-tests/README.md). Exits with 0 if
 * all selected steps passed, with 1 if one failed or the check cannot run, and with 3 if steps remain.
 *
 *   npm run release-check -- [WORD…] [--gate | --search] [--minutes 40] [--list]
 */
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism, type } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { FAILED_SEEDS } from '../../test/simulation/failed-seeds.js'
import { main, ready, root } from '../build/ready.mjs'
import { Changes } from './changes.js'
import { formatResultsPage } from './results-page.js'
import { runSteps } from './run-steps.js'
import { StepResults } from './step-results.js'
import { listSteps } from './steps.js'

const RESULTS = 'tmp/release-check.jsonl'

const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trimEnd()
const release = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { name: string; version: string }
const { version } = release
/** `npm pack` writes the archive to the same folder. */
const LOG = `${release.name}-${version}.release-check.md`

await main(async () => {
  const { values, positionals: words } = parseArgs({
    options: {
      gate: { type: 'boolean', default: false },
      search: { type: 'boolean', default: false },
      minutes: { type: 'string', default: 'Infinity' },
      list: { type: 'boolean', default: false },
    },
    allowPositionals: true,
  })
  if (!(Number(values.minutes) > 0)) throw new Error(`--minutes ${values.minutes} is not a positive number`)
  if (values.gate && values.search) throw new Error('give --gate or --search, or neither to run both')
  const endsAt = Date.now() + Number(values.minutes) * 60_000
  const commit = git('rev-parse', '--short=8', 'HEAD')
  const changes = git('status', '--porcelain', '--', '.', `:!${FAILED_SEEDS}`)
  if (changes) throw new Error(`the release check tests a commit; commit or remove these changes first:\n${changes}`)
  const steps = listSteps()
  const selected = steps
    .filter(({ part }) => values[part] || (!values.gate && !values.search))
    .filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)))
  if (selected.length === 0) throw new Error(`no step matches ${words.join(' or ')}; --list shows their names`)
  const results = new StepResults(join(root, RESULTS), new Changes(root))
  if (values.list) {
    for (const step of selected) console.log(`${results.stateOf(step).padEnd(8)}${step.part.padEnd(7)}${step.name}`)
    return
  }

  ready()
  const machine = `Node ${process.versions.node}, ${type()} and ${availableParallelism()} cores`
  const isTimeUp = (): boolean => Date.now() >= endsAt
  await runSteps(selected, results, { commit, machine, repeatsPassed: values.search, isTimeUp, print: console.log })

  writeFileSync(join(root, LOG), formatResultsPage(steps, results, version))
  console.log(`wrote ${LOG}; the steps have taken ${results.wallMinutes(steps)} minutes`)
  const failed = selected.filter((step) => results.stateOf(step) === 'failed')
  const skipped = selected.filter((step) => results.stateOf(step) === 'skipped')
  const pending = skipped.length + selected.filter((step) => results.stateOf(step) === 'pending').length
  for (const step of skipped) console.log(`skipped: ${step.name}: ${results.latestOf(step)?.skipReasons.join('; ')}`)
  for (const { name } of failed) console.log(`failed: ${name}`)
  const rest = pending > 0 ? `, ${pending} remain; run the same command again to continue` : ''
  console.log(`${selected.length - failed.length - pending} steps passed, ${failed.length} failed${rest}`)
  process.exitCode = failed.length > 0 ? 1 : pending > 0 ? 3 : 0
})
