/** A node warns about a disk that is slow, and not about one slow write or a busy process. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { usageOf, warningsOf } from '../../../src/lib/node/process/capacity-limit-warnings.js'
import { DiskLatency } from '../../../src/lib/node/process/disk-latency.js'

function measured() {
  const time = { now: 0, idle: 0 }
  const disk = new DiskLatency(
    () => time.now,
    () => time.idle,
  )
  const write = (count: number, durationMs: number, idleMs = durationMs) => {
    for (let i = 0; i < count; i++) {
      time.now += durationMs
      time.idle += idleMs
      disk.appended(1, durationMs)
    }
  }
  return { time, disk, write }
}

test('a disk that becomes slow is reported, until it is fast again or the writes are old', () => {
  const { time, disk, write } = measured()
  write(1000, 2)
  write(8, 250)
  assert.match(warningsOf([usageOf('slow-disk', disk.medianMs, 100)], 0)[0]?.message ?? '', /is slow: .* takes 250 ms/)
  write(8, 2)
  assert.is(disk.medianMs, 2)
  write(15, 250)
  time.now += 5 * 60_000
  assert.is(disk.medianMs, 0)
})

test('a few slow writes do not count', () => {
  const { disk, write } = measured()
  write(4, 5000)
  assert.is(disk.medianMs, 0)
  write(5, 2)
  assert.is(disk.medianMs, 2)
})

test('neither the time in which the process is busy nor a pause between writes counts', () => {
  const { disk, write } = measured()
  write(15, 300, 1)
  assert.is(disk.medianMs, 1)
  write(15, 3, 10_000)
  assert.is(disk.medianMs, 3)
})

test('a write that does not end is reported for as long as it lasts', () => {
  const { time, disk, write } = measured()
  disk.willStore()
  time.idle += 4000
  disk.willStore()
  time.idle += 3000
  assert.is(disk.currentWaitMs, 7000)
  write(1, 1)
  time.idle += 3000
  assert.is(disk.currentWaitMs, 0)
})

test.run()
