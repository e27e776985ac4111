// runs in CI
// time limit: 300 s
/** Repeating the command of an import never applies a row twice, wherever the import has stopped. */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { freshSeed } from '../fresh-seed.js'
import { isLongRun } from '../long-run.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'

/** A book's digest depends on each row that it has taken, and on their order. */
const RULES = `export function take({ count = 0, digest = 0 } = {}, row) {
  return row % 7 === 6 && count % 2 === 0 ? undefined : { count: count + 1, digest: (digest * 31 + row) % 1000003 }
}`
const APPLICATION = `import 'musig:sandbox'
${RULES}
export function apply({ payload }, state) {
  const { book, row, note } = JSON.parse(new TextDecoder().decode(payload))
  const taken = take(state.get(book) ?? undefined, row)
  if (!taken) return { ok: false, reason: 'declined' }
  state.set(book, taken)
  if (note) state.set(book + ':note', note)
  return { ok: true, result: null }
}`
const PRELOAD = fileURLToPath(new URL('signal-at-step.cjs', import.meta.url))
const ROWS = 700
const cluster = new LiveCluster()
const seed = freshSeed()
const random = new SeededRandom(seed)
const unfinishedFolder = join(cluster.home, 'clusters', 'default', 'imports', 'open')

test.before(async () => {
  await cluster.good([
    'cluster',
    'up',
    '-n',
    '1',
    '--retention',
    '1d',
    '--machine',
    cluster.file('books.mjs', APPLICATION),
  ])
})
test.after(() => cluster.end())

const read = async (key: string): Promise<unknown> => (await cluster.document(['query', key])).value
const rowsUpTo = (length: number): number[] => Array.from({ length }, (_, row) => row)
const tableOf = (rows: readonly unknown[]): string => `row\n${rows.join('\n')}\n`

function commandOf(book: string, file: string, deps = book): string[] {
  return [
    'tx',
    'submit',
    '--batch',
    file,
    '--field',
    `book=${book}`,
    '--number',
    'row',
    '--deps',
    deps,
    '--timeout',
    '300000',
  ]
}

async function oneByOne(rows: readonly number[]): Promise<unknown> {
  const { take } = await import(`data:text/javascript,${encodeURIComponent(RULES)}`)
  return rows.reduce((book: unknown, row) => take(book, row) ?? book, undefined)
}

function runUntil(command: string[], signal: string, step: number) {
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(PRELOAD)}`, STOP_SIGNAL: signal, STOP_AT_STEP: String(step) }
  return cluster.process(command, { env })
}

function recordOf(file: string): { path: string; count: number; open: unknown[] } | undefined {
  for (const name of readdirSync(unfinishedFolder).filter((one) => one.endsWith('.json'))) {
    const record = JSON.parse(readFileSync(join(unfinishedFolder, name), 'utf8'))
    if (record.name.endsWith(`/${file}`)) return { ...record, path: join(unfinishedFolder, name) }
  }
  return undefined
}

/** Kills the import after it has saved some rows, and before its end. */
async function killMidway(command: string[], file: string): Promise<string> {
  for (let step = 10; !recordOf(file)?.count; step += 2) await runUntil(command, 'SIGKILL', step)
  return recordOf(file)?.path ?? ''
}

/** Kills an import when the signer answers its first run. Its clock is `lagMs` behind. */
async function killAtFirstRun(command: string[], lagMs = 0): Promise<void> {
  const killer = cluster.file(
    'kill-after-write.cjs',
    `const { now } = Date
    Date.now = () => now() - ${lagMs}
    require('node:diagnostics_channel').subscribe('http.client.response.finish', ({ request }) => {
      if (request.method === 'POST' && request.path.startsWith('/api/transactions')) process.kill(process.pid, 'SIGKILL')
    })`,
  )
  await cluster.process(command, { env: { NODE_OPTIONS: `--require ${JSON.stringify(killer)}` } })
}

test('an import that is interrupted and killed at random steps applies each row once, in the order of the file', async () => {
  let resumptions = 0
  for (let round = 0; round < (isLongRun ? 30 : 4); round++) {
    const book = `random${round}`
    const command = commandOf(book, cluster.file(`${book}.csv`, tableOf(rowsUpTo(ROWS))), round % 2 ? 'auto' : book)
    for (let attempt = 0; ; attempt++) {
      const signal = random.upTo(2) === 0 ? 'SIGINT' : 'SIGKILL'
      const { stdout, stderr } = await runUntil(command, signal, random.upTo(24 + 4 * attempt))
      if (stdout.includes('Resumed the import')) resumptions++
      if (stderr.includes('already imported')) break
      assert.ok(attempt < 40, `seed ${seed}: ${stdout}${stderr}`)
    }
    assert.equal(await read(book), await oneByOne(rowsUpTo(ROWS)), `seed ${seed}`)
  }
  assert.ok(resumptions > 0, `seed ${seed}`)
})

test('an import resumes under another name, or with other rows after those that it has sent', async () => {
  const file = cluster.file('edited.csv', tableOf(rowsUpTo(ROWS)))
  const record = await killMidway(commandOf('edited', file), 'edited.csv')
  assert.is(statSync(record).mode & 0o077, 0)
  const rest = ['--rest', join(cluster.folder, 'edited.rest')]
  for (const flags of [rest, [...rest, '--again']])
    await cluster.refused([...commandOf('edited', file), ...flags], 2, 'ALREADY_EXISTS', /without --rest/)

  writeFileSync(file, tableOf(rowsUpTo(ROWS).with(3, 5)))
  await cluster.refused(
    commandOf('edited', file),
    2,
    'ALREADY_EXISTS',
    /repeats the import.*add --only-new.*add --again/,
  )
  const rows = [...rowsUpTo(ROWS - 1), 1, 2]
  const copy = cluster.file('copy.csv', tableOf(rows).replaceAll('\n', '\r\n'))
  assert.match((await cluster.musig(commandOf('edited', copy, 'auto'))).stdout, /Resumed the import/)
  assert.equal(await read('edited'), await oneByOne(rows))
})

test('an import whose uncertain rows have expired looks them up and goes on, also with --rest', async () => {
  for (const book of ['expired', 'expiredRest']) {
    const rest = join(cluster.folder, `${book}.rest`)
    const command = commandOf(book, cluster.file(`${book}.csv`, tableOf(rowsUpTo(5))))
    const [first, second] =
      book === 'expired'
        ? [command, command]
        : [
            [...command, '--rest', rest],
            ['tx', 'submit', '--batch', rest, '--rest', rest],
          ]
    // With this clock, the command signs rows that expired minutes ago, so the signer executes none.
    await killAtFirstRun(first, 4_000_000)
    assert.match((await cluster.good(second)).stdout, /5 succeeded/)
    assert.equal(await read(book), await oneByOne(rowsUpTo(5)))
    await cluster.refused(command, 2, 'ALREADY_EXISTS', /none is new/)
  }
})

test('--only-new sends what a killed import has left of a sorted and extended copy', async () => {
  const rows = rowsUpTo(ROWS).map((row) => 7 * row)
  await killMidway(commandOf('sorted', cluster.file('sorted.csv', tableOf(rows))), 'sorted.csv')
  const lines = [...rows.toReversed(), 1].map((row) =>
    JSON.stringify({ deps: ['sorted'], payload: { row, book: 'sorted' } }),
  )
  const command = ['tx', 'submit', '--batch', cluster.file('sorted.jsonl', lines.join('\n')), '--only-new']
  await cluster.good([...command, '--rest', join(cluster.folder, 'sorted.rest')])
  assert.match((await cluster.good(command)).stdout, /^Skipped 701 rows that were already imported/)
  assert.is(((await read('sorted')) as { count: number }).count, ROWS + 1)
})

test('a file of --rest goes on although its rows equal those that took effect, and counts for --only-new', async () => {
  const rest = join(cluster.folder, 'equal.rest')
  const command = commandOf('equal', cluster.file('equal.csv', tableOf(Array(ROWS).fill(1))))
  await killAtFirstRun([...command, '--rest', rest])
  await cluster.refused(command, 2, 'ALREADY_EXISTS', /--batch \S*equal.rest --rest \S*equal.rest/)
  await cluster.good(['tx', 'submit', '--batch', rest, '--rest', rest])
  const grown = commandOf('equal', cluster.file('grown.csv', tableOf(Array(ROWS + 3).fill(1))))
  await cluster.refused(grown, 2, 'ALREADY_EXISTS', /3 are new; to send only the new rows, add --only-new/)
  await cluster.good([...grown, '--only-new'])
  assert.equal(await read('equal'), await oneByOne(Array(ROWS + 3).fill(1)))
})

test('a finished import needs --again, which resumes too, even if its rows come from a pipe', async () => {
  const rows = rowsUpTo(ROWS)
  const file = cluster.file('twice.csv', tableOf(rows))
  const command = commandOf('twice', file)
  await cluster.musig([...command, '--rest', join(cluster.folder, 'twice.rest')])
  await cluster.refused(command, 2, 'ALREADY_EXISTS', /of its 700 rows were already imported, .*twice.rest.*--again/)
  await killMidway([...command, '--again'], 'twice.csv')
  await cluster.refused(
    [...commandOf('twice', cluster.file('third.csv', tableOf(rows.toReversed()))), '--again'],
    2,
    'ALREADY_EXISTS',
    /have changed.* delete /,
  )
  await cluster.musig([...command, '--again'])
  await cluster.refused(commandOf('twice', cluster.file('same.csv', tableOf(rows))), 2, 'ALREADY_EXISTS', /--again/)
  await cluster.refused(commandOf('twice', '-'), 2, 'ALREADY_EXISTS', /stdin repeats/, tableOf(rows))
  writeFileSync(file, tableOf([701, 702]))
  await cluster.good(command)
  await cluster.good(commandOf('twice', '-'), tableOf([703]))
  await cluster.refused(commandOf('twice', '-'), 2, 'ALREADY_EXISTS', /--again/, tableOf([703]))
  await cluster.good([...commandOf('twice', '-'), '--again'], tableOf([703]))
  assert.equal(await read('twice'), await oneByOne([...rows, ...rows, 701, 702, 703, 703]))
})

test('an import with --rest that was killed is recognised after its first row has been corrected', async () => {
  const rows = rowsUpTo(ROWS + 2)
  const file = cluster.file('killed.csv', tableOf(rows))
  const command = commandOf('killed', file)
  const rest = join(cluster.folder, 'killed.rest')
  await killAtFirstRun([...command, '--rest', rest])
  await until('the first run', async () => (await cluster.musig(['query', 'killed'])).code === 0)
  writeFileSync(file, tableOf(rows.with(0, 1)))
  await cluster.refused(command, 2, 'ALREADY_EXISTS', /repeats the import/)
})

test('a file of --rest is read as UTF-8 although --encoding names another', async () => {
  const file = join(cluster.folder, 'latin.csv')
  writeFileSync(file, 'row,note\n6,Säge\n1,\n', 'latin1')
  const [rest, encoding] = [join(cluster.folder, 'latin.rest'), ['--encoding', 'windows-1252']]
  await cluster.musig([...commandOf('latin', file, 'auto'), ...encoding, '--rest', rest])
  await cluster.good(['tx', 'submit', '--batch', rest, ...encoding])
  assert.is(await read('latin:note'), 'Säge')
})

test.run()
