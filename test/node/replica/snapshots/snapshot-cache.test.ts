/** Which snapshots a signer keeps, and how often it reads their parts. */
import { setImmediate as turn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { equalBytes } from '../../../../src/lib/base/bytes.js'
import { ServedValues } from '../../../../src/lib/node/replica/snapshots/served-state.js'
import { SnapshotCache } from '../../../../src/lib/node/replica/snapshots/snapshot-cache.js'
import type { DurableValueStore } from '../../../../src/lib/node/storage/value-store.js'
import { encodeEntries } from '../../../../src/lib/protocol/machines/keyed-state-snapshot.js'
import type { MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { SnapshotHistory } from '../../../../src/lib/protocol/state-sync/snapshot-history.js'

test('a node with two links cannot hold both places for earlier epochs', () => {
  const ignore = () => {}
  const clock = { now: () => 0, setTimer: () => ignore }
  const ownerOf = (peer: number) => (peer < 2 ? 'greedy' : 'other')
  const cache = new SnapshotCache({ clock, ownerOf, send: ignore, warn: ignore }, ignore)
  const deleted: number[] = []
  for (const epoch of [0, 1, 2]) {
    const offer = { pastBytes: 0, machineBytes: 0 } as MessageOf<'snapshot'>
    const state = { length: 0, slice: () => new Uint8Array(), close: async () => void deleted.push(epoch) }
    cache.add(`${epoch}`, { offer, epoch, state, history: {} as SnapshotHistory })
    cache.onRequest(epoch, { type: 'part-request', snapshot: `${epoch}`, at: 0 })
    cache.expire(epoch + 1)
  }
  assert.equal(deleted, [0])
})

test('each part of a keyed state is read once, before it is requested', async () => {
  const all = Array.from({ length: 70 }, (_, i) => [`${100 + i}`, `${100 + i}`.repeat(30_000)] as const)
  const whole = encodeEntries(all)
  let scans = 0
  async function* entries({ after }: { after: string }) {
    scans++
    for (const entry of all) if (entry[0] > after) yield [entry]
  }
  const store = { view: () => ({ entries }), snapshotBytes: whole.length }
  const served = new ServedValues(store as unknown as DurableValueStore)
  const rangeOf = (part: number) =>
    [part * LIMITS.partBytes, Math.min(whole.length, (part + 1) * LIMITS.partBytes)] as const
  assert.is((await served.slice(...rangeOf(1))).length, 0)
  // A download with blocks requests a part twice.
  for (const part of [0, 0, 1, 2, 3, 4, 4, 5, 6]) {
    assert.ok(equalBytes(await served.slice(...rangeOf(part)), whole.subarray(...rangeOf(part))))
    await turn()
    assert.is(scans, Math.min(7, part + 2))
  }
})

test.run()
