// runs in CI
/** Someone who corrects some rows of a file and repeats its import must not apply the others again. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { ImportSource } from '../../../src/lib/tools/cluster/import/import-source.js'
import { openInputFile } from '../../../src/lib/tools/cluster/import/input-file.js'
import { openJournal } from '../../../src/lib/tools/cluster/import/open-journal.js'
import type { Outcome } from '../../../src/lib/tools/cluster/import/retrying-submitter.js'

const machine = 'sha256:ab/5/keyed'
const folder = mkdtempSync(join(tmpdir(), 'musig-import-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

/** Imports rows, of which the cluster declines `bad`. Returns `sent`, or the message of the refusal. */
async function importRows(name: string, rows: string[], again = false): Promise<string> {
  writeFileSync(join(folder, name), `to\n${rows.join('\n')}\n`)
  const input = await openInputFile(join(folder, name))
  const outcomeOf = ({ line }: { line: number }) =>
    ({ result: { status: 'executed', receipt: { ok: rows[line - 2] !== 'bad' } } }) as Outcome
  try {
    const source = await ImportSource.open(input, { deps: 'auto', table: { fields: [], numbers: [] } }, () => {})
    const connection = { folder: { path: folder } } as never
    const request = { connection, source, machine, senderKey: new Uint8Array(32), again }
    const journal = present(await openJournal({ ...request, rest: undefined, signal: undefined }), 'a journal')
    for await (const group of journal.remaining(source.read(machine)))
      await journal.saveRun(
        [...group].map((item) => ({ row: { item, turn: 0, attempts: 0 }, outcome: outcomeOf(item) })),
      )
    await journal.finish().finally(() => journal.release())
    return 'sent'
  } catch (error) {
    return (error as Error).message
  } finally {
    await input.close()
  }
}

const REFUSAL = /row \d+ .* already took effect .* --again/
const payments = (first: number, count: number) => Array.from({ length: count }, (_, i) => `payee-${first + i}`)

test('a file whose failed row was corrected or removed is refused while it has the rows that took effect', async () => {
  assert.is(await importRows('a.csv', ['bad', 'ann', 'bad', 'bob']), 'sent')
  assert.match(await importRows('a.csv', ['cem', 'ann', 'dan', 'bob']), /row 3 .* took effect .* --again/)
  assert.match(await importRows('a.csv', ['ann', 'bob']), /row 2 .* took effect/)
  assert.is(await importRows('a.csv', ['cem', 'dan']), 'sent')
  assert.is(await importRows('a.csv', ['eve', 'fay']), 'sent')
})

test('a file without failures is refused after a row was changed, added or removed, or the rows were sorted', async () => {
  for (const rows of [payments(0, 2), payments(0, 3), payments(0, 300), Array<string>(300).fill('ann')]) {
    const name = `edited-${rows.length}-${rows[0]}.csv`
    assert.is(await importRows(name, rows), 'sent')
    const changed = rows.with(0, 'zoe')
    for (const edited of [changed, rows.with(-1, 'zoe'), ['zoe', ...rows], rows.slice(1), changed.toReversed()])
      assert.match(await importRows(name, edited), REFUSAL, name)
    assert.is(await importRows(name, changed, true), 'sent')
  }
})

test('a file of a few recurring rows is refused after several of them were changed', async () => {
  const tickets = Array.from({ length: 300 }, (_, i) => `ticket-${i % 3}`)
  assert.is(await importRows('tickets.csv', tickets), 'sent')
  const corrected = tickets.map((row, i) => (i % 60 === 0 ? 'ticket-1' : row))
  assert.match(await importRows('tickets.csv', corrected), REFUSAL)
})

test('a file is refused whose failed rows were corrected to equal those that took effect', async () => {
  assert.is(await importRows('b.csv', ['ann', 'bad', 'bad', 'bad']), 'sent')
  assert.match(await importRows('b.csv', ['ann', 'ann', 'ann', 'ann']), REFUSAL)
})

test('each day’s rows can have the same path, although some recur or have failed', async () => {
  for (const day of [0, 1, 2]) {
    assert.is(await importRows('few.csv', ['rent', 'bad', ...payments(2 * day, 2)]), 'sent')
    assert.is(await importRows('many.csv', payments(1000 + 270 * day, 300)), 'sent')
    assert.is(await importRows('one.csv', payments(2000 + day, 1)), 'sent')
    // Sales without a date or an id: the same five rows, in other numbers.
    const sales = Array.from({ length: 100 + 30 * day }, (_, i) => `item-${(i + day) % 5}`)
    assert.is(await importRows('sales.csv', sales), 'sent')
  }
})

test.run()
