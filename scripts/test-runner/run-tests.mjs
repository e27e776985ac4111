/**
 * The test runner. It installs and builds what is missing, runs the static checks, and then runs
 * every test file as a separate process, several at a time. Its last line is `N passed, N failed`.
 *
 *   npm test                  everything except *.long.test.ts
 *   npm test -- bls order     only files whose path contains one of these words, without the checks
 *   npm run test:unit         only the pure folders, without the checks
 *   npm run test:watch        the unit tests again after every change; words select files here too
 *   npm run test:long         also *.long.test.ts
 *   npm test -- --slow        also lists the slowest tests
 *
 * Comments at the top of a test file change how it runs: `// time limit: 300 s` (the default is
 * 120 s), `// alone` (no other file runs at the same time), and `// not a unit test: REASON` (the
 * file is in a pure folder, but `test:unit` leaves it out). A test file that skips something prints
 * `SKIPPED n: reason` (test/skip.ts).
 */
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, relative, sep } from 'node:path'
import { main, ready, root } from '../build/ready.mjs'
import { check } from './static-checks.mjs'
import { prepare, runProcess } from './test-process.mjs'

const DEFAULT_LIMIT_MS = 120_000
/** How many files run at once. It exceeds the cores, because tests with processes mostly wait. */
const CONCURRENCY = Math.min(3, availableParallelism() + 1)
/** The slowest folders start first, so that all lanes finish at about the same time. */
const FIRST = ['cluster', 'commands', 'node', 'library', 'hostile', 'bench']
/** The folders whose tests only compute. An extra lane takes them from the end of this list. */
const CPU_BOUND = ['base', 'seed', 'oracle', 'state-machines', 'bls', 'inspect', 'core', 'simulator']
/** The process priority of the extra lane, which uses the time while the other lanes wait. */
const EXTRA_LANE_PRIORITY = 5
/** At that priority a process gets a third of the usual processor time, so its limit grows. */
const EXTRA_LANE_SLOWDOWN = 3
/** The folders of `test:unit`. They test pure code, and need no process or network. */
const UNIT = [
  'base',
  'bls',
  'core',
  'inspect',
  'learner',
  'state-machines',
  'memory',
  'oracle',
  'seed',
  'diagnostics',
  'results',
]

/** @typedef {{ path: string, name: string, alone: boolean, isUnit: boolean, isCpuBound: boolean, limitMs: number }} TestFile */
/** @typedef {{ passed: number, failed: number, skipped: number }} Totals */

/**
 * A file with processes, servers or browsers that fails is retried once, alone, because a busy
 * machine may have been too slow for it. The first failure stays in the output. If more than this
 * many files fail, none is retried.
 */
const MAX_RETRIED_FILES = 2

const SLOWEST = 40
/** How long each test took. @type {{ file: string, title: string, ms: number }[]} */
const times = []

/** @returns {TestFile[]} */
function findFiles(/** @type {string} */ folder, /** @type {string[]} */ words, /** @type {boolean} */ long) {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.test\.m?ts$/.test(name) && (long || !name.includes('.long.')))
    .map((name) => join(folder, name))
    .filter((path) => folder !== join(root, 'test') || !relative(folder, path).startsWith('fixtures'))
    .filter((path) => words.length === 0 || words.some((word) => relative(root, path).includes(word)))
    .sort((a, b) => startRank(relative(folder, a)) - startRank(relative(folder, b)) || (a < b ? -1 : 1))
    .map((path) => {
      const top = readFileSync(path, 'utf8').slice(0, 2000)
      const limit = /^\/\/ time limit: (\d+(?:\.\d+)?) s/m.exec(top)
      return {
        path,
        name: relative(root, path),
        alone: /^\/\/ alone\b/m.test(top),
        isUnit: UNIT.includes(relative(folder, path).split(sep)[0] ?? '') && !/^\/\/ not a unit test\b/m.test(top),
        isCpuBound: startRank(relative(folder, path)) > FIRST.length,
        limitMs: limit ? Number(limit[1]) * 1000 : DEFAULT_LIMIT_MS,
      }
    })
}

/** When a file starts, by its folder: a lower rank starts earlier.
 * @param {string} name @returns {number} */
function startRank(name) {
  const [folder = ''] = name.split(sep)
  if (CPU_BOUND.includes(folder)) return FIRST.length + 1 + CPU_BOUND.indexOf(folder)
  return FIRST.includes(folder) ? FIRST.indexOf(folder) : FIRST.length
}

/** Runs one file, prints a line about it, and all of its output if it failed.
 * @returns {Promise<Totals>} */
async function runFile(/** @type {TestFile} */ file, /** @type {number | undefined} */ priority) {
  const started = Date.now()
  const limitMs = file.limitMs * (priority === undefined ? 1 : EXTRA_LANE_SLOWDOWN)
  const { report, output, problems } = await runProcess(file.path, limitMs, priority)
  const announced = [...output.matchAll(/^SKIPPED (\d+): (.*)$/gm)]
  const skipped = (report?.skipped ?? 0) + announced.reduce((sum, [, count]) => sum + Number(count), 0)
  for (const { title, ms } of report?.times ?? []) times.push({ file: file.name, title, ms })
  const passed = report?.passed ?? 0
  if (report) problems.push(...report.problems)
  if (report && passed + report.failed + skipped === 0) problems.push('the file reported no tests')
  // A file with a problem counts as at least one failure, even if all its tests passed.
  const failed = problems.length > 0 ? Math.max(1, report?.failed ?? 0) : (report?.failed ?? 0)
  const counts = `${passed} passed${failed ? `, ${failed} failed` : ''}${skipped ? `, ${skipped} skipped` : ''}`
  console.log(`${failed ? '✘' : '✔'} ${file.name}  ${counts}  ${((Date.now() - started) / 1000).toFixed(1)} s`)
  for (const [, count, reason] of announced) console.log(`    skipped ${count}: ${reason}`)
  if (failed) {
    for (const problem of problems) console.log(`    ${problem.replaceAll('\n', '\n    ')}`)
    console.log(output.trimEnd().replace(/^/gm, '    │ '))
  }
  return { passed, failed, skipped }
}

/** @returns {Promise<Totals>} */
async function runAll(/** @type {TestFile[]} */ files) {
  /** @type {Map<TestFile, Totals>} */
  const results = new Map()
  const lane = async (
    /** @type {() => TestFile | undefined} */ next,
    /** @type {number | undefined} */ priority = undefined,
  ) => {
    for (let file = next(); file; file = next()) results.set(file, await runFile(file, priority))
  }
  const [shared, alone] = [files.filter((file) => !file.alone), files.filter((file) => file.alone)]
  await Promise.all([
    ...Array.from({ length: CONCURRENCY }, () => lane(() => shared.shift())),
    lane(() => (shared.at(-1)?.isCpuBound ? shared.pop() : undefined), EXTRA_LANE_PRIORITY),
  ])
  await lane(() => alone.shift())
  const failures = files.filter((file) => results.get(file)?.failed)
  if (
    files.length > failures.length &&
    failures.length <= MAX_RETRIED_FILES &&
    !failures.some(({ isCpuBound }) => isCpuBound)
  ) {
    if (failures.length > 0) console.log('retrying the failed files, one at a time:')
    await lane(() => failures.shift())
  }
  const sum = (/** @type {keyof Totals} */ what) => [...results.values()].reduce((all, one) => all + one[what], 0)
  return { passed: sum('passed'), failed: sum('failed'), skipped: sum('skipped') }
}

await main(async () => {
  const args = process.argv.slice(2)
  const flags = args.filter((arg) => arg.startsWith('--'))
  const unknown = flags.find((flag) => !/^--(long|slow|unit|folder=.+)$/.test(flag))
  if (unknown) throw new Error(`unknown flag ${unknown}: the flags are --long, --slow, --unit and --folder=DIR`)
  const words = args.filter((arg) => !arg.startsWith('--'))
  const own = flags.find((flag) => flag.startsWith('--folder='))?.slice('--folder='.length)
  const isUnitRun = flags.includes('--unit')
  if (!own) ready()
  if (!own && !isUnitRun && words.length === 0) await check()
  const found = findFiles(own ?? join(root, 'test'), words, flags.includes('--long'))
  const files = found.filter(({ isUnit }) => isUnit || !isUnitRun)
  await prepare(files.map(({ path }) => path))
  const { passed, failed, skipped } = await runAll(files)
  if (flags.includes('--slow'))
    for (const { file, title, ms } of times.sort((a, b) => b.ms - a.ms).slice(0, SLOWEST))
      console.log(`${(ms / 1000).toFixed(1)} s  ${file}  ${title}`)
  if (files.length === 0) console.log('no test files found')
  console.log(`${passed} passed, ${failed} failed${skipped ? `, ${skipped} skipped` : ''}`)
  process.exitCode = failed > 0 || passed === 0 ? 1 : 0
})
