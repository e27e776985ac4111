/** The certificates that wait for history at a peer stay within its memory limit (PEER-5). */
// runs in CI
import { setImmediate } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { decodeMessage, encodeMessage, type Message, messageCodec } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { heldMb, newIds } from '../../held-memory.js'
import { Alone, batchOf, batchOn, chained, EVERYONE, fast, idsOf, manifest } from './lone-learner.js'

const LIMIT_MB = LIMITS.heldBytes / 2 ** 20
const codec = messageCodec(manifest.clusterId)
const EMPTY = { heights: new Map<string, number>(), pending: [] }

async function settledMb(): Promise<number> {
  // A weak reference keeps its target until the end of the turn.
  await setImmediate()
  return Math.min(heldMb(), heldMb())
}

/** Returns the megabytes that the learner keeps of these messages of signer 3. */
async function keptMb(alone: Alone, count: number, make: () => Message): Promise<number> {
  const before = await settledMb()
  for (let i = 0; i < count; i++) alone.tell(3, decodeMessage(codec, encodeMessage(codec, make())))
  return (await settledMb()) - before
}

test('padded votes count against the limit, and honest certificates are still executed', async () => {
  const alone = new Alone()
  const padded = { heights: new Map([['k', 1000]]), pending: newIds(LIMITS.pendingPerChange) }
  const batches = Array.from({ length: 200 }, () => batchOn('k'))
  const unsent = [...batches]
  const grownMb = await keptMb(alone, batches.length, () =>
    fast(unsent.shift() ?? batchOn('k'), [EMPTY, EMPTY, EMPTY, padded]),
  )
  // The limit applies to an estimate.
  assert.ok(grownMb < 1.5 * LIMIT_MB, `${grownMb} MB`)
  alone.tell(0, ...chained(...batches))
  assert.equal(alone.executed, idsOf(...batches))
})

test('a waiting batch keeps no decoded transactions', async () => {
  const alone = new Alone()
  const views = EVERYONE.map(() => ({ heights: new Map([['k', 1]]), pending: [] }))
  const count = 32
  const encodedMb = (count * batchOf(1024, ['k']).bytes.length) / 2 ** 20
  const grownMb = await keptMb(alone, count, () => fast(batchOf(1024, ['k']), views))
  assert.ok(grownMb < 2 * encodedMb, `${grownMb} MB for ${encodedMb} MB`)
  alone.tell(0, ...chained(batchOn('k')))
  assert.is(alone.executed.length, 1 + count)
})

test('a waiting certificate is not read again until the log reaches its height', () => {
  const alone = new Alone()
  const [history, waiting] = [Array.from({ length: 5 }, () => batchOn('k')), batchOn('k')]
  const heights = new Map([['k', history.length]])
  let reads = 0
  const view = {
    get heights() {
      reads++
      return heights
    },
    pending: [],
  }
  alone.tell(3, fast(waiting, [view, view, view, view]))
  const messages = chained(...history)
  reads = 0
  alone.tell(0, ...messages.slice(0, -1))
  assert.is(reads, 0)
  alone.tell(0, ...messages.slice(-1))
  assert.equal(alone.executed, idsOf(...history, waiting))
})

test('a waiting batch is not stored again after each batch on its key', () => {
  const alone = new Alone()
  const waiting = batchOn('k')
  let stored = 0
  waiting.rest = () => void stored++
  alone.tell(3, fast(waiting, [EMPTY, EMPTY, EMPTY, { heights: new Map([['k', 1000]]), pending: [] }]))
  alone.tell(0, ...chained(batchOn('k'), batchOn('k')))
  assert.is(stored, 1)
})

test.run()
