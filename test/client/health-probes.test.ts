// runs in CI
/**
 * Waits that share a probe count its answer only if it came within their own limit. The client
 * remembers how slow the answers have been.
 */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createEndpoints } from '../../src/lib/client/connections/endpoints.js'
import { HealthProbes } from '../../src/lib/client/connections/health-probes.js'

const closing = new AbortController()
const server = createServer().listen(0, '127.0.0.1')
await once(server, 'listening')
const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

test.after(() => {
  closing.abort()
  server.close()
  server.closeAllConnections()
})

/** Lets a wait for a probe time out. A second wait then joins that probe, just as the node answers. */
async function joinAsTheAnswerArrives(timeoutMs: number): Promise<boolean> {
  const [endpoint] = createEndpoints([address], 'signer', { connections: 1 })
  assert.ok(endpoint)
  const probes = new HealthProbes(closing.signal)
  const requested = once(server, 'request')
  assert.is(await probes.canCommit(endpoint, 20), false)
  const [, response] = (await requested) as [unknown, ServerResponse]
  const joined = probes.canCommit(endpoint, timeoutMs)
  response.end('{"status":"ready"}')
  return joined
}

test('a late answer does not count for a wait that joins the probe after its limit', async () => {
  assert.is(await joinAsTheAnswerArrives(10), false)
})

test('the same answer counts for a wait with a longer limit', async () => {
  assert.is(await joinAsTheAnswerArrives(60_000), true)
})

test('a wait that has joined a shorter probe asks again if that one fails', async () => {
  const [endpoint] = createEndpoints([address], 'signer', { connections: 1 })
  assert.ok(endpoint)
  const probes = new HealthProbes(closing.signal)
  const answer = ({ url }: IncomingMessage, response: ServerResponse) =>
    response.end(JSON.stringify({ status: url === '/healthz?within=3000' ? 'ready' : 'no quorum' }))
  server.on('request', answer)
  const outcomes = await Promise.all([probes.canCommit(endpoint, 500), probes.canCommit(endpoint, 60_000)])
  server.off('request', answer)
  assert.equal(outcomes, [false, true])
})

/** Returns the path of a probe, and how slow the signers count as after this answer to it. */
async function answerLate(status: string, afterMs = 20_000) {
  const [endpoint] = createEndpoints([address], 'signer', { connections: 1 })
  assert.ok(endpoint)
  const probes = new HealthProbes(closing.signal)
  let now = 0
  const clock = mock.method(performance, 'now', () => now)
  try {
    const outcome = probes.canCommit(endpoint, 60_000)
    const [request, response] = (await once(server, 'request')) as [IncomingMessage, ServerResponse]
    now += afterMs
    response.end(JSON.stringify({ status }))
    await outcome
    const atOnceMs = probes.slowestResponseMs
    now += 120_000
    return { path: request.url, atOnceMs, twoMinutesLaterMs: probes.slowestResponseMs }
  } finally {
    clock.mock.restore()
  }
}

test('a slow answer is remembered for a while, and a long probe asks for no more than a signer grants', async () => {
  assert.equal(await answerLate('ready'), { path: '/healthz?within=3000', atOnceMs: 20_000, twoMinutesLaterMs: 5_000 })
})

test('a signer that waits in vain for a quorum does not count as slow', async () => {
  assert.is((await answerLate('no quorum')).atOnceMs, 0)
})

test('an hour in which the client was suspended counts only as long as the request could have lasted', async () => {
  assert.is((await answerLate('ready', 3_600_000)).atOnceMs, 63_000)
})

test.run()
