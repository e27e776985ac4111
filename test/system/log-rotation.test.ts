/** A log that has grown too large, while a process writes to it. */
import { appendFileSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { rotateIfLarger } from '../../src/lib/system/log-rotation.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-log-'))
const file = join(folder, '0.log')
const descriptor = openSync(file, 'a')
test.after(() => rmSync(folder, { recursive: true }))

test('a small log is unchanged; a large log is archived completely and restarts from the beginning', () => {
  writeSync(descriptor, 'first\n')
  rotateIfLarger(file, descriptor, 6)
  assert.not.ok(existsSync(`${file}.old`))
  appendFileSync(file, 'from another descriptor\n')
  rotateIfLarger(file, descriptor, 6)
  writeSync(descriptor, 'second\n')
  assert.is(readFileSync(`${file}.old`, 'utf8'), 'first\nfrom another descriptor\n')
  assert.is(readFileSync(file, 'utf8'), 'second\n')
})

test('a log that cannot be archived is unchanged, and causes no failure', () => {
  rotateIfLarger(join(folder, 'gone', '0.log'), descriptor, 1)
  assert.is(readFileSync(file, 'utf8'), 'second\n')
})

test.run()
