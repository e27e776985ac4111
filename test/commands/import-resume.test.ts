// runs in CI
// time limit: 300 s
/** Repeating the command of an import never applies a row twice, wherever the import has stopped. */
import { copyFileSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import { freshSeed } from '../fresh-seed.js'
import { isLongRun } from '../long-run.js'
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
const unfinishedFolder = join(cluster.home, 'clusters', 'default', 'imports', 'unfinished')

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
    if (record.path.endsWith(`/${file}`)) return { ...record, path: join(unfinishedFolder, name) }
  }
  return undefined
}

/** Kills the import after it has saved some rows, and before its end. */
async function killMidway(command: string[], file: string): Promise<string> {
  for (let step = 6; !recordOf(file)?.count; step += 2) await runUntil(command, 'SIGKILL', step)
  return recordOf(file)?.path ?? ''
}

test('an import that is interrupted and killed at random steps applies each row once, in the order of the file', async () => {
  let resumptions = 0
  for (let round = 0; round < (isLongRun ? 30 : 4); round++) {
    const book = `random${round}`
    const command = commandOf(book, cluster.file(`${book}.csv`, tableOf(rowsUpTo(ROWS))), round % 2 ? 'auto' : book)
    for (let attempt = 0; ; attempt++) {
      const signal = random.upTo(2) === 0 ? 'SIGINT' : 'SIGKILL'
      const { stdout, stderr } = await runUntil(command, signal, random.upTo(16 + 4 * attempt))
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
  await cluster.refused(commandOf('other', file), 2, 'ALREADY_EXISTS', /which it has sent, have changed/)
  const copy = join(cluster.folder, 'copy.csv')
  copyFileSync(file, copy)
  await cluster.refused(commandOf('other', copy), 2, 'ALREADY_EXISTS', /have changed/)
  writeFileSync(file, tableOf(rowsUpTo(ROWS).with(3, 5)))
  await cluster.refused(commandOf('edited', file), 2, 'ALREADY_EXISTS', /have changed.*add --again/)
  const rows = [...rowsUpTo(ROWS - 1), 1, 2]
  writeFileSync(file, tableOf(rows).replaceAll('\n', '\r\n'))
  assert.match((await cluster.musig(commandOf('edited', file))).stdout, /Resumed the import/)
  assert.equal(await read('edited'), await oneByOne(rows))
})

test('an import whose uncertain rows have expired is refused', async () => {
  const command = commandOf('expired', cluster.file('expired.csv', tableOf(rowsUpTo(ROWS + 1))))
  const record = await killMidway(command, 'expired.csv')
  writeFileSync(record, readFileSync(record, 'utf8').replace(/"expiry":\d+/g, '"expiry":1'))
  await cluster.refused(command, 2, 'ALREADY_EXISTS', /rows 2–\d+, which it sent last, expired .*musig tx show/)
})

test('a finished import needs --again, which resumes too, whereas other rows and a pipe do not', async () => {
  const rows = rowsUpTo(ROWS)
  const file = cluster.file('twice.csv', tableOf(rows))
  const command = commandOf('twice', file)
  await cluster.musig([...command, '--rest', join(cluster.folder, 'twice.rest')])
  await cluster.refused(
    command,
    2,
    'ALREADY_EXISTS',
    /first 700 transactions .* already imported .*twice.rest.*--again/,
  )
  await killMidway([...command, '--again'], 'twice.csv')
  await cluster.refused([...commandOf('third', file), '--again'], 2, 'ALREADY_EXISTS', /have changed.* delete /)
  await cluster.musig([...command, '--again'])
  await cluster.refused(commandOf('twice', cluster.file('same.csv', tableOf(rows))), 2, 'ALREADY_EXISTS', /--again/)
  writeFileSync(file, tableOf([1, 2]))
  await cluster.good(command)
  for (const _ of [0, 1]) await cluster.good(commandOf('twice', '-'), tableOf([3]))
  assert.equal(await read('twice'), await oneByOne([...rows, ...rows, 1, 2, 3, 3]))
})

test('an import with --rest that was killed is recognised after its first row has been corrected', async () => {
  const rows = rowsUpTo(ROWS + 2)
  const file = cluster.file('killed.csv', tableOf(rows))
  const command = commandOf('killed', file)
  const rest = join(cluster.folder, 'killed.rest')
  for (let step = 6; (await cluster.musig(['query', 'killed'])).stderr.includes('has nothing at'); step += 2)
    await runUntil([...command, '--again', '--rest', `${rest}${step}`], 'SIGKILL', step)
  writeFileSync(file, tableOf(rows.with(0, 1)))
  await cluster.refused(command, 2, 'ALREADY_EXISTS', /much in common/)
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
