/** An unusable temporary folder is named as the cause. */
import { rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { makeTemporaryFolder, requireExecutableFolder } from '../../src/lib/system/temporary-folder.js'

test('the error names the folder and TMPDIR', () => {
  const folder = makeTemporaryFolder('musig-gone-')
  requireExecutableFolder(folder)
  rmSync(folder, { recursive: true })
  process.env['TMPDIR'] = folder
  assert.throws(() => makeTemporaryFolder('a'), /cannot use the temporary folder \S+musig-gone-.*set TMPDIR/)
  assert.throws(() => requireExecutableFolder(folder), /programs cannot run there.*set TMPDIR/)
})

test.run()
