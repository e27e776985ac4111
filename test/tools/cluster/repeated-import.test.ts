// runs in CI
// time limit: 300 s
/** An import is recognised by its rows, whatever happens to its input between two attempts. */
import { hash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import type { ImportRecord } from '../../../src/lib/tools/cluster/import/import-record.js'
import { RECENT } from '../../../src/lib/tools/cluster/import/import-records.js'
import { inheritImports, withExportMark } from '../../../src/lib/tools/cluster/import/inherited-records.js'
import { RetryFile } from '../../../src/lib/tools/cluster/import/retry-file.js'
import { countApplied, findKnownRows } from '../../../src/lib/tools/cluster/import/row-comparison.js'
import { wordsOf } from '../../../src/lib/tools/cluster/import/row-fingerprints.js'
import { freshSeed } from '../../fresh-seed.js'
import { isLongRun } from '../../long-run.js'
import { type Attempt, countsOf, FORMATS, RUN_LENGTH, SimulatedImports } from './simulated-imports.js'

const seed = freshSeed()
const DEFAULT_RECENT = { ...RECENT }
let imports: SimulatedImports
test.before.each(() => {
  imports = new SimulatedImports()
})
test.after.each(() => {
  imports.remove()
  Object.assign(RECENT, DEFAULT_RECENT)
})

const REFUSAL = /repeats the import .* add --only-new; .* add --again$/
const ONLY_NEW = { flag: 'only-new' } as const
const payments = (first: number, count: number) => Array.from({ length: count }, (_, i) => `payee-${first + i}`)
const copies = (row: string, count: number) => Array<string>(count).fill(row)
const sorted = (counts: Map<string, number>) => [...counts].sort()
const assertEffects = (rows: readonly string[]) => assert.equal(sorted(imports.effects), sorted(countsOf(rows)))

test('no row takes effect twice without --again, and --only-new leaves none out', async () => {
  const random = new SeededRandom(seed)
  const pick = <T>(list: readonly T[]) => list[random.upTo(list.length - 1)] as T
  const seen = new Set<string>()
  for (let round = 0; round < (isLongRun ? 200 : 12); round++) {
    imports.remove()
    imports = new SimulatedImports()
    let next = 0
    const newRow = () => (random.upTo(4) === 0 ? `rent-${random.upTo(2)}` : `payee-${next++}`)
    let rows = Array.from({ length: 40 + random.upTo(60) }, newRow)
    imports.declined = new Set(payments(random.upTo(40), 2))
    const edits = [
      () => rows.with(random.upTo(rows.length - 1), newRow()),
      () => rows.toSpliced(random.upTo(rows.length - 1), 1),
      () => rows.toSorted(),
      () => rows.toReversed(),
      () => [...rows, ...Array.from({ length: pick([1, 3, 30]) }, newRow)],
      () => [newRow(), ...rows],
      () => rows,
      () => rows,
    ]
    /** For each row, the most often that any input has had it. */
    const asked = new Map<string, number>()
    for (let step = 0; step <= 12; step++) {
      const isLast = step === 12
      if (!isLast) rows = pick(edits)()
      if (step === 6) imports.declined.clear()
      for (const [row, count] of countsOf(rows)) asked.set(row, Math.max(count, asked.get(row) ?? 0))
      const executed = pick([0, RUN_LENGTH / 2, RUN_LENGTH])
      const kill = { run: random.upTo(2), executed, areOthersHeld: pick([true, false]), isExpired: pick([true, false]) }
      const attempt: Attempt = {
        name: pick(['a.txt', 'b.txt', `copy-${step}.txt`]),
        format: pick(['table', 'spreadsheet', 'lines', 'list', 'texts'] as const),
        flag: isLast ? 'only-new' : pick([undefined, 'only-new'] as const),
        kill: isLast ? undefined : pick([kill, kill, undefined]),
      }
      let outcome = await imports.run(rows, attempt)
      // A resumed import has passed its declined rows, as it reports.
      if (isLast && outcome === 'resumed') outcome = await imports.run(rows, attempt)
      const where = `seed ${seed}, round ${round}, step ${step}: ${outcome}`
      seen.add(REFUSAL.test(outcome) && !attempt.flag ? 'refused' : outcome)
      for (const [row, count] of imports.effects) assert.ok(count <= (asked.get(row) ?? 0), `${where}: ${row} twice`)
      if (outcome !== 'sent' || !attempt.flag) continue
      for (const [row, count] of countsOf(rows))
        assert.ok(imports.declined.has(row) || (imports.effects.get(row) ?? 0) >= count, `${where}: ${row} left out`)
    }
  }
  assert.equal([...seen].sort(), ['killed', 'refused', 'resumed', 'sent'], `seed ${seed}`)
})

test('a corrected copy is refused with the number of new rows, and a declined row is one of them', async () => {
  const rows = payments(0, 20)
  imports.declined.add('payee-3')
  assert.is(await imports.run(rows.with(7, 'bad')), 'sent')
  imports.declined.clear()
  assert.match(await imports.run(rows, { name: 'copy.txt' }), /18 of its 20 rows were already imported, and 2 are new/)
  assert.is(await imports.run(rows, ONLY_NEW), 'sent')
  assert.match(await imports.run(rows), /20 of its 20 rows were already imported, and none is new/)
  assertEffects(rows)
})

test('it takes most of the rows of either side to repeat an import', async () => {
  await imports.run(payments(0, 20))
  assert.match(await imports.run([...payments(100, 200), ...payments(0, 11)]), REFUSAL)
  assert.match(await imports.run(['new', ...payments(5, 2)]), REFUSAL)
  assert.is(await imports.run([...payments(100, 200), ...payments(0, 10)]), 'sent')
  assert.is(await imports.run(['new', 'payee-15']), 'sent')
})

test('a row is the same whether its accents are composed or not', async () => {
  await imports.run(['Zoë'])
  assert.match(await imports.run(['Zoë'.normalize('NFD')]), REFUSAL)
})

test('equal rows count as often as they occur', async () => {
  await imports.run(copies('ann', 30))
  assert.match(await imports.run(copies('ann', 32)), /30 of its 32 rows .* 2 are new/)
  for (const count of [32, 33, 33, 40]) await imports.run(copies('ann', count), ONLY_NEW)
  assertEffects(copies('ann', 40))
  assert.is(await imports.run([...copies('ann', 3), ...payments(0, 20)].reverse()), 'sent')
})

test('an import of fewer than five rows blocks only inputs that begin with them', async () => {
  await imports.run(['ann', 'bad', 'bob', 'cem'])
  for (const rows of [
    ['ann', 'dan', 'bob', 'cem'],
    ['ann', 'bob', 'cem', ...payments(0, 9)],
  ])
    assert.match(await imports.run(rows), REFUSAL)
  assert.is(await imports.run(['ann', 'bob']), 'sent')
  assert.is(await imports.run([...payments(0, 9), 'ann', 'bob', 'cem']), 'sent')
  // Its size is that of its input, however many rows have failed.
  await imports.run(['eve', ...copies('bad', 4)])
  assert.match(await imports.run([...payments(20, 4), 'eve']), REFUSAL)
})

test('a daily file of new rows needs no flag, even if a few rows recur or fail', async () => {
  for (let day = 0; day < 8; day++) {
    assert.is(await imports.run(['rent', 'bad', ...payments(2 * day, 2)]), 'sent')
    const rows = ['rent', 'fee', 'fee', 'bad', ...payments(1000 + 54 * day, 60)]
    assert.is(await imports.run(rows), 'sent')
    if (day % 2 === 0) assert.is(await imports.run(rows, ONLY_NEW), 'sent')
    assert.is(await imports.run(payments(2000 + day, 1)), 'sent')
  }
  assert.is(imports.effects.get('rent'), 16)
})

test('--only-new skips the recurring rows of each import that the input repeats, and of no other', async () => {
  const days = [0, 1, 2].map((day) => ['rent', ...payments(10 * day, 10)])
  for (const rows of days.slice(0, 2)) await imports.run(rows)
  await imports.run(['rent', ...payments(100, 10)])
  await imports.run(days.flat(), ONLY_NEW)
  assertEffects([...days.flat(), 'rent', ...payments(100, 10)])
})

test('a row that fails in an import with --again is new, although it took effect the month before', async () => {
  const rows = payments(0, 40)
  await imports.run(rows)
  imports.declined.add('payee-3')
  await imports.run(rows, { flag: 'again', kill: { run: 1, executed: 5 } })
  assert.match(await imports.run(rows.toReversed(), { flag: 'again' }), /replace --again with --only-new/)
  imports.declined.clear()
  await imports.run(rows.toReversed(), ONLY_NEW)
  assertEffects([...rows, ...rows])
})

test('an interrupted import does not resume over rows that another import has applied since', async () => {
  const rows = payments(0, 100)
  await imports.run(rows, { kill: { run: 0, executed: RUN_LENGTH } })
  assert.is(await imports.run(rows.slice(RUN_LENGTH, 90)), 'sent')
  assert.match(await imports.run(rows), /10 are new/)
  await imports.run(rows, ONLY_NEW)
  assertEffects(rows)
})

test('uncertain rows that have expired are looked up, and refuse the input if their receipts are gone', async () => {
  const rows = payments(0, 50)
  await imports.run(rows, { kill: { run: 1, executed: 5, isExpired: true } })
  imports.hasReceipts = false
  for (const attempt of [{}, ONLY_NEW])
    assert.match(await imports.run(rows, attempt), /rows 18–33, which expired, .*musig tx show .* add --again/)
  imports.hasReceipts = true
  assert.is(await imports.run(rows), 'resumed')
  assertEffects(rows)
  const others = copies('ann', 50)
  await imports.run(others, { kill: { run: 1, executed: 5, isExpired: true } })
  imports.hasReceipts = false
  assert.is(await imports.run(others.slice(21), { flag: 'again' }), 'sent')
  assertEffects([...rows, ...others])
})

test('a second command with the same rows is refused while the first has not even sent one', async () => {
  const rows = payments(0, 100)
  let second = ''
  const meanwhile = async () => {
    second = await imports.run(rows.toReversed(), { name: 'copy.txt' })
    assert.is(await imports.run(payments(100, 9), { name: 'other.txt' }), 'sent')
  }
  await imports.run(rows, { meanwhile })
  assert.match(second, /is still running/)
  assertEffects(payments(0, 109))
})

test('nothing continues an import after a migration, until the remaining rows come with --again', async () => {
  const rows = payments(0, 50)
  await imports.run(rows, { kill: { run: 1, executed: 5 } })
  imports.dataVersion = 2
  for (const attempt of [{}, ONLY_NEW])
    assert.match(await imports.run(rows, attempt), /dataVersion 1, .* version 2, .*\(rows 23–51\).* add --again/)
  assert.is(await imports.run(rows.slice(21), { flag: 'again' }), 'sent')
  assertEffects(rows)
})

test('the records are bounded, but a file that grows or is refused every day stays protected', async () => {
  Object.assign(RECENT, { imports: 8, ofOneSeries: 3 })
  await imports.run(payments(1000, 9))
  await imports.run(payments(2000, 9))
  for (let day = 1; day <= 12; day++) {
    await imports.run(payments(0, 6 * day), ONLY_NEW)
    await imports.run(payments(3000 + day, 1))
    assert.match(await imports.run(payments(1000, 9)), REFUSAL)
  }
  assertEffects([...payments(0, 72), ...payments(1000, 9), ...payments(2000, 9), ...payments(3001, 12)])
  assert.is(readdirSync(join(imports.folder.path, 'imports', 'recent')).length, 8)
  assert.is(readdirSync(join(imports.folder.path, 'imports', 'rows')).length, 1)
  assert.is(await imports.run(payments(2000, 9)), 'sent')
})

/** Imports a growing file until the records of its first imports are gone, and returns its rows. */
async function outgrowRecords(): Promise<string[]> {
  RECENT.ofOneSeries = 3
  for (let day = 1; day <= 6; day++) await imports.run(payments(0, 6 * day), ONLY_NEW)
  return payments(0, 36)
}

test('a part of a growing file does not make --only-new forget the rest', async () => {
  const rows = await outgrowRecords()
  await imports.run(rows.slice(0, 9), ONLY_NEW)
  await imports.run([...rows, 'ann'], ONLY_NEW)
  assertEffects([...rows, 'ann'])
})

test('a resumed import with --only-new skips rows whose imports are no longer recent', async () => {
  const rows = [...payments(100, 40), ...(await outgrowRecords())]
  await imports.run(rows, { ...ONLY_NEW, kill: { run: 1, executed: 5 } })
  await imports.run(['other'])
  assert.is(await imports.run(rows), 'resumed')
  assertEffects([...rows, 'other'])
})

test('a restored cluster refuses a growing file if the records of its exported rows are gone', async () => {
  const rows = await outgrowRecords()
  const genesis = { digest: 'd', checksum: 'c' }
  await withExportMark(imports.folder, {}, imports.tracer, async () => genesis)
  await imports.run([...rows, 'ann'], ONLY_NEW)
  writeFileSync(join(imports.folder.path, 'cluster.json'), '')
  Object.assign(imports, { folder: imports.newCluster('restored'), effects: countsOf(rows) })
  await inheritImports(imports.folder, genesis)
  assert.match(await imports.run([...rows, 'ann'], ONLY_NEW), /--only-new cannot help/)
  assertEffects(rows)
})

test('--only-new skips failed rows that a small import has applied since', async () => {
  const rows = payments(0, 20)
  await imports.run(['rent'])
  imports.declined = new Set(payments(7, 3))
  await imports.run(rows)
  imports.declined.clear()
  assert.is(await imports.run(payments(7, 2)), 'sent')
  assert.match(await imports.run(rows), /19 of its 20 rows/)
  await imports.run([...rows, 'rent'], ONLY_NEW)
  assertEffects([...rows, 'rent', 'rent'])
})

test('an input that replaces the file of --rest after a kill is compared like any other', async () => {
  const rows = payments(0, 50)
  await imports.run(rows, { isRest: true, kill: { run: 1, executed: 5 } })
  assert.match(await imports.run(rows, { isRest: true }), /21 of its 50 rows/)
  await imports.run(rows, ONLY_NEW)
  assertEffects(rows)
})

test('the refusal of a replaced file of --rest does not advise submitting that file', async () => {
  await imports.run(payments(0, 50), { isRest: true, kill: { run: 1, executed: 5 } })
  assert.not.match(await imports.run(payments(0, 50), { isRest: true }), /--rest/)
})

const write = (name: string, rows: readonly string[]) => writeFileSync(join(imports.home, name), FORMATS.lines(rows))

test('a file of --rest that ends in a copy of the input passes as the remainder, but its replacement does not', async () => {
  const rows = copies('ann', 50)
  write('rows.txt', rows)
  for (let i = 0; i < 2; i++) assert.is(await imports.runWithRest('rows.txt', 'rows.txt', { count: 5 }), 'sent')
  write('other.txt', payments(0, 50))
  await imports.runWithRest('other.txt', 'other.txt', { count: 10 })
  write('other.txt', payments(0, 50))
  assert.match(await imports.runWithRest('other.txt', 'other.txt'), /10 of its 50 rows/)
  assert.is(await imports.runWithRest('rows.txt', 'rows.txt'), 'sent')
  assertEffects([...rows, ...payments(0, 10)])
})

test('a rejected row that stays signed takes effect once, whether --rest or --only-new sends it first', async () => {
  for (const first of [0, 100]) {
    const rows = payments(first, 10)
    write('rows.txt', rows)
    await imports.runWithRest('rows.txt', 'rest.txt', { doubted: payments(first + 3, 1) })
    if (first > 0) assert.is(await imports.run(rows, ONLY_NEW), 'sent')
    assert.match(await imports.runWithRest('rest.txt', 'rest.txt'), first > 0 ? REFUSAL : /^sent$/)
    assert.is(await imports.run(rows, ONLY_NEW), 'sent')
  }
  assertEffects([...payments(0, 10), ...payments(100, 10)])
})

test('an uncertain row counts once, although the file of --rest sends it again after it was looked up', async () => {
  await imports.run(copies('ann', 5), { isRest: true, kill: { run: 0, executed: 5 } })
  const [name = ''] = readdirSync(join(imports.folder.path, 'imports', 'open')).filter((one) => one.endsWith('.json'))
  const { open } = JSON.parse(readFileSync(join(imports.folder.path, 'imports', 'open', name), 'utf8')) as ImportRecord
  const path = join(imports.home, 'rows.txt')
  const rest = await RetryFile.open(path, path)
  await rest.begin(Readable.from([open.map(({ turn, transaction }) => [turn, { transaction }])]))
  assert.is(await imports.runWithRest('rows.txt', 'rows.txt'), 'sent')
  await imports.run(copies('ann', 8), ONLY_NEW)
  assertEffects(copies('ann', 8))
})

test('a renamed file of --rest keeps its data version, and has the rows that remain', async () => {
  write('rows.txt', copies('ann', 12))
  await imports.runWithRest('rows.txt', 'rest.txt', { count: 8 })
  renameSync(join(imports.home, 'rest.txt'), join(imports.home, 'renamed.txt'))
  imports.dataVersion = 2
  assert.match(await imports.runWithRest('renamed.txt', 'next.txt'), /dataVersion 1, .* version 2/)
  imports.dataVersion = 1
  assert.is(await imports.runWithRest('renamed.txt', 'next.txt'), 'sent')
  assert.match(await imports.runWithRest('renamed.txt', 'next.txt'), REFUSAL)
  assertEffects(copies('ann', 12))
})

test('a file that replaces that of --rest is compared, even if it has no more rows than were left', async () => {
  const rows = payments(0, 14)
  write('rows.txt', rows)
  await imports.runWithRest('rows.txt', 'rest.txt', { count: 4 })
  write('rest.txt', rows.slice(0, 10))
  assert.match(await imports.runWithRest('rest.txt', 'rest.txt'), /4 of its 10 rows/)
  await imports.run(rows, ONLY_NEW)
  assertEffects(rows)
})

test('an edited file of --rest has the rows that remain, although they equal rows that took effect', async () => {
  write('rows.txt', [...copies('ann', 12), 'bad'])
  await imports.runWithRest('rows.txt', 'rest.txt', { count: 8 })
  write('rest.txt', ['bob', ...copies('ann', 4)])
  assert.is(await imports.runWithRest('rest.txt', 'rest.txt'), 'sent')
  assertEffects(['bob', ...copies('ann', 12)])
  assert.equal(readdirSync(join(imports.folder.path, 'imports', 'rows')), [])
})

test('a file of --rest keeps its data version although it was renamed and edited, also after a kill', async () => {
  write('rows.txt', payments(0, 12))
  await imports.runWithRest('rows.txt', 'rest.txt', { count: 8 })
  await imports.run(payments(100, 50), { isRest: true, kill: { run: 0, executed: 5 } })
  imports.dataVersion = 2
  for (const rows of [['ann', ...payments(9, 3)], payments(120, 30)]) {
    assert.match(await imports.run(rows, { name: 'edited.txt' }), /dataVersion 1, .* version 2, .* add --again/)
    assert.is(await imports.run(rows, { name: 'edited.txt', flag: 'again' }), 'sent')
  }
  assert.is(await imports.run(['payee-8', ...payments(200, 3)], { name: 'daily.txt' }), 'sent')
})

const KEYS = { format: 'keys' } as const
const KEYS_REFUSAL = /differ only in their keys.* add --again/

test('--only-new does not guess among rows that differ only in their keys', async () => {
  const onlyNew = { ...KEYS, ...ONLY_NEW }
  await imports.run(payments(0, 10), KEYS)
  for (const rows of [['ann', ...payments(0, 10)], payments(100, 10)])
    assert.match(await imports.run(rows, onlyNew), KEYS_REFUSAL)
  imports.declined.add('payee-12')
  for (const count of [10, 11, 15]) assert.is(await imports.run(payments(0, count), onlyNew), 'sent')
  assert.match(await imports.run(payments(0, 15), onlyNew), KEYS_REFUSAL)
  imports.declined.clear()
  assert.is(await imports.run(['payee-12'], { ...KEYS, flag: 'again' }), 'sent')
  assertEffects(payments(0, 15))
})

test('a known payload with another key is not skipped, whereas one with a further key or none is', async () => {
  const credit = (amount: number, ...deps: string[]) => JSON.stringify({ deps, payload: { amount } })
  const credits = (...more: string[]) => payments(0, 20).map((to, amount) => credit(amount, to, ...more))
  const attempt = { format: 'written' } as const
  await imports.run(credits(), { ...attempt, kill: { run: 0, executed: RUN_LENGTH } })
  for (const flag of [undefined, 'only-new'] as const)
    for (const rows of [credits().with(3, credit(3, 'ann')), [credit(3, 'ann')]])
      assert.match(await imports.run(rows, { ...attempt, flag }), KEYS_REFUSAL)
  assert.is(await imports.run(credits('total'), attempt), 'resumed')
  const found = credits().map((_, amount) => JSON.stringify({ deps: 'auto', payload: { amount } }))
  for (const rows of [credits().toReversed(), found]) assert.match(await imports.run(rows, attempt), /none is new/)
  assertEffects(payments(0, 20))
})

test('rows that differ only in their keys resume only in their order', async () => {
  const rows = payments(0, 50)
  await imports.run(rows, { ...KEYS, kill: { run: 1, executed: 5 } })
  assert.match(await imports.run(rows.toReversed(), KEYS), KEYS_REFUSAL)
  assert.is(await imports.run(rows, KEYS), 'resumed')
  assertEffects(rows)
})

test('a cluster from an export inherits the rows that the export includes, and resumes there', async () => {
  const [early, interrupted, late] = [payments(0, 1100), payments(2000, 1200), payments(4000, 9)]
  const empty = { digest: 'd0', checksum: 'c0' }
  await withExportMark(imports.folder, {}, imports.tracer, async () => empty)
  await imports.run(early)
  await imports.run(interrupted, { kill: { run: 2, executed: 5 } })
  const genesis = { digest: 'd1', checksum: 'c1' }
  await withExportMark(imports.folder, {}, imports.tracer, async () => genesis)
  const exported = new Map(imports.effects)
  for (const rows of [interrupted, late]) await imports.run(rows)
  const running = payments(5000, 9)
  const during = { digest: 'd2', checksum: 'c2' }
  await withExportMark(imports.folder, {}, imports.tracer, () => imports.run(running).then(() => during))
  writeFileSync(join(imports.folder.path, 'cluster.json'), '')

  Object.assign(imports, { folder: imports.newCluster('restored'), effects: exported })
  await inheritImports(imports.folder, genesis)
  assert.match(await imports.run(early.toReversed()), REFUSAL)
  assert.is(await imports.run(interrupted), 'resumed')
  assert.is(await imports.run(late), 'sent')
  assertEffects([...early, ...interrupted, ...late])

  imports.folder = imports.newCluster('empty')
  await inheritImports(imports.folder, empty)
  assert.ok(existsSync(join(imports.folder.path, 'imports', 'inherited')))
  assert.is(await imports.run(late), 'sent')

  imports.folder = imports.newCluster('doubtful')
  await inheritImports(imports.folder, during)
  assert.match(await imports.run(running, ONLY_NEW), /--only-new cannot help/)
  assert.is(await imports.run(running, { flag: 'again' }), 'sent')
  assert.is(await imports.run([...running, 'ann'], ONLY_NEW), 'sent')
})

test('a comparison in many parts finds the same rows as one in a single table', () => {
  const random = new SeededRandom(seed)
  const list = (length: number) => Array.from({ length }, () => hash('sha256', `${random.upTo(3000)}`).slice(0, 32))
  const [rows, applied] = [list(5000), list(4000)]
  const input = { count: rows.length, fingerprints: () => [wordsOf(rows.slice(0, 999)), wordsOf(rows.slice(999))] }
  const history = [{ type: 'applied' as const, rows: () => [wordsOf(applied)] }]
  const left = countsOf(applied)
  const expected = rows.map((row) => (left.set(row, (left.get(row) ?? 0) - 1).get(row) ?? 0) >= 0)
  for (const rowsPerPart of [5000, 300]) {
    const known = findKnownRows(input, history, [], rowsPerPart)
    assert.equal(
      rows.map((_, turn) => known.isApplied(turn)),
      expected,
      `seed ${seed}`,
    )
    assert.equal(countApplied(input, [[], history], rowsPerPart), [0, expected.filter(Boolean).length])
  }
})

test.run()
