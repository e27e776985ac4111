/** The signers of a process share their tables of transaction ids, but collect at their own pace. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../src/lib/base/bytes.js'
import { SharedTables } from '../../src/lib/storage/shared-id-tables.js'

/** More ids than a table keeps in memory. */
const IDS = 150_000

test('a signer that is several garbage collections behind can still read its table', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-shared-tables-'))
  try {
    const shared = new SharedTables(folder)
    const [ahead, behind] = [await shared.of({}), await shared.of({})]
    const txIds = randomBytes(32 * IDS)
    behind.ids.addAll(txIds)
    const tables = []
    for (const horizon of ['a', 'b', 'c']) tables.push(await ahead.idsBehind(horizon))
    // The signer uses its old table until it has filled the new one.
    await behind.idsBehind('a')
    assert.is(behind.ids.idOf(0), toHex(txIds.subarray(0, 32)))
    assert.is(await behind.idsBehind('c'), tables[2])
    assert.throws(() => behind.ids.idOf(2048), 'the table is deleted once no signer uses it')
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
})

test.run()
