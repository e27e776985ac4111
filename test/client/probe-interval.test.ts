/** A client waits longer for a probe only while both its writes and the signers' probes are slow. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { probeIntervalMs } from '../../src/lib/client/submitting/probe-interval.js'

test('a signer among starved ones gets four times as long as the slowest probe took', () => {
  assert.is(probeIntervalMs({ latencyMs: 12_000, waitedMs: 0, probeMs: 2_500, timeoutMs: 90_000 }), 10_000)
})

test('slow writes alone do not delay a failover beyond three seconds', () => {
  assert.is(probeIntervalMs({ latencyMs: 12_000, waitedMs: 0, probeMs: 100, timeoutMs: 90_000 }), 3_000)
})

test('one slow probe does not delay a failover while writes are quick', () => {
  assert.is(probeIntervalMs({ latencyMs: 20, waitedMs: 0, probeMs: 5_000, timeoutMs: 90_000 }), 300)
})

test('after a failover, the time already waited stands in for an average that is out of date', () => {
  assert.is(probeIntervalMs({ latencyMs: 20, waitedMs: 4_500, probeMs: 4_000, timeoutMs: 90_000 }), 16_000)
})

test('a second frozen signer is left as soon as the first one', () => {
  assert.is(probeIntervalMs({ latencyMs: 20, waitedMs: 600, probeMs: 10, timeoutMs: 90_000 }), 300)
})

test('a signer that delays both cannot lengthen the wait beyond a quarter of the timeout', () => {
  assert.is(probeIntervalMs({ latencyMs: 60_000, waitedMs: 0, probeMs: 60_000, timeoutMs: 90_000 }), 22_500)
  assert.is(probeIntervalMs({ latencyMs: 8_000, waitedMs: 0, probeMs: 8_000, timeoutMs: 10_000 }), 3_000)
})

test('a transaction that has used most of its timeout keeps time for the next signer', () => {
  assert.is(probeIntervalMs({ latencyMs: 20, waitedMs: 8_000, probeMs: 4_000, timeoutMs: 10_000 }), 500)
})

test.run()
