/** The loader of the commands uses an intact code cache, and replaces a damaged one. */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'

const folder = mkdtempSync(join(tmpdir(), 'musig-loader-'))
test.after(() => rmSync(folder, { recursive: true }))

const loader = readFileSync(new URL('../../scripts/build/command-loader.mjs', import.meta.url), 'utf8')
writeFileSync(join(folder, 'loader.mjs'), loader.replace('BUNDLE_NAME', 'bundle.cjs'))
writeFileSync(join(folder, 'bundle.cjs'), '(function () { process.stdout.write("original") })')

const run = () => execFileSync(process.execPath, [join(folder, 'loader.mjs')], { encoding: 'utf8' })

test('a damaged cache is ignored and written again, and an intact one is kept', () => {
  run()
  const file = join(folder, readdirSync(folder).find((name) => name.endsWith('.cache')) ?? '')
  const intact = readFileSync(file)
  const changedText = Buffer.from(intact.toString('latin1').replace('original', 'damaged!'), 'latin1')
  assert.not.ok(changedText.equals(intact))
  for (const damaged of [changedText, intact.subarray(0, -9), Buffer.alloc(intact.length), Buffer.alloc(0)]) {
    writeFileSync(file, damaged)
    assert.is(run(), 'original')
    assert.not.ok(readFileSync(file).equals(damaged))
  }
  const { ino } = statSync(file)
  assert.is(run(), 'original')
  assert.is(statSync(file).ino, ino)
})

test.run()
