/** A simulated host whose signer takes time for each step. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Event } from '../../src/lib/protocol/core/events-and-effects.js'
import { Host, type HostPorts } from '../../src/lib/simulator/simulated-machine-running-a-signer.js'
import { Timeline } from '../../src/lib/simulator/virtual-clock.js'

test('a tick that becomes due during a step is delivered once, after that step', () => {
  const timeline = new Timeline()
  const ticks: number[] = []
  const signer = {
    wakeAt: 5 as number | undefined,
    restore: () => {},
    step({ type, now }: Event) {
      if (type === 'tick') {
        ticks.push(now)
        signer.wakeAt = undefined
      }
      return []
    },
  }
  const ports = {
    timeline,
    manifest: {},
    signerIndexes: { toSignerIndexes: (_: unknown, event: Event) => event },
    make: () => signer,
    clockOffsetMs: () => 0,
    costMs: () => 10,
    onEvent: () => {},
    onStep: () => {},
  }
  const host = new Host(0, ports as unknown as HostPorts)
  host.boot([])
  host.deliver({ type: 'connected', signer: 1 })
  while (timeline.nextAt < 100) timeline.step()
  assert.equal(ticks, [10])
})

test.run()
