/**
 * A caller that waits for an unresponsive signer fails over, unless all signers are unresponsive.
 * Any number of waiting callers share one probe.
 */
import { once } from 'node:events'
import { mock } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FailureDetector } from '../../src/lib/client/connections/failure-detector.js'
import { ConnectionFailed } from '../../src/lib/client/connections/http-call.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { TransactionSender } from '../../src/lib/client/submitting/transaction-sender.js'
import { until } from '../until.js'

const EVERY_MS = 10
const later = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * A failure detector for named endpoints. Those in `there` respond at once, and the others never.
 */
function lookout(there: Set<string>) {
  const looks: string[] = []
  const of = new FailureDetector<string>(async (place, timeoutMs) => {
    looks.push(place)
    if (!there.has(place)) await later(timeoutMs)
    return there.has(place)
  })
  return { of, looks }
}

test('callers of an unresponsive signer fail over to a responsive one, and other callers stay', async () => {
  const { of } = lookout(new Set(['b', 'c']))
  const [stuck, well, alone] = [
    of.wait('a', ['b', 'c'], EVERY_MS),
    of.wait('b', ['a', 'c'], EVERY_MS),
    of.wait('a', [], EVERY_MS),
  ]
  await later(5 * EVERY_MS)
  assert.ok(stuck.signal.aborted)
  assert.not.ok(well.signal.aborted)
  for (const { end } of [stuck, well, alone]) end()
})

test('if no signer responds, no caller fails over, because every signer would receive everything again', async () => {
  const there = new Set<string>()
  const { of } = lookout(there)
  const waits = ['a', 'b'].map((place) =>
    of.wait(
      place,
      ['a', 'b', 'c'].filter((other) => other !== place),
      EVERY_MS,
    ),
  )
  await later(12 * EVERY_MS)
  assert.not.ok(waits.some(({ signal }) => signal.aborted))
  there.add('c')
  await later(12 * EVERY_MS)
  assert.ok(waits.every(({ signal }) => signal.aborted))
  for (const { end } of waits) end()
})

test('a check probes at most three alternatives, and the only responsive one gets its turn', async () => {
  const others = Array.from({ length: 30 }, (_, i) => `other${i}`)
  const { of, looks } = lookout(new Set(['other13']))
  const { signal, end } = of.wait('a', others, 1)
  await once(signal, 'abort')
  end()
  const checks = looks.filter((place) => place === 'a').length
  assert.ok(looks.length <= 4 * checks, `${looks.length} probes in ${checks} checks`)
})

test('checks back off only while a large cluster is unresponsive as a whole', async () => {
  const pausesWith = async (n: number, responds: boolean) => {
    const detector = new FailureDetector<number>(async () => responds)
    const timers = mock.method(globalThis, 'setTimeout')
    const { end } = detector.wait(0, [...Array(n).keys()].slice(1), 2)
    while (timers.mock.callCount() < 2) await nextTurn()
    end()
    timers.mock.restore()
    return timers.mock.calls.slice(0, 2).map((call) => call.arguments[1])
  }
  assert.equal(await pausesWith(17, false), [2, 22])
  assert.equal(await pausesWith(17, true), [2, 2])
  assert.equal(await pausesWith(16, false), [2, 2])
})

test('the first check comes early, but its probe gets the whole interval', async () => {
  const timersAndProbe = async (everyMs: number) => {
    const probes: number[] = []
    const detector = new FailureDetector<string>(async (_, timeoutMs) => probes.push(timeoutMs) > 0)
    const timers = mock.method(globalThis, 'setTimeout', (ring: () => void) => void (probes.length === 0 && ring()))
    const { end } = detector.wait('a', ['b'], everyMs)
    await nextTurn()
    end()
    timers.mock.restore()
    return [...timers.mock.calls.map((call) => call.arguments[1]), ...probes]
  }
  assert.equal(await timersAndProbe(1000), [500, 1000, 1000])
  assert.equal(await timersAndProbe(300), [300, 300, 300])
})

test('a failover does not wait for the probe of a second silent signer', async () => {
  const detector = new FailureDetector<string>((place) =>
    place === 'b' ? new Promise(() => {}) : Promise.resolve(place === 'c'),
  )
  const { signal, end } = detector.wait('a', ['b', 'c'], 1)
  await later(5 * EVERY_MS)
  end()
  assert.ok(signal.aborted)
})

test('a frozen signer is left after one missed probe, however slow the writes and the other signers are', async () => {
  let missedProbes = 0
  let hangUp = () => {}
  const frozen = new Promise<never>((_, reject) => {
    hangUp = () => reject(new ConnectionFailed('reset', true))
  })
  const sender = new TransactionSender({
    signers: () => [0, 1],
    selector: new SignerSelector(
      () => [0, 1],
      async () => true,
    ),
    failureDetector: new FailureDetector<number>(async (signer) => {
      if (signer === 0) missedProbes++
      else await later(100)
      return signer !== 0
    }),
    post: async (signer) => (signer === 0 ? frozen : { results: [{ txId: 'a' }], shared: [], receipts: [] }),
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  sender.expectLatency(2000)
  const [payload, nonce] = [new Uint8Array(), Uint8Array.of(1)]
  const transaction = { deps: ['k'], payload, client: null, nonce, expiry: null, signature: null }
  const { via } = await sender.submit(transaction, { to: 0, timeoutMs: 600_000, wait: 'executed', again: false })
  hangUp()
  sender.close()
  assert.equal({ via, missedProbes }, { via: 1, missedProbes: 1 })
})

test('a missed probe is repeated with more time if the other signers have turned out to be slow too', async () => {
  let everyMs = 2
  const limits: number[] = []
  const detector = new FailureDetector<string>(async (place, timeoutMs) => {
    if (place === 'a') limits.push(timeoutMs)
    else everyMs = 8
    return place === 'b'
  })
  const { signal, end } = detector.wait('a', ['b'], everyMs, () => everyMs)
  await once(signal, 'abort')
  end()
  assert.equal(limits, [2, 8])
})

test('new requests do not postpone the check while their interval shrinks slowly', () => {
  const detector = new FailureDetector<string>(async () => true)
  const timers = mock.method(globalThis, 'setTimeout')
  const waits = [8_000, 7_999, 7_998].map((everyMs) => detector.wait('a', ['b'], everyMs))
  timers.mock.restore()
  for (const { end } of waits) end()
  assert.is(timers.mock.callCount(), 1)
})

test('an urgent request neither waits for the long probe of a patient one, nor makes that one fail over', async () => {
  const PATIENT_MS = 20
  let isProbed = false
  const detector = new FailureDetector<string>((place, timeoutMs) => {
    isProbed = true
    return place === 'a' && timeoutMs === PATIENT_MS ? new Promise(() => {}) : Promise.resolve(place === 'b')
  })
  const patient = detector.wait('a', ['b'], PATIENT_MS, () => PATIENT_MS)
  await until('the first probe', () => isProbed)
  const urgent = detector.wait('a', ['b'], 2, () => 2)
  await until('the failover', () => urgent.signal.aborted)
  for (const { end } of [patient, urgent]) end()
  assert.not.ok(patient.signal.aborted)
})

test('a signer that was left is no longer checked, although its request is still open', async () => {
  const ends: (() => void)[] = []
  const ended = new Set<number>()
  class RecordingDetector extends FailureDetector<number> {
    override wait(signer: number, others: readonly number[]) {
      const waiting = super.wait(signer, others, 1)
      ends.push(waiting.end)
      return { ...waiting, end: () => void ended.add(signer) }
    }
  }
  const signers = () => [0, 1]
  const sender = new TransactionSender({
    signers,
    selector: new SignerSelector(signers, async () => true),
    failureDetector: new RecordingDetector(async (signer) => signer !== 0),
    post: async (signer) =>
      signer === 0 ? new Promise(() => {}) : { results: [{ txId: 'a' }], shared: [], receipts: [] },
    checkSigner: () => {},
    onExecuted: () => {},
    describeSigners: () => 'a signer',
  })
  const [payload, nonce] = [new Uint8Array(), Uint8Array.of(1)]
  const transaction = { deps: ['k'], payload, client: null, nonce, expiry: null, signature: null }
  await sender.submit(transaction, { to: 0, timeoutMs: 600_000, wait: 'executed', again: false })
  sender.close()
  for (const end of ends) end()
  assert.ok(ended.has(0))
})

test('a thousand waiting callers cause as many probes as one, and no callers cause no probes', async () => {
  const { of, looks } = lookout(new Set(['a', 'b']))
  const waits = Array.from({ length: 1000 }, () => of.wait('a', ['b'], EVERY_MS))
  await later(10 * EVERY_MS)
  assert.ok(looks.length >= 2 && looks.length <= 10, String(looks.length))
  assert.ok(looks.every((place) => place === 'a'))
  for (const { end } of waits) end()
  const { length } = looks
  await later(5 * EVERY_MS)
  assert.ok(looks.length <= length + 1)
})

test('no caller keeps waiting after the detector ends', () => {
  const { of } = lookout(new Set())
  const waits = [of.wait('a', ['b'], EVERY_MS), of.wait('b', [], EVERY_MS)]
  of.close()
  assert.ok(waits.every(({ signal }) => signal.aborted))
  for (const { end } of waits) end()
})

test.run()
