// runs in CI
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { installMachineFile } from '../../../../src/lib/node/execution/machine-files.js'
import { DEFAULT_BUDGETS } from '../../../../src/lib/node/execution/sandbox/declaration.js'
import { InstalledVersion } from '../../../../src/lib/node/execution/versions/installed-version.js'
import { LazyValueStore } from '../../../../src/lib/node/storage/checkpoint-values.js'
import {
  keyedName,
  QUICKJS3_RULES,
  QUICKJS4_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { RealDisk } from './real-disk.js'

/** Returns the error of a repair that moves a file from one engine to another. */
async function repair(from: number, to: number): Promise<string | undefined> {
  const { folder } = new RealDisk()
  const file = join(folder, 'application.mjs')
  writeFileSync(file, `import 'musig:sandbox'\nexport const apply = () => ({ ok: true, result: null })`)
  const { digest } = await installMachineFile(folder, file)
  const failed = (error: Error) => assert.unreachable(error.message)
  const values = new LazyValueStore(folder, { failed })
  await values.restore(undefined)
  const name = keyedName(digest, DEFAULT_BUDGETS, from)
  const openValues = () => values.open()
  const version = await InstalledVersion.open({ name, file, folder, failed, openValues, workers: 1, log: console })
  const error = await version.resume(keyedName(digest, DEFAULT_BUDGETS, to), []).then(() => undefined, String)
  await version.close()
  await values.close()
  return error
}

test('a repair of transactions keeps grants, but cannot turn stored values into grants', async () => {
  assert.match(String(await repair(QUICKJS3_RULES, QUICKJS4_RULES)), 'into grants')
  assert.is(await repair(QUICKJS4_RULES, QUICKJS4_RULES), undefined)
})

test.run()
