/** The command of a clone says when its build is missing, or older than its sources. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { inputsDigest, stampFileOf } from '../../scripts/build/build-stamp.mjs'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const clone = mkdtempSync(join(tmpdir(), 'musig-clone-'))
test.after(() => rmSync(clone, { recursive: true }))

function run() {
  const { status, stderr } = spawnSync(process.execPath, [join(clone, 'bin/run.js')], { encoding: 'utf8' })
  return `${status} ${stderr}`
}

test('a changed or deleted source causes a warning, and a touched one does not', () => {
  for (const name of ['bin', 'scripts/build', 'package.json', 'package-lock.json', 'tsconfig.json'])
    cpSync(join(ROOT, name), join(clone, name), { recursive: true })
  for (const name of ['src/lib', 'dist']) mkdirSync(join(clone, name), { recursive: true })
  const source = join(clone, 'src/lib/a.ts')
  writeFileSync(source, 'old')
  const builtAt = new Date()
  assert.match(run(), /^4 Error: the commands are not built: run npm run build in /)

  writeFileSync(join(clone, 'dist/oclif.js'), 'export default { settings: {}, run() {} }')
  writeFileSync(stampFileOf(clone), inputsDigest(clone))
  utimesSync(stampFileOf(clone), builtAt, builtAt)
  writeFileSync(source, 'old')
  assert.is(run(), '0 ')
  writeFileSync(source, 'new')
  assert.match(run(), /^0 Warning: .*old code.*npm run build/)
  rmSync(source)
  assert.match(run(), /^0 Warning/)
})

test.run()
