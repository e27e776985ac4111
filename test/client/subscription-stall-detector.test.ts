/** READ-17: a server withholds a batch, and times its other batches to the client's checks. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { StallDetector } from '../../src/lib/client/subscribing/subscription-stall-detector.js'
import { afterTest, cleanUp, honestNode, newBatch } from '../node/subscription-fixture.js'
import { until } from '../until.js'

test.after.each(cleanUp)

for (const [name, isBusy] of [
  ['nothing else', () => false],
  ['others all the time', () => true],
  ['others before every second check', (check: number) => check % 2 === 0],
] as const)
  test(`a subscription leaves a server that withholds a batch and sends ${name}`, async () => {
    const withheld = [newBatch(0)]
    const [server, ...others] = [await honestNode(), await honestNode(withheld), await honestNode(withheld)] as const
    const detector = new StallDetector({
      endpoints: () => [server, ...others].map(({ place }) => place),
      checkMs: 50,
      reached: () => '0-',
      isWatchful: true,
      cutOff: () => {},
    })
    let [checks, hasLeft] = [0, false]
    for (const { health } of others)
      Object.defineProperty(health, 'status', { get: () => isBusy(checks++) && detector.progressed() })
    afterTest(detector.watch(server.place, () => (hasLeft = true)))
    await until('an outcome', () => hasLeft || checks > 40)
    assert.ok(hasLeft)
  })

for (const [reached, leaves] of [
  ['0-0.1.2', true],
  ['0-2', false],
] as const)
  test(`an idle subscription ${leaves ? 'leaves a server that withholds an earlier' : 'stays if it lacks no'} batch`, async () => {
    const batches = [newBatch(0), newBatch(1)]
    const [server, ...others] = [await honestNode(), await honestNode(batches), await honestNode(batches)] as const
    const detector = new StallDetector({
      endpoints: () => [server, ...others].map(({ place }) => place),
      checkMs: 20,
      reached: () => reached,
      isWatchful: true,
      cutOff: () => {},
    })
    let hasLeft = false
    afterTest(detector.watch(server.place, () => (hasLeft = true)))
    await until('an outcome', () => hasLeft || others.every(({ health }) => health.requests > 15))
    assert.is(hasLeft, leaves)
  })

test('a subscription that returns to a withholding server leaves it again, later each time', async () => {
  const withheld = [newBatch(0)]
  const [server, ...others] = [await honestNode(), await honestNode(withheld), await honestNode(withheld)] as const
  const detector = new StallDetector({
    endpoints: () => [server, ...others].map(({ place }) => place),
    checkMs: 10,
    reached: () => '0-',
    isWatchful: true,
    cutOff: () => {},
  })
  let checks = 0
  for (const { health } of others) Object.defineProperty(health, 'status', { get: () => void checks++ })
  for (const atLeast of [2, 16, 32]) {
    let hasLeft = false
    checks = 0
    const stop = detector.watch(server.place, () => (hasLeft = true))
    await until('an outcome', () => hasLeft || checks > 200).finally(stop)
    assert.ok(hasLeft)
    assert.ok(checks >= atLeast, `left after ${checks} checks`)
  }
})

test.run()
