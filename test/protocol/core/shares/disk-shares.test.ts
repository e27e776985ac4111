/** SHARE-4: the largest writers are slowed when the disk runs short, and only then. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { DiskShares } from '../../../../src/lib/protocol/core/shares/disk-shares.js'

const MIB = 1024 * 1024

/** Root signers try to write these MiB in each second, to a disk of 20 GiB. */
function write(rates: readonly number[], seconds: number) {
  const roots = [...rates.keys()]
  const manifest = { epoch: 0, asyncByzantineBound: Math.floor((rates.length - 1) / 3) }
  const journal = { manifest, logs: { count: 0 }, pruned: 0 }
  let freeMiB = 20 * 1024
  const disk = new DiskShares<number>(() => freeMiB * MIB)
  const review = (second: number) => disk.review(journal as Journal, roots, 1000 * second)
  for (let second = 0; second < seconds; second++) {
    review(second)
    for (const [root, rate] of rates.entries()) {
      if (!disk.hasRoom(root, false)) continue
      journal.logs.count++
      disk.onStored(journal as Journal, root, rate * MIB)
      freeMiB -= rate
    }
  }
  return { disk, journal, review, freeMiB, slowed: () => roots.filter((root) => disk.usageOf(root).isSlowed) }
}

test('a flood takes half of the room, and then goes on at a small rate', () => {
  const [early, late] = [write([0, 0, 0, 13], 1800), write([0, 0, 0, 13], 3600)]
  assert.equal(late.slowed(), [3])
  assert.ok(late.freeMiB > 10_000 && late.freeMiB < early.freeMiB)
})

test('a slowed root signer keeps the mean rate of the others', () => {
  const storedAfter = (seconds: number) => write([1, 1, 1, 13], seconds).disk.usageOf(3).storedBytes / MIB
  assert.is(Math.round((storedAfter(2000) - storedAfter(1000)) / 100), 10)
})

test('colluders are slowed together', () => {
  const { slowed, freeMiB } = write([0, 0, 0, 0, 0, 13, 13], 3600)
  assert.equal(slowed(), [5, 6])
  assert.ok(freeMiB > 9900)
})

test('nobody is slowed while there is room, or while all write alike', () => {
  assert.equal([write([0, 0, 0, 13], 700).slowed(), write([5, 5, 5, 5], 1000).slowed()], [[], []])
})

test('pruned records no longer count', () => {
  const { disk, journal, review } = write([0, 0, 0, 13], 1800)
  journal.pruned = journal.logs.count
  review(1800)
  assert.equal(disk.usageOf(3), { storedBytes: 0, isSlowed: false })
})

test.run()
