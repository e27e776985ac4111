/**
 * The virtual disk: no effect is released before the preceding records are durable, and a crash
 * keeps only those records.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../src/lib/base/prng.js'
import type { Effect } from '../../src/lib/protocol/core/events-and-effects.js'
import type { DurableRecord } from '../../src/lib/protocol/model/write-ahead-log-records.js'
import { VirtualDisk } from '../../src/lib/simulator/virtual-disk.js'

const record = (name: string): DurableRecord => ({ type: 'promise', batchId: name, ballot: 1 })
const persist = (name: string): Effect => ({ type: 'persist', record: record(name) })
const send = (name: string): Effect => ({
  type: 'suspect',
  signer: 0,
  kind: 'invalid',
  code: 'invalid-vote',
  reason: name,
  batchId: null,
})

/**
 * A disk whose writes complete when `finish` is called. `log` lists durable records (`+x`) and
 * released effects (`x`).
 */
function makeDisk(stopAt = '') {
  const log: string[] = []
  const writes: (() => void)[] = []
  const note = (entry: string, disk: VirtualDisk) => {
    if (entry === stopAt) disk.crash(() => 0)
    else log.push(entry)
  }
  const disk: VirtualDisk = new VirtualDisk('0'.repeat(64), {
    afterWrite: (run) => writes.push(run),
    keepsRecord: () => true,
    durable: (durable) => note(`+${durable.type === 'promise' ? durable.batchId : ''}`, disk),
    release: (effect) => note(effect.type === 'suspect' ? effect.reason : effect.type, disk),
  })
  const finish = () => writes.shift()?.()
  return { disk, log, finish, writes }
}

test('effects before a record are released at once, and effects after it once the record is durable', () => {
  const { disk, log, finish } = makeDisk()
  disk.enqueue([send('a'), persist('r'), send('b')])
  assert.equal(log, ['a'])
  finish()
  assert.equal(log, ['a', '+r', 'b'])
})

test('a step without records waits behind the records of the steps before it', () => {
  const { disk, log, finish } = makeDisk()
  disk.enqueue([persist('r'), send('a')])
  disk.enqueue([send('b')])
  assert.equal(log, [])
  finish()
  assert.equal(log, ['+r', 'a', 'b'])
})

test('waiting records are written together, and all effects are released in order', () => {
  const { disk, log, finish, writes } = makeDisk()
  disk.enqueue([persist('1'), send('a')])
  disk.enqueue([persist('2'), send('b'), persist('3'), send('c')])
  disk.enqueue([send('d')])
  finish()
  assert.is(writes.length, 1)
  assert.equal(log, ['+1', 'a'])
  finish()
  assert.equal(log, ['+1', 'a', '+2', '+3', 'b', 'c', 'd'])
  assert.equal(
    disk.records.map((kept) => (kept.type === 'promise' ? kept.batchId : '')),
    ['1', '2', '3'],
  )
})

test('a crash keeps durable records and a prefix of the write in flight, and releases nothing afterwards', () => {
  for (const torn of [0, 1, 2]) {
    const { disk, log, finish } = makeDisk()
    disk.enqueue([persist('1'), send('a')])
    finish()
    disk.enqueue([persist('2'), persist('3'), send('b')])
    disk.enqueue([persist('4'), send('c')])
    disk.crash((count) => {
      assert.is(count, 2)
      return torn
    })
    finish()
    assert.equal(log, ['+1', 'a', ...['+2', '+3'].slice(0, torn)])
    disk.enqueue([send('new')])
    assert.is(log.at(-1), 'new')
  }
})

test('a crash between two effects of one step prevents the release of the second', () => {
  for (const [stopAt, expected] of [
    ['+1', []],
    ['a', ['+1', '+2']],
    ['b', ['+1', '+2', 'a']],
  ] as const) {
    const { disk, log, finish } = makeDisk(stopAt)
    disk.enqueue([persist('1'), persist('2'), send('a'), send('b'), send('c')])
    finish()
    assert.equal(log, expected, stopAt)
  }
})

test('for any steps and write timings, nothing is released early, lost or reordered', () => {
  const random = new SeededRandom('disk')
  for (let round = 0; round < 200; round++) {
    const { disk, log, finish, writes } = makeDisk()
    const order: string[] = []
    for (let step = 0; step < 12; step++) {
      const effects = Array.from({ length: random.upTo(4) }, (_, i) => {
        const name = `${step}.${i}`
        const isRecord = random.upTo(2) === 0
        order.push(isRecord ? `+${name}` : name)
        return isRecord ? persist(name) : send(name)
      })
      disk.enqueue(effects)
      if (random.upTo(1) === 0) finish()
    }
    while (writes.length > 0) finish()
    const leaving = order.filter((entry) => !entry.startsWith('+'))
    assert.equal(
      log.filter((entry) => !entry.startsWith('+')),
      leaving,
    )
    for (const [i, entry] of order.entries()) {
      if (entry.startsWith('+')) continue
      const before = order.slice(0, i).filter((other) => other.startsWith('+'))
      assert.ok(before.every((other) => log.indexOf(other) >= 0 && log.indexOf(other) < log.indexOf(entry)))
    }
  }
})

test.run()
