import { tsImport } from 'tsx/esm/api'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

test('a module that is loaded as in a worker thread knows that it runs from the sources', async () => {
  const { isFromSources } = await tsImport('../../src/lib/system/package-folder.ts', import.meta.url)
  assert.is(isFromSources, true)
})

test.run()
