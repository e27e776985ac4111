// runs in CI
/** The error of a whole-state machine's query keeps its detail on the way from the machine's thread. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { machineFileName, readMachineCode } from '../../../src/lib/node/execution/machine-code.js'
import { WholeStateRuntime } from '../../../src/lib/node/execution/whole-state/whole-state-runtime.js'
import { OWN_WORK } from '../../../src/lib/system/caller.js'

const MACHINE = `export default class {
  check() {}
  apply() { return { ok: true } }
  digest() { return new Uint8Array(32) }
  snapshot() { return new Uint8Array() }
  restore() {}
  query() { throw new Error('no such page') }
}`

const folder = mkdtempSync(join(tmpdir(), 'musig-whole-state-queries-'))
test.after(() => rmSync(folder, { recursive: true, force: true }))

test('an error that the state machine throws in a query has the detail query-failed', async () => {
  const file = join(folder, 'machine.mjs')
  writeFileSync(file, MACHINE)
  const code = await readMachineCode(await machineFileName(file), file)
  const runtime = await WholeStateRuntime.start(code, { failed() {} })
  try {
    const { detail, message } = (await runtime.query('page', undefined, OWN_WORK).catch((error) => error)) as MusigError
    assert.equal([detail, message], ['query-failed', 'the state machine failed in a query: no such page'])
  } finally {
    await runtime.close()
  }
})

test.run()
