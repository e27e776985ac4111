/**
 * Measures the tables of docs/performance.md, and writes them into that page after each load. Build
 * the project first, and install etcd. `--earlier` names a built copy of an earlier release.
 *
 * The results are kept in tmp/figures.jsonl, and count for the same commit, machine and method. A
 * run skips the loads that have a result, and `--only` measures the matching loads again. `--trial`
 * tests this script with tiny loads, and writes tmp/performance.md instead.
 *
 * Exits with 1 if a run failed, with 2 on a usage error, and with 130 after Ctrl-C.
 *
 *   npm run figures -- [--earlier FOLDER] [--only WORD] [--trial]
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { loadsOf, METHOD, TRIAL_METHOD } from './figures/loads.js'
import { describeSetup, etcdVersion } from './figures/setup.js'
import { tablesOf, withFigures } from './figures/tables.js'
import { measureInTurns, type Result } from './figures/turns.js'

const PAGE = join(packageFolder, 'docs', 'performance.md')
const TRIAL_PAGE = join(packageFolder, 'tmp', 'performance.md')
const RESULTS = join(packageFolder, 'tmp', 'figures.jsonl')

const { values } = parseArgs({
  options: { earlier: { type: 'string' }, only: { type: 'string' }, trial: { type: 'boolean' } },
})

function refuse(message: string): never {
  console.error(`Error: ${message}`)
  process.exit(2)
}

/** Reads the latest result of each load that was measured with this setup. */
function readResults(setup: string): Map<string, Result> {
  const lines = existsSync(RESULTS) ? readFileSync(RESULTS, 'utf8').split('\n').filter(Boolean) : []
  const saved: { setup: string; load: string; result: Result }[] = lines.map((line) => JSON.parse(line))
  return new Map(saved.filter((entry) => entry.setup === setup).map(({ load, result }) => [load, result]))
}

const { only, trial: isTrial } = values
const earlier = values.earlier === undefined ? undefined : resolve(values.earlier)
const method = isTrial ? TRIAL_METHOD : METHOD
const loads = loadsOf(method)
if (only !== undefined && !loads.some(({ name }) => name.includes(only)))
  refuse(`--only ${only} matches none of these loads: ${loads.map(({ name }) => name).join(', ')}`)
for (const folder of [packageFolder, earlier])
  if (folder && !existsSync(join(folder, 'dist', 'index.js'))) refuse(`${folder} has no build; run npm run build there`)
const etcd = etcdVersion() ?? refuse('etcd is not on the PATH; install it, for example with apt install etcd-server')

const setup = describeSetup(method, etcd, earlier)
const results = readResults(setup)

function writePage(): void {
  const page = readFileSync(PAGE, 'utf8')
  if (!isTrial && only !== undefined && !page.includes(setup))
    console.log(`${PAGE} is unchanged, because its figures have another setup; run without --only to replace them`)
  else writeFileSync(isTrial ? TRIAL_PAGE : PAGE, withFigures(page, setup, loads, results))
}

const interruption = new AbortController()
const stop = () => interruption.abort()
process.on('SIGINT', stop).on('SIGTERM', stop)

console.log(setup)
mkdirSync(dirname(RESULTS), { recursive: true })
if (only === undefined) writePage()
for (const load of loads) {
  if (only === undefined ? results.has(load.name) : !load.name.includes(only)) continue
  console.log(`\n${load.name} (after ${Math.round(process.uptime())} s)`)
  const result = await measureInTurns(load, { method, earlier, signal: interruption.signal })
  if (interruption.signal.aborted) process.exit(130)
  appendFileSync(RESULTS, `${JSON.stringify({ setup, load: load.name, result })}\n`)
  results.set(load.name, result)
  console.log(tablesOf([load], results)[load.type])
  writePage()
}
for (const [name, result] of results)
  if (result.some((series) => series.hasFailed)) {
    console.error(`A run has failed; repeat its load with --only '${name}'`)
    process.exitCode = 1
  }
