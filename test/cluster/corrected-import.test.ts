// runs in CI
/** Someone who corrects the failed rows of a file and repeats its import must not apply the others again. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { ImportSource } from '../../src/lib/cluster/import/import-source.js'
import { openInputFile } from '../../src/lib/cluster/import/input-file.js'
import { openJournal } from '../../src/lib/cluster/import/open-journal.js'
import type { Outcome } from '../../src/lib/cluster/import/retrying-submitter.js'

const machine = 'sha256:ab/5/keyed'
const folder = mkdtempSync(join(tmpdir(), 'musig-import-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

/** Imports rows, of which the cluster declines `bad`. Returns `sent`, or the message of the refusal. */
async function importRows(name: string, rows: string[], again = false): Promise<string> {
  writeFileSync(join(folder, name), `to\n${rows.join('\n')}\n`)
  const input = await openInputFile(join(folder, name))
  try {
    const source = await ImportSource.open(input, { deps: 'auto', table: { fields: [], numbers: [] } }, () => {})
    const connection = { folder: { path: folder } } as never
    const request = { connection, source, machine, senderKey: new Uint8Array(32), again }
    const journal = present(await openJournal({ ...request, rest: undefined, signal: undefined }), 'a journal')
    for await (const group of journal.remaining(source.read(machine)))
      for (const item of group) {
        const outcome = { result: { status: 'executed', receipt: { ok: rows[item.line - 2] !== 'bad' } } } as Outcome
        await journal.saveRun([{ row: { item, turn: 0, attempts: 0 }, outcome }])
      }
    await journal.finish().finally(() => journal.release())
    return 'sent'
  } catch (error) {
    return (error as Error).message
  } finally {
    await input.close()
  }
}

test('a file whose failed row was corrected or removed is refused while it has the rows that took effect', async () => {
  assert.is(await importRows('a.csv', ['bad', 'ann', 'bad', 'bob']), 'sent')
  assert.match(await importRows('a.csv', ['cem', 'ann', 'dan', 'bob']), /row 3 .* took effect .* --again/)
  assert.match(await importRows('a.csv', ['ann', 'bob']), /row 2 .* took effect/)
  assert.is(await importRows('a.csv', ['cem', 'dan']), 'sent')
  assert.is(await importRows('a.csv', ['eve', 'ann']), 'sent')
})

test('--again applies such a file, and a file that had no failure may share rows with the next one', async () => {
  assert.is(await importRows('b.csv', ['ann', 'bad']), 'sent')
  assert.is(await importRows('b.csv', ['ann', 'fay'], true), 'sent')
  assert.is(await importRows('b.csv', ['ann', 'gus']), 'sent')
})

test.run()
