/** Saved tables survive a crash at any moment, and damage never yields a wrong number. */

import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { openIndexes } from '../../../src/lib/node/storage/index-file.js'
import { Capture } from '../../../src/lib/protocol/indexes/catalog.js'
import { Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import type { TableGroup } from '../../../src/lib/protocol/indexes/table-group.js'
import { freshSeed } from '../../fresh-seed.js'
import { TinyDisk } from './tiny-disk.js'

const seed = freshSeed()
console.log(`page file: seed ${seed}`)

async function save(indexes: Indexes, group: TableGroup) {
  const capture = new Capture(indexes.catalog)
  capture.add(group)
  return { capture, directory: await indexes.finish(capture, { group }) }
}

test('the latest checkpoint and the one in progress survive all later writes, in bounded space', async () => {
  const [random, disk, size] = [new SeededRandom(seed), new TinyDisk(3), 9 * 1000]
  let indexes = new Indexes(disk)
  let [group, numbers] = [indexes.newGroup(), new Uint32Array(size)]
  const take = async () => ({ ...(await save(indexes, group)), numbers: numbers.slice() })
  let latest = await take()
  let pending: typeof latest | undefined
  for (let round = 0; round < 150; round++) {
    disk.isFull = round % 50 === 49
    for (let i = 0; i < 6; i++) {
      const [row, field, number] = [random.upTo(999), random.upTo(8), random.uint32()]
      numbers[9 * row + field] = number
      group.rows('r', 9).put(row, field, number)
    }
    assert.equal(group.rows('r', 9).read(0, new Uint32Array(size)), numbers)
    for (const one of pending ? [latest, pending] : [latest]) {
      const saved = new Indexes(disk.copy()).load(one.directory)
      assert.equal(saved?.('group').rows('r', 9).read(0, new Uint32Array(size)), one.numbers)
    }
    const [step, taken]: [number, typeof latest | undefined] = [random.upTo(4), pending]
    pending = undefined
    if (disk.isFull) assert.match(await take().then(String, String), 'the disk is full')
    else if (step < 2) pending = await take()
    else if (step < 4 && taken) {
      taken.capture.commit()
      latest = taken
    } else {
      indexes = new Indexes(disk)
      group = indexes.load(latest.directory)?.('group') as TableGroup
      numbers = latest.numbers.slice()
    }
    assert.ok(disk.pages.size <= 3 * 9)
  }
})

test('the space of a generation is reused once it is no longer in use', async () => {
  const disk = new TinyDisk()
  const indexes = new Indexes(disk)
  for (let i = 0; i < 20; i++) {
    const group = indexes.newGroup()
    group.rows('r').write(0, new Uint32Array(10 * 1024).fill(i))
    const { capture } = await save(indexes, group)
    capture.commit()
    indexes.nextGeneration([group])
    assert.is(group.rows('r').at(0), i)
  }
  assert.is(disk.pages.size, 20)
})

test('a damaged or missing file is refused at the start, or reported when the page is read', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'musig-indexes-'))
  const [path, reports] = [join(folder, 'indexes'), [] as string[]]
  const open = () => openIndexes(folder, ({ code }) => reports.push(code))
  const indexes = open()
  const group = indexes.newGroup()
  group.rows('r').write(0, new Uint32Array(100 * 1024).fill(7))
  const { directory } = await save(indexes, group)
  assert.is(open().load(directory)?.('group').rows('r').at(0), 7)
  for (const length of [0, 5, 20, directory.length - 4]) assert.not.ok(open().load(directory.subarray(0, length)))
  assert.not.ok(open().load(directory.with(0, 99)), 'another format')
  writeFileSync(path, 'x', { flag: 'r+' })
  assert.throws(() => open().load(directory)?.('group').rows('r').at(0), /indexes cannot be read.*wrong checksum/)
  assert.equal(reports, ['STORE_FAILED'])
  truncateSync(path, 100 * 4096 - 1)
  assert.not.ok(open().load(directory))
  rmSync(folder, { recursive: true })
  assert.not.ok(open().load(directory))
})

test.run()
