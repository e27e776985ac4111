/**
 * Measures the tables of docs/performance.md, and writes each into that page as soon as it is
 * complete. Build the project first. The table `etcd` needs etcd on the PATH.
 *
 * `--only` measures one table: `application`, `customers`, `local`, `etcd` or `wide-area`. `--trial` tests
 * this script with tiny loads, and writes tmp/performance.md instead.
 *
 * Exits with 1 if a run failed, with 2 on a usage error, and with 130 after Ctrl-C.
 *
 *   npm run figures -- [--only TABLE] [--trial]
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseArgs } from 'node:util'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { badDaysTable } from './figures/bad-days.js'
import { LOADS, METHOD, TRIAL_METHOD } from './figures/loads.js'
import { describeCode, describeSetups, etcdVersion } from './figures/setup.js'
import { withFigures } from './figures/tables.js'
import { measureInTurns } from './figures/turns.js'
import { wideAreaTable } from './figures/wide-area.js'
import { sectionOf, withSection } from './markdown.js'

const PAGE = join(packageFolder, 'docs', 'performance.md')
const TRIAL_PAGE = join(packageFolder, 'tmp', 'performance.md')
const TABLES = [...LOADS.map(({ name }) => name), 'wide-area']

function refuse(message: string): never {
  console.error(`Error: ${message}`)
  process.exit(2)
}

const { only, trial: isTrial } = parseArgs({ options: { only: { type: 'string' }, trial: { type: 'boolean' } } }).values
const isSelected = (name: string) => only === undefined || name === only
if (!TABLES.some(isSelected)) refuse(`--only ${only} is none of these tables: ${TABLES.join(', ')}`)
if (!existsSync(join(packageFolder, 'dist', 'index.js')))
  refuse(`${packageFolder} has no build; run npm run build there`)
if (isSelected('etcd') && etcdVersion() === undefined)
  refuse('etcd is not on the PATH; install it, for example with apt install etcd-server')

const [file, method] = isTrial ? [TRIAL_PAGE, TRIAL_METHOD] : [PAGE, METHOD]
// The code is described before the first run, because the clone may change during the runs.
const [code, setups] = [describeCode(), describeSetups(method)]

/** Rewrites one section of the page, and prints it. */
function write(section: string, change: (page: string) => string): void {
  const page = change(readFileSync(file, 'utf8'))
  writeFileSync(file, page)
  console.log(`\n${sectionOf(page, section)}\n`)
}

if (isTrial) {
  mkdirSync(dirname(TRIAL_PAGE), { recursive: true })
  copyFileSync(PAGE, TRIAL_PAGE)
}

// These tables come from virtual time, so they need no turns.
if (isSelected('wide-area')) {
  console.log('wide-area, in one-way delays')
  const sections = {
    'wide-area': await wideAreaTable(isTrial),
    'bad-days': await badDaysTable(isTrial),
    'wide-area setup': `- Both tables were measured with ${code}, and are the same on every machine.`,
  }
  for (const [name, content] of Object.entries(sections)) write(name, (page) => withSection(page, name, content))
}

const interruption = new AbortController()
const stop = () => interruption.abort()
process.on('SIGINT', stop).on('SIGTERM', stop)

for (const { name, sides } of LOADS.filter(({ name }) => isSelected(name))) {
  console.log(`${name} (after ${Math.round(process.uptime())} s)`)
  const result = await measureInTurns(sides, method, interruption.signal)
  if (interruption.signal.aborted) process.exit(130)
  write(name, (page) => withFigures(page, name, { result, setup: setups[name], node: process.versions.node }))
  if (result.some((series) => series.hasFailed)) {
    console.error(`A run has failed; repeat its table with --only ${name}`)
    process.exitCode = 1
  }
}
