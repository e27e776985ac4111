/**
 * Lists the branches and functions that no run of a sweep reaches, in the files of `src/lib` whose
 * path starts with one of the words. Exits with 1 if a run fails.
 *
 *   node --import tsx test/simulation/unreached-branches.ts [FOLDER…] [--sweep general] [--seeds 200] [--first SEED]
 */
import { readdirSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { SourceMap } from 'node:module'
import { join } from 'node:path'
import { root } from '../../scripts/build/ready.mjs'
import { SEED_VARIABLE } from '../../scripts/test-runner/seed.mjs'
import { loadSweep, parseMeasurement } from './sweep-bundle.js'

const { words, sweep, first, seeds } = parseMeasurement()
const isChosen = (path: string) =>
  (words.length > 0 ? words : ['protocol/model/', 'protocol/core/', 'node/replica/']).some((word) =>
    path.startsWith(word),
  )
const files = readdirSync(join(root, 'src/lib'), { recursive: true, encoding: 'utf8' })
const unloaded = new Set(files.filter((path) => path.endsWith('.ts') && isChosen(path)))

const session = new Session()
session.connect()
await session.post('Profiler.enable')
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
const { url, code, sourceMap, run } = await loadSweep(sweep, (path, source) => {
  unloaded.delete(path)
  return source
})
for (let seed = first; seed < first + seeds; seed++) {
  const failure = await run(seed)
  if (!failure) continue
  console.log(`${SEED_VARIABLE}=${seed} fails: ${failure.violations[0]}`)
  process.exitCode = 1
}
const { result } = await session.post('Profiler.takePreciseCoverage')

const map = new SourceMap(JSON.parse(sourceMap))
const lineStarts = [0, ...[...code.matchAll(/\n/g)].map(({ index }) => index + 1)]
const functions = result.filter((script) => script.url === url).flatMap((script) => script.functions)
const unreached = functions
  .flatMap(({ ranges }) => ranges.filter(({ count }) => count === 0))
  .flatMap(({ startOffset, endOffset }) => {
    const text = code.slice(startOffset, endOffset).trimStart()
    const offset = endOffset - text.length
    const line = lineStarts.findLastIndex((start) => start <= offset)
    const entry = map.findEntry(line, offset - (lineStarts[line] as number))
    const path = 'originalSource' in entry && entry.originalSource.split('src/lib/')[1]
    if (!path || !isChosen(path) || !/\w/.test(text)) return []
    return `src/lib/${path}:${entry.originalLine + 1}  ${text.replace(/\s+/g, ' ').slice(0, 80)}`
  })
for (const line of unreached.sort(new Intl.Collator('en', { numeric: true }).compare)) console.log(line)
for (const path of unloaded) console.log(`src/lib/${path}  not loaded, or only types`)
console.log(
  `${seeds} runs from ${SEED_VARIABLE}=${first} left ${unreached.length} branches unreached and ${unloaded.size} files unloaded`,
)
