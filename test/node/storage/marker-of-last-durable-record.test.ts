/** The head file of a store: the previous head survives a power loss during a write. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Head, HeadFile, readHead } from '../../../src/lib/node/storage/head-file.js'

const [SECTOR, SLOT] = [512, 48]
const headOf = (count: number): Head => ({ count, chain: new Uint8Array(32).fill(count) })

test('a torn write leaves the previous head, also if it is the first write after a restart', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'store-head-'))
  const path = join(folder, 'head')
  let count = 0
  for (const writes of [1, 2, 1, 1, 3, 4, 1]) {
    const file = new HeadFile(path, count === 0)
    for (let i = 0; i < writes; i++) {
      const before = count === 0 ? Buffer.alloc(0) : await readFile(path)
      file.write(headOf(++count))
      const written = await readFile(path)
      const sector = before.subarray(0, SLOT).equals(written.subarray(0, SLOT)) ? 1 : 0
      await writeFile(
        path,
        Buffer.from(written).fill(0xff, sector * SECTOR, Math.min(written.length, (sector + 1) * SECTOR)),
      )
      assert.equal(readHead(path), count === 1 ? 'damaged' : headOf(count - 1), `write ${count}`)
      await writeFile(path, written)
      assert.equal(readHead(path), headOf(count))
    }
    file.close()
  }
  await rm(folder, { recursive: true })
})

test.run()
