/** Background work runs one task at a time, and never delays shutdown. */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { runInBackground } from '../../../src/lib/node/storage/background-task-scheduler.js'
import { systemClock } from '../../../src/lib/system/clock.js'

const never = new AbortController().signal

test('tasks take turns; a task that must stop runs at once without pauses, and the next task does not start earlier', async () => {
  const told: string[] = []
  let end = () => {}
  const first = runInBackground(systemClock, never, () => new Promise((resolve) => (end = resolve)))
  const stopping = new AbortController()
  const second = runInBackground(systemClock, stopping.signal, async (breath) => assert.is(breath(), undefined))
  const third = runInBackground(systemClock, never, async () => void told.push('third'))
  stopping.abort()
  await second
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(told, [])
  end()
  await Promise.all([first, third])
  assert.equal(told, ['third'])
})

test('work that fails gives its turn to the next', async () => {
  const failing = runInBackground(systemClock, never, () => Promise.reject(new Error('no room')))
  const next = runInBackground(systemClock, never, async () => {})
  assert.match(await failing.then(String, String), /no room/)
  await next
})

test('between two pauses the work goes on', async () => {
  let pauses = 0
  await runInBackground(systemClock, never, async (breath) => {
    for (const end = performance.now() + 100; performance.now() < end; ) {
      const pause = breath()
      if (pause) pauses++
      await pause
    }
  })
  assert.ok(pauses > 0 && pauses < 20, `${pauses} pauses`)
})

test('a task that is behind lets other events run, but does not sleep', async () => {
  const seen = { now: 0, turns: 0, sleeps: 0 }
  const clock: typeof systemClock = {
    ...systemClock,
    now: () => seen.now,
    nextTurn: async () => void seen.turns++,
    setTimer(_, fire) {
      seen.sleeps++
      return systemClock.setTimer(0, fire)
    },
  }
  await runInBackground(clock, never, async (yieldPoint) => {
    for (; seen.now < 100; seen.now++) await yieldPoint(true)
    await yieldPoint(false)
  })
  assert.equal(seen, { now: 100, turns: 5, sleeps: 1 })
})

test.run()
