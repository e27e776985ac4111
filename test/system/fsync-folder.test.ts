/** Folders are synced where the system can do it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { syncFolder, syncFolderBlocking } from '../../src/lib/system/fsync-folder.js'

test('a folder is opened for the fsync, except on Windows', async () => {
  const { platform } = process
  const missing = `${import.meta.filename}.missing`
  try {
    Object.defineProperty(process, 'platform', { value: 'linux' })
    assert.match(await syncFolder(missing).then(String, String), /ENOENT/)
    assert.throws(() => syncFolderBlocking(missing), /ENOENT/)
    Object.defineProperty(process, 'platform', { value: 'win32' })
    await syncFolder(missing)
    syncFolderBlocking(missing)
  } finally {
    Object.defineProperty(process, 'platform', { value: platform })
  }
})

test.run()
