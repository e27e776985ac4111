/** SHARE-4: the shares learn of the free space only once the disk has reached its warning. */
import fs from 'node:fs'
import { setImmediate } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { watchFreeBytes } from '../../../../src/lib/node/replica/voting/root-accounting.js'
import { systemClock } from '../../../../src/lib/system/clock.js'
import { mount } from '../../../../src/lib/system/disk.js'

const GIB = 2 ** 30

async function freeGibOnDisk(totalGib: number, freeGib: number): Promise<number> {
  const statfs = async () => ({ bsize: GIB, frsize: GIB, blocks: totalGib, bfree: freeGib, bavail: freeGib })
  const unmount = mount('/measured', { fs: Object.create(fs, { promises: { value: { statfs } } }), clock: systemClock })
  const freeBytes = watchFreeBytes('/measured/store')
  freeBytes()
  await setImmediate()
  const gib = freeBytes() / GIB
  unmount()
  return gib
}

test('a disk that is half full, or large and far from full, rations nobody', async () => {
  assert.is(await freeGibOnDisk(20, 5), Number.POSITIVE_INFINITY)
  assert.is(await freeGibOnDisk(1000, 11), Number.POSITIVE_INFINITY)
})

test('beyond the warning, the free space counts', async () => {
  assert.equal([await freeGibOnDisk(20, 4), await freeGibOnDisk(1000, 9)], [4, 9])
})

test.run()
