/** A process with several signers handles their frames in slices, in order, and with a bounded queue. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SharedInbox } from '../../../src/lib/node/links/shared-inbox.js'

/** Each frame has 100 bytes, and takes 10 ms of a slice of 20 ms. */
function busyInbox(bytes: number, linkBytes = bytes) {
  let now = 0
  const inbox = new SharedInbox({ sliceMs: 20, bytes, linkBytes, entryBytes: 0 }, () => now)
  const handled: { frame: number; waitingSince: number | undefined }[] = []
  const add = (frames: number, backlog = { bytes: 0 }) => {
    for (let frame = 0; frame < frames; frame++)
      inbox.add(
        () => {
          now += 10
          handled.push({ frame, waitingSince: inbox.waitingSince })
        },
        backlog,
        100,
      )
  }
  return { inbox, add, handled }
}

test('the event loop turns between slices, and each frame tells since when it has waited', async () => {
  const { inbox, add, handled } = busyInbox(10_000)
  add(6)
  assert.is(handled.length, 2)
  assert.is(inbox.waitingSince, 20)
  await nextTurn()
  assert.is(handled.length, 4)
  await nextTurn()
  assert.equal(
    handled,
    [0, 10, 20, 20, 20, 20].map((waitingSince, frame) => ({ frame, waitingSince })),
  )
  assert.is(inbox.waitingSince, undefined)
})

test('a full queue handles its oldest frames at once, and drops none', async () => {
  const { add, handled } = busyInbox(300, 10_000)
  add(50)
  assert.is(handled.length, 47)
  await nextTurn()
  await nextTurn()
  assert.equal(
    handled.map(({ frame }) => frame),
    [...Array(50).keys()],
  )
})

test('a flood on one link leaves no more than its own limit ahead of another link’s frame', async () => {
  const { add, handled } = busyInbox(10_000, 300)
  const flooded = { bytes: 0 }
  add(50, flooded)
  assert.is(handled.length, 47)
  // Links within their limits still leave the event loop its turn.
  add(3)
  add(3)
  assert.is(handled.length, 47)
  while (handled.length < 56) await nextTurn()
  assert.is(flooded.bytes, 0)
})

test('what a delivery adds runs after it', () => {
  const inbox = new SharedInbox(undefined, () => 0)
  const order: string[] = []
  const backlog = { bytes: 0 }
  inbox.add(() => {
    inbox.add(() => order.push('closed'), backlog)
    order.push('frame')
  }, backlog)
  assert.equal(order, ['frame', 'closed'])
})

test.run()
