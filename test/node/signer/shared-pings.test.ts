/** Health checks share their pings, and do not wait for signers that a quorum does not need. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SharedPings } from '../../../src/lib/node/signer/shared-pings.js'

const HOUR_MS = 3_600_000

test('many checks cost one ping for each signer, until its outcome is old', async () => {
  const pinged: number[] = []
  let now = 0
  function ping(signer: number): Promise<boolean> {
    pinged.push(signer)
    return signer === 3 ? new Promise(() => {}) : Promise.resolve(now === 0)
  }
  const pings = new SharedPings(ping, () => now)
  for (let checks = 0; checks < 100; checks++) assert.ok(await pings.reaches([1, 2, 3], 2, HOUR_MS))
  assert.not.ok(await pings.reaches([1, 2, 3], 3, 1))
  assert.ok(await pings.reaches([], 0, HOUR_MS))
  assert.equal(pinged, [1, 2, 3])
  now = 1000
  assert.not.ok(await pings.reaches([1, 2, 3], 2, HOUR_MS))
  assert.equal(pinged, [1, 2, 3, 1, 2])
})

test.run()
