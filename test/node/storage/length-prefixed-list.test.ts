/** Values that are added to a file can be read back, whether or not they have reached the disk. */
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as turn } from 'node:timers/promises'
import { promisify } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, equalBytes } from '../../../src/lib/base/bytes.js'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { sha256 } from '../../../src/lib/base/hash.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { AppendOnlyFile } from '../../../src/lib/node/storage/append-only-file.js'
import { ListFile } from '../../../src/lib/node/storage/length-prefixed-list.js'
import { diskOf, mount } from '../../../src/lib/system/disk.js'
import { freshSeed } from '../../fresh-seed.js'

const PIECE = 64 * 1024
const folder = fs.mkdtempSync(join(tmpdir(), 'list-file-'))
const path = join(folder, 'list')
const pieceOf = (number: number) => new Uint8Array(PIECE).fill(number)
test.after(() => fs.rmSync(folder, { recursive: true }))

function assertHolds(list: ListFile, values: readonly Uint8Array[]): void {
  const all = [...list]
  assert.equal([list.length, all.length], [values.length, values.length])
  for (const [i, value] of values.entries())
    assert.ok(equalBytes(list.get(i), value) && equalBytes(all[i] as Uint8Array, value), `value ${i}`)
}

const seed = freshSeed(1_000_000)
test(`values of any size are found at any moment, and after the file is opened again, seed ${seed}`, async () => {
  const random = new SeededRandom(seed)
  const values: Uint8Array[] = []
  for (let life = 0; life < 4; life++) {
    values.length = random.upTo(values.length)
    const list = new ListFile(new AppendOnlyFile(path, life === 0 ? 'w+' : 'r+'), values.length)
    for (let i = 0; i < 60; i++) {
      const size = random.upTo([0, 40, 40, 100_000, 1_500_000][random.upTo(4)] ?? 0)
      values.push(new Uint8Array(size).map((_, at) => at * (i + 1)))
      assert.is(list.put(values.at(-1) as Uint8Array), values.length - 1)
      if (random.upTo(2) === 0) await turn()
      if (random.upTo(20) === 0) assertHolds(list, values)
      const from = random.upTo(list.file.length)
      const part = list.file.slice(from, Math.min(list.file.length, from + random.upTo(200_000)))
      if (random.upTo(20) > 0) continue
      await list.file.sync()
      assert.ok(equalBytes(part, fs.readFileSync(path).subarray(from, from + part.length)))
      assert.ok(equalBytes(await list.digestOf(list.length), sha256(fs.readFileSync(path))))
    }
    await list.file.sync()
    assertHolds(list, values)
    await list.file.close()
  }
})

test('a value overwrites the tail of a file, even if the disk does not truncate the tail', async () => {
  const { ftruncateSync } = fs
  fs.writeFileSync(path, new Uint8Array(99).fill(255))
  const list = new ListFile(new AppendOnlyFile(path, 'r+'))
  fs.ftruncateSync = () => {
    throw new Error('EIO')
  }
  try {
    list.put(Uint8Array.of(1))
  } finally {
    fs.ftruncateSync = ftruncateSync
  }
  await list.file.sync()
  await list.file.close()
  const again = new ListFile(new AppendOnlyFile(path, 'r+'), 1)
  assertHolds(again, [Uint8Array.of(1)])
  await again.file.close()
})

test('a file that cannot be opened or read again is a failure of the store, with its name', async () => {
  const isFailure = (words: RegExp) => (error: MusigError) => error.code === 'STORE_FAILED' && words.test(error.message)
  assert.throws(
    () => new AppendOnlyFile(join(folder, 'gone', 'list'), 'w+'),
    isFailure(/list cannot be opened.*ENOENT/),
  )
  const list = new ListFile(new AppendOnlyFile(path, 'w+'))
  list.put(pieceOf(1))
  await list.file.sync()
  fs.truncateSync(path, 9)
  assert.throws(() => list.get(0), isFailure(/list cannot be read; check the disk/))
  await list.file.close()
})

test('the complete values of a file are found wherever it is truncated', async () => {
  const values = [Uint8Array.of(1, 2, 3), new Uint8Array(), Uint8Array.of(4, 5)]
  const whole = concat(...values.flatMap((value) => [Uint8Array.of(0, 0, 0, value.length), value]))
  for (let length = 0; length <= whole.length; length++) {
    fs.writeFileSync(path, whole.subarray(0, length))
    const list = new ListFile(new AppendOnlyFile(path, 'r+'))
    assertHolds(list, values.slice(0, [7, 11, 17].filter((end) => end <= length).length))
    await list.file.close()
  }
})

test('when much data is added at once, all but a few MiB leave memory immediately', async () => {
  const list = new ListFile(new AppendOnlyFile(path, 'w+'))
  const values = Array.from({ length: 400 }, (_, i) => pieceOf(i))
  for (const value of values) list.put(value)
  assert.ok(fs.statSync(path).size >= list.file.length - 4 * 1024 * 1024)
  assertHolds(list, values)
  await list.file.close()
})

test('data that does not fit on a full disk stays in memory, is not reported as durable, and is written later', async () => {
  const { writev, writevSync } = fs
  const list = new ListFile(new AppendOnlyFile(path, 'w+'))
  const values = Array.from({ length: 100 }, (_, i) => pieceOf(i))
  const full = (): never => {
    throw new Error('ENOSPC')
  }
  const failures = [
    [/ENOSPC/, full],
    [/only a part/, (file: number, pieces: Uint8Array[], at: number) => writevSync(file, pieces.slice(0, 1), at)],
  ] as const
  try {
    for (const [words, write] of failures) {
      const later = async (file: number, pieces: Uint8Array[], at: number) => ({
        bytesWritten: write(file, pieces, at),
      })
      Object.assign(fs, { writevSync: write, writev: Object.assign(() => {}, { [promisify.custom]: later }) })
      for (const value of values.slice(list.length)) list.put(value)
      assert.match(await list.file.sync().then(String, String), words)
      assertHolds(list, values)
    }
  } finally {
    Object.assign(fs, { writev, writevSync })
  }
  await list.file.sync()
  await list.file.close()
  const again = new ListFile(new AppendOnlyFile(path, 'r+'))
  assertHolds(again, values)
  await again.file.close()
})

test('a full disk is not tried again for every value', async () => {
  const { writevSync } = fs
  const list = new ListFile(new AppendOnlyFile(path, 'w+'))
  let tries = 0
  fs.writevSync = () => {
    throw new Error(`ENOSPC ${++tries}`)
  }
  try {
    for (let i = 0; i < 200; i++) list.put(pieceOf(i))
  } finally {
    fs.writevSync = writevSync
  }
  await list.file.close()
  assert.is(tries, 3)
})

test('unnamed files are distinct, and a closed file does not write into the next one', async () => {
  const closed = AppendOnlyFile.anonymous(folder)
  await closed.close()
  const lists = Array.from({ length: 8 }, () => new ListFile(AppendOnlyFile.anonymous(folder)))
  for (const [i, list] of lists.entries()) list.put(pieceOf(i))
  for (const { file } of lists) await file.sync()
  closed.append(new Uint8Array(5 * 1024 * 1024).fill(255))
  for (const [i, list] of lists.entries()) assertHolds(list, [pieceOf(i)])
  for (const { file } of lists) await file.close()
  assert.not.ok(fs.existsSync(join(folder, 'spill')))
})

test('a file whose sync has failed never counts as durable again', async () => {
  const errors = [new Error('EIO')]
  const fdatasync = (_: number, done: fs.NoParamCallback) => done(errors.pop() ?? null)
  const unmount = mount(folder, { ...diskOf(folder), fs: { ...fs, fdatasync } as typeof fs })
  const file = new AppendOnlyFile(path, 'w+')
  unmount()
  for (const number of [1, 2]) {
    file.append(pieceOf(number))
    assert.is(await file.sync().catch(({ message }: Error) => message), 'EIO')
  }
  await file.close()
})

test.run()
