/** The file of `--rest` is valid input wherever a crash cuts it. */
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { applyNotes } from '../../../src/lib/tools/cluster/import/progress-notes.js'
import { RetryFile } from '../../../src/lib/tools/cluster/import/retry-file.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
const path = join(folder, 'rest.jsonl')
const text = () => readFileSync(path, 'utf8')
test.after(() => rmSync(folder, { recursive: true }))

/** Reads in small chunks, so that a note can begin in one and go on in the next. */
async function withNotes(saved: string): Promise<string> {
  const size = Math.max(7, saved.length >> 6)
  const applied = await applyNotes(() => Readable.from(saved.match(new RegExp(`.{1,${size}}`, 'gs')) ?? []), 'rest')
  return (await Readable.from(applied()).toArray()).join('').trimEnd()
}

async function begin(): Promise<RetryFile> {
  const file = await RetryFile.open(path, path)
  await file.begin(Readable.from([[1, 2, 3].map((item, index) => [index, item])]))
  return file
}

test('a note counts only if it is complete', async () => {
  const file = await begin()
  const start = text().length
  await Promise.all([file.set(0, undefined), file.set(1, 'é')])
  const whole = text()
  assert.is(Buffer.byteLength(whole), whole.length)
  for (let end = start; end < whole.length - 1; end++)
    for (const zeros of ['', '\0\0']) assert.is(await withNotes(whole.slice(0, end) + zeros), '1\n2\n3')
  for (const saved of [whole, whole.trimEnd(), whole.replaceAll('\n', '\r\n')])
    assert.is(await withNotes(saved), '\n"é"\n3')
  await file.finish()
  assert.is(text(), '"é"\n3\n')
})

test('a file with notes is refused after an edit', async () => {
  await (await begin()).set(1, undefined)
  for (const edited of [text().slice(2), `${text()}4`])
    assert.match(await withNotes(edited).catch(String), /was changed/)
})

test('notes do not pile up, and none is lost while the file is written again', async () => {
  const file = await begin()
  for (let i = 0; i < 12; i++) {
    const first = file.set(0, String(i).padEnd(300_000))
    await Promise.resolve()
    await Promise.all([first, file.set(0, undefined), file.set(2, i)])
    assert.is(await withNotes(text()), `\n2\n${i}`)
    assert.ok(statSync(path).size < 2_000_000)
  }
})

test('nothing counts as saved after a write has failed', async () => {
  const file = await begin()
  rmSync(path)
  for (const index of [0, 1, 2]) assert.match(await file.set(index, 'signed').then(String, String), 'cannot write')
})

test.run()
