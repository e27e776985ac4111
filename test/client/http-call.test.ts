// runs in CI
/**
 * A call to a signer over a dead keep-alive connection is retried at most once, and only if no
 * response had started.
 */
import { Agent, createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { type AddressInfo, Server as NetServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { ConnectionFailed, call } from '../../src/lib/client/connections/http-call.js'
import { API_LIMITS } from '../../src/lib/protocol/contract/api-constants.js'
import { within } from '../../src/lib/system/within.js'

type Answer = (request: IncomingMessage, response: ServerResponse) => void

const good: Answer = (_, response) => response.end('{"good":true}')
const dies: Answer = (request) => request.socket.resetAndDestroy()
const silent: Answer = () => {}
/** Starts a response and then breaks the connection. */
const breaksOff: Answer = (request, response) => {
  response.writeHead(200, { 'content-length': 100 })
  response.write('{"go', () => setTimeout(() => request.socket.destroy(), 20))
}

interface Heard {
  port: number | undefined
  body: string
}

/**
 * Runs a server that handles successive requests in these ways, and a caller that keeps connections
 * alive.
 */
async function withServer(
  answers: Answer[],
  run: (caller: { post: (timeoutMs?: number) => Promise<unknown>; heard: Heard[]; server: Server }) => Promise<void>,
): Promise<void> {
  const heard: Heard[] = []
  const server = createServer(async (request, response) => {
    let body = ''
    for await (const chunk of request) body += chunk
    heard.push({ port: request.socket.remotePort, body })
    answers[heard.length - 1]?.(request, response)
  }).listen(0, '127.0.0.1')
  await new Promise((resolve) => server.once('listening', resolve))
  const agent = new Agent({ keepAlive: true })
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`)
  try {
    await run({
      post: (timeoutMs = 5000) =>
        call({ url, agent, signal: new AbortController().signal, method: 'POST', timeoutMs, body: { txId: 7 } }),
      heard,
      server,
    })
  } finally {
    agent.destroy()
    server.closeAllConnections()
    server.close()
  }
}

async function failureOf(work: Promise<unknown>): Promise<{ begun: boolean } | string> {
  return work.then(
    () => 'no error',
    (error: unknown) =>
      error instanceof ConnectionFailed
        ? { begun: error.mayHaveArrived }
        : error instanceof MusigError
          ? error.code
          : String(error),
  )
}

test('the HTTP status of a proxy or another server is in the error', () => {
  const page =
    (status: number): Answer =>
    (_, response) =>
      response.writeHead(status).end('<html>')
  return withServer([page(502), page(404)], async ({ post }) => {
    const gateway = await post().catch((error: unknown) => error)
    assert.instance(gateway, ConnectionFailed, 'the client tries another signer')
    assert.match(String(gateway), 'HTTP status 502 Bad Gateway from a proxy')
    assert.match(await post().then(String, String), 'responded with HTTP status 404 Not Found')
  })
})

test('a call ends if the server switches to another protocol', () => {
  const switches: Answer = (_, response) => response.writeHead(101, { connection: 'upgrade', upgrade: 'other' }).end()
  return withServer([switches], async ({ post }) => {
    const outcome = await within(failureOf(post()), 10_000)
    assert.equal(outcome ?? 'still waiting after its timeout', { begun: true })
  })
})

test('a request on a dead keep-alive connection is retried on a new connection', () =>
  withServer([good, dies, good], async ({ post, heard }) => {
    assert.equal(await post(), { good: true })
    assert.equal(await post(), { good: true })
    assert.equal(
      heard.map(({ body }) => body),
      ['{"txId":7}', '{"txId":7}', '{"txId":7}'],
    )
    assert.is(heard[1]?.port, heard[0]?.port)
    assert.is.not(heard[2]?.port, heard[0]?.port)
  }))

test('a connection that has been idle for as long as a node allows is not used', () =>
  withServer([good, good, good], async ({ post, heard }) => {
    const { now } = Date
    await post()
    await post()
    Date.now = () => now() + API_LIMITS.idleMs
    try {
      await post()
    } finally {
      Date.now = now
    }
    const [first, second, third] = heard.map(({ port }) => port)
    assert.equal([second === first, third === first], [true, false])
  }))

test('a connection is kept through the turns of other signers, unless its node closes it sooner', async () => {
  for (const idleMs of [API_LIMITS.idleMs, 10_000])
    await withServer([good, good], async ({ post, heard, server }) => {
      const { now } = Date
      server.keepAliveTimeout = idleMs
      await post()
      Date.now = () => now() + 40_000
      await post().finally(() => {
        Date.now = now
      })
      assert.is(heard[0]?.port === heard[1]?.port, idleMs !== 10_000)
    })
})

test('of several dead connections the second one is not tried', () =>
  withServer([good, good, dies, good], async ({ post, heard }) => {
    await Promise.all([post(), post()])
    assert.is(new Set(heard.map(({ port }) => port)).size, 2)
    assert.equal(await post(), { good: true })
    assert.not.ok(heard.slice(0, 3).some(({ port }) => port === heard[3]?.port))
  }))

test('a request is retried only once, and its outcome is then unknown', () =>
  withServer([good, dies, dies, good], async ({ post, heard }) => {
    await post()
    assert.equal(await failureOf(post()), { begun: true })
    assert.is(heard.length, 3)
  }))

test('if the retry finds no listener, the first attempt may still have taken effect', () =>
  withServer([good, dies], async ({ post, server }) => {
    await post()
    // Only stop listening; `server.close()` would also close the idle connection.
    NetServer.prototype.close.call(server)
    assert.equal(await failureOf(post()), { begun: true })
  }))

test('a request that fails on a new connection is not retried', () =>
  withServer([dies, good], async ({ post, heard }) => {
    assert.equal(await failureOf(post()), { begun: true })
    assert.is(heard.length, 1)
  }))

test('a request is not retried once its response has started', () =>
  withServer([good, breaksOff, good], async ({ post, heard }) => {
    await post()
    assert.equal(await failureOf(post()), { begun: true })
    assert.is(heard.length, 2)
  }))

test('the timeout covers both attempts together', () =>
  withServer([good, (request) => setTimeout(() => request.socket.destroy(), 400), silent], async ({ post, heard }) => {
    await post()
    const error = await post(3000).catch((error: unknown) => error)
    assert.is(await failureOf(Promise.reject(error)), 'TIMED_OUT')
    assert.is(heard.length, 3)
    // The error states the time that was left for the second attempt.
    assert.ok(Number(/within (\d+) ms/.exec(String(error))?.[1]) <= 2610, String(error))
  }))

test.run()
