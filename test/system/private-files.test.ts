/** Files with secrets that root gives to a service, as containers get them. */
import { spawnSync } from 'node:child_process'
import { chmodSync, chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../skip.js'

const NOBODY = 65_534
const MODULE = new URL('../../dist/lib/system/private-files.js', import.meta.url).href

/** Reads a file as another user. Returns the contents or the error. */
function readAsNobody(path: string): string {
  const script = `const { readPrivateFile } = await import('${MODULE}')
    console.log(await readPrivateFile(process.argv[1]).catch(({ message }) => message))`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', script, path], {
    ...{ uid: NOBODY, gid: NOBODY, encoding: 'utf8' },
  })
  return (stdout + stderr).trim()
}

const folder = mkdtempSync(join(tmpdir(), 'musig-given-'))
const path = join(folder, 'secret')
chmodSync(folder, 0o755)
writeFileSync(path, 'open sesame', { mode: 0o600 })

if (process.getuid?.() !== 0 || !/sesame|cannot read/.test(readAsNobody(path)))
  skipped(1, 'the test cannot run a process as another user')
else
  test('a secret file owned by root may be readable by the group of the service, but not by others', () => {
    chownSync(path, 0, NOBODY)
    for (const mode of [0o440, 0o640]) {
      chmodSync(path, mode)
      assert.is(readAsNobody(path), 'open sesame')
    }
    for (const mode of [0o660, 0o644, 0o444]) {
      chmodSync(path, mode)
      assert.match(readAsNobody(path), /is accessible to other users \(mode 0\d+\); restrict it with: chmod 600 /)
    }
    // A file that the service owns must not be readable by its group either.
    chownSync(path, NOBODY, NOBODY)
    chmodSync(path, 0o440)
    assert.match(readAsNobody(path), /is accessible to other users/)
  })

test.after(() => rmSync(folder, { recursive: true }))
test.run()
