/** Output files of commands are either written completely or left unchanged. */
import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { writeOutput } from '../../../src/lib/tools/cli/write-output-file.js'
import { skipped } from '../../skip.js'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const folder = mkdtempSync(join(tmpdir(), 'musig-drawing-'))
const svg = join(folder, 'order.svg')
test.after(() => rmSync(folder, { recursive: true, force: true }))

if (process.platform === 'win32') skipped(1, 'Windows has no ulimit')
else
  test('a full disk leaves the existing diagram unchanged, and no other file behind', () => {
    writeFileSync(svg, 'an earlier one')
    const command = `ulimit -f 8; exec "${process.execPath}" bin/run.js inspect order --votes examples/five-signers.json --svg "${svg}"`
    const { status, stderr } = spawnSync('sh', ['-c', command], { cwd: ROOT, encoding: 'utf8' })
    assert.is(status, 2, stderr)
    assert.match(stderr, /^Error: cannot write .*order\.svg: file too large\n$/)
    assert.is(readFileSync(svg, 'utf8'), 'an earlier one')
    assert.equal(readdirSync(folder), ['order.svg'])
  })

test('a file keeps its mode, and a link to it remains a link', () => {
  writeFileSync(svg, 'an earlier one')
  chmodSync(svg, 0o640)
  const link = join(folder, 'link.svg')
  symlinkSync('order.svg', link)
  writeOutput(link, 'a new one')
  assert.is(readFileSync(svg, 'utf8'), 'a new one')
  assert.ok(lstatSync(link).isSymbolicLink())
  if (process.platform !== 'win32') assert.is(statSync(svg).mode & 0o777, 0o640)
  assert.equal(readdirSync(folder).sort(), ['link.svg', 'order.svg'])
})

test.run()
