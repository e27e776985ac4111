/** A driver in a process whose shared inbox has a backlog. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { INBOX_LIMITS, SharedInbox } from '../../../src/lib/node/links/shared-inbox.js'
import { Driver } from '../../../src/lib/node/replica/driver.js'
import type { Event } from '../../../src/lib/protocol/core/events-and-effects.js'
import { systemClock } from '../../../src/lib/system/clock.js'
import { until } from '../../until.js'
import { HeldStore } from '../memory-ports.js'

const FRAMES = 50

/** Runs a timer that becomes due behind frames of other signers, of which each takes a turn of the event loop. */
async function runTimerBehindBacklog() {
  let now = 0
  const inbox = new SharedInbox(INBOX_LIMITS, () => now)
  const backlog = { bytes: 0 }
  const [stepped, observed]: [Event[], Event[]] = [[], []]
  const steppable = {
    wakeAt: 1 as number | undefined,
    step(event: Event) {
      stepped.push(event)
      if (event.type === 'tick' && (event.waitingSince ?? event.now) >= 1) this.wakeAt = undefined
      return []
    },
  }
  const takeSlice = () => {
    now += INBOX_LIMITS.sliceMs
  }
  // No time passes during this delivery, so all its frames arrive before the timer is due.
  inbox.add(() => {
    for (let i = 0; i < FRAMES; i++) inbox.add(takeSlice, backlog)
  }, backlog)
  const driver = new Driver({
    steppable,
    clusterId: '11'.repeat(32),
    store: new HeldStore(),
    transport: {
      start: async () => {},
      stop: async () => {},
      send: () => {},
      get waitingSince() {
        return inbox.waitingSince
      },
      afterWaitingFrames: (then) => inbox.add(then, backlog),
    },
    clock: {
      ...systemClock,
      now: () => now,
      setTimer: (_, ring) => {
        const timer = setImmediate(ring)
        return () => clearImmediate(timer)
      },
    },
    executed: () => {},
    failed: (error) => assert.unreachable(error.message),
    observers: [{ recordStep: (event) => observed.push(event) }],
  })
  await driver.start()
  await until('the timer', () => steppable.wakeAt === undefined)
  await driver.stop()
  return { stepped, observed }
}

test('a due timer waits behind the backlog, instead of trying again in each turn', async () => {
  const { stepped } = await runTimerBehindBacklog()
  assert.is(stepped.filter(({ type }) => type === 'tick').length, 1)
})

test('observers learn of the backlog, so that they do not take it for the silence of other signers', async () => {
  const { observed } = await runTimerBehindBacklog()
  assert.is(observed[0]?.waitingSince, 0)
})

test.run()
