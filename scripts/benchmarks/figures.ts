/**
 * Measures the tables of docs/performance.md, and writes them into that page after each load. Build
 * the project first, and install etcd unless you measure only the application. `--earlier` names a
 * built copy of an earlier release.
 *
 * The results are kept in tmp/figures.jsonl, and count for the same commit, machine and method. A
 * run skips the loads that have a result, and `--only` measures the matching loads again. `--trial`
 * tests this script with tiny loads, and writes tmp/performance.md instead.
 *
 * Exits with 1 if a run failed, with 2 on a usage error, and with 130 after Ctrl-C.
 *
 *   npm run figures -- [--earlier FOLDER] [--only WORD] [--trial]
 */
import { appendFileSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { badDaysTable } from './figures/bad-days.js'
import { type Load, loadsOf, METHOD, TRIAL_METHOD } from './figures/loads.js'
import { describeApplicationSetup, describeServiceSetup, describeSetup, etcdVersion } from './figures/setup.js'
import { type Part, tableOf, withFigures } from './figures/tables.js'
import { measureInTurns, type Result } from './figures/turns.js'
import { wideAreaTable } from './figures/wide-area.js'
import { withSection } from './markdown.js'

const PAGE = join(packageFolder, 'docs', 'performance.md')
const TRIAL_PAGE = join(packageFolder, 'tmp', 'performance.md')
const RESULTS = join(packageFolder, 'tmp', 'figures.jsonl')
/** This load runs in virtual time, so it needs neither turns nor saved results. */
const WIDE_AREA = { name: 'wide-area' }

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
const isSelected = ({ name }: Pick<Load, 'name'>) => name.includes(only ?? '')
const choices = [...loads, WIDE_AREA]
if (!choices.some(isSelected))
  refuse(`--only ${only} matches none of these loads: ${choices.map(({ name }) => name).join(', ')}`)
for (const folder of [packageFolder, earlier])
  if (folder && !existsSync(join(folder, 'dist', 'index.js'))) refuse(`${folder} has no build; run npm run build there`)

const application = loads.filter(({ type }) => type === 'application')
const builtIn = loads.filter(({ sides }) => sides.every(({ shop }) => !shop))
const parts: Part[] = []
if (application.some(isSelected))
  parts.push({ marker: 'application setup', setup: describeApplicationSetup(method), loads: application })
for (const type of ['service', 'customers'] as const) {
  const own = loads.filter((load) => load.type === type)
  if (own.some(isSelected))
    parts.push({ marker: `${type} setup`, setup: describeServiceSetup(method.turns, method[type]), loads: own })
}
if (builtIn.some(isSelected)) {
  const etcd = etcdVersion() ?? refuse('etcd is not on the PATH; install it, for example with apt install etcd-server')
  parts.push({ marker: 'setup', setup: describeSetup(method, etcd, earlier), loads: builtIn })
}

function writePage(part: Part, results: Map<string, Result>): void {
  const file = isTrial ? TRIAL_PAGE : PAGE
  const page = readFileSync(file, 'utf8')
  if (isTrial || part.loads.every(isSelected) || page.includes(part.setup))
    writeFileSync(file, withFigures(page, part, results))
  else console.log(`${PAGE} is unchanged, because its figures have another setup; run without --only to replace them`)
}

mkdirSync(dirname(RESULTS), { recursive: true })
if (isTrial) copyFileSync(PAGE, TRIAL_PAGE)
if (isSelected(WIDE_AREA)) {
  console.log(`${WIDE_AREA.name}, in one-way delays`)
  const file = isTrial ? TRIAL_PAGE : PAGE
  for (const [section, measure] of Object.entries({ [WIDE_AREA.name]: wideAreaTable, 'bad-days': badDaysTable })) {
    const table = await measure(isTrial)
    console.log(table)
    writeFileSync(file, withSection(readFileSync(file, 'utf8'), section, table))
  }
}

const interruption = new AbortController()
const stop = () => interruption.abort()
process.on('SIGINT', stop).on('SIGTERM', stop)

for (const part of parts) {
  const { setup } = part
  const results = readResults(setup)
  console.log(setup)
  if (only === undefined) writePage(part, results)
  for (const load of part.loads.filter(isSelected)) {
    if (only === undefined && results.has(load.name)) continue
    console.log(`\n${load.name} (after ${Math.round(process.uptime())} s)`)
    const result = await measureInTurns(load, { method, earlier, signal: interruption.signal })
    if (interruption.signal.aborted) process.exit(130)
    appendFileSync(RESULTS, `${JSON.stringify({ setup, load: load.name, result })}\n`)
    results.set(load.name, result)
    console.log(tableOf(load.type, [load], results))
    writePage(part, results)
  }
  for (const [name, result] of results)
    if (result.some((series) => series.hasFailed)) {
      console.error(`A run has failed; repeat its load with --only '${name}'`)
      process.exitCode = 1
    }
}
