/** The records that release 0.11.0 has written keep protecting their files. */
import { hash } from 'node:crypto'
import { mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromJson } from '../../../src/lib/base/codec.js'
import { present } from '../../../src/lib/base/errors.js'
import { type Transaction, transactionCodec } from '../../../src/lib/protocol/model/transaction.js'
import { countsOf, SimulatedImports } from './simulated-imports.js'

/** That release has imported `finished.txt`, `with-rest.txt` with `--rest`, and `killed.txt`, which it did not finish. */
const STORED = readFileSync(new URL('../../fixtures/import-records-0.11.0.json', import.meta.url), 'utf8')
const payments = (first: number, count: number) => Array.from({ length: count }, (_, i) => `payee-${first + i}`)
const FINISHED = payments(0, 60).with(7, 'bad')

let imports: SimulatedImports
let inFlight: Transaction[]
test.before.each(() => {
  imports = new SimulatedImports()
  const files = JSON.parse(STORED.replaceAll('/tmp/payments', realpathSync(imports.home)))
  for (const [name, content] of Object.entries<{ path: string }[] & { open?: { transaction: unknown }[] }>(files)) {
    const moved = name.replace(/path-\w+/, () => `path-${hash('sha256', content[0]?.path ?? '')}`)
    const path = join(imports.folder.path, 'imports', moved)
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
    writeFileSync(path, JSON.stringify(content))
    if (content.open) inFlight = content.open.map(({ transaction }) => fromJson(transactionCodec, transaction, name))
  }
  imports.senderKey = present(inFlight[0]?.client ?? undefined, 'the sender')
})
test.after.each(() => imports.remove())

test('a file that has grown allows --only-new, which also sends the row that had failed', async () => {
  const [grown, name] = [[...FINISHED, 'ann'], 'finished.txt']
  assert.match(await imports.run(grown, { name }), /59 of its 61 rows were already imported, and 2 are new/)
  imports.declined.clear()
  assert.is(await imports.run(grown, { name, flag: 'only-new' }), 'sent')
  assert.equal([...imports.effects.keys()], ['bad', 'ann'])
  assert.match(await imports.run(grown.toReversed(), { format: 'lines' }), /none is new/)
})

test('an edited copy is refused under any name, also with --only-new, whereas new rows pass', async () => {
  for (const rows of [payments(0, 60), FINISHED.toReversed(), payments(100, 41)])
    for (const flag of [undefined, 'only-new'] as const)
      assert.match(await imports.run(rows, { name: 'copy.txt', flag }), /--only-new cannot help.* add --again/)
  assert.is(await imports.run([...payments(0, 3), ...payments(500, 60)], { name: 'finished.txt' }), 'sent')
  assert.is(await imports.run(payments(0, 60), { flag: 'again' }), 'sent')
  assert.is(await imports.run(payments(0, 61), { flag: 'only-new' }), 'sent')
  assert.is(imports.effects.get('payee-59'), 1)
})

test('--only-new is refused if the rows of an earlier import follow the matching prefix', async () => {
  const rows = [...payments(200, 20), ...FINISHED]
  assert.match(await imports.run(rows, { flag: 'only-new' }), /finished.txt .*--only-new cannot help/)
  assert.is(imports.effects.size, 0)
})

test('an unfinished import resumes, and refuses its file while the rows that it has sent differ', async () => {
  const [rows, name] = [payments(200, 20), 'killed.txt']
  for (const transaction of inFlight.slice(0, 5)) imports.execute(transaction)
  assert.match(await imports.run(rows.toReversed(), { name }), /repeats the import of .*killed.txt/)
  assert.is(await imports.run(rows, { name }), 'resumed')
  assert.equal(imports.effects, countsOf(rows))
})

test.run()
