// runs in CI
/** A client tells a dead socket from an overloaded node and from a call that takes long. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../until.js'
import { answer, withNode } from './fake-call-node.js'

/** Longer than the file's time limit, so that no call can end by its timeout. */
const timeoutMs = 3_600_000
const isCall = (line: string) => line.includes('/api/status')
const isCheck = (line: string) => line.includes('/healthz')

const leavesDeadSocket = () =>
  withNode(async (send, node) => {
    const dead = node.sockets.at(-1)
    const { connections } = node
    let [repeats, parts] = [0, 0]
    node.respond = (id, socket) => socket.send(`${id} part  {}`)
    const stream = send({ timeoutMs, onPart: () => parts++ }).catch((error: Error) => error.message)
    await until('the stream has begun', () => parts === 1)
    node.respond = (id, socket) => socket !== dead && answer(id, socket)
    const calls = Array.from({ length: 100 }, () => send({ timeoutMs, onRepeat: () => repeats++ }))
    assert.equal(await Promise.all(calls), Array(100).fill({ over: 'socket' }))
    assert.equal([await stream, parts], ['the connection has gone silent', 1])
    // The other calls were waiting for one of the socket's 64 places, and are sent for the first time.
    assert.equal([repeats, node.connections - connections], [63, 1])
  })

const sparesOverloadedNode = () =>
  withNode(async (send, node) => {
    const { connections } = node
    const held: (() => void)[] = []
    let resume = () => {}
    node.ready = new Promise<void>((resolve) => (resume = resolve))
    node.messages.length = 0
    node.respond = (id, socket) => held.push(() => answer(id, socket))
    const calls = Array.from({ length: 50 }, () => send({ timeoutMs }))
    await until('there is a spare socket', () => node.connections > connections)
    await sleep(3_000)
    // The node answers the health check, which has come last, long before it finishes the calls.
    held.pop()?.()
    node.respond = answer
    resume()
    await until('the spare socket is closed', () => node.sockets.at(-1)?.readyState === node.sockets[0]?.CLOSED)
    for (const respond of held) respond()
    await Promise.all(calls)
    assert.equal([node.messages.filter(isCall).length, node.connections - connections], [50, 1])
  })

const waitsForLongCall = () =>
  withNode(async (send, node) => {
    const { connections } = node
    let finish = () => {}
    node.respond = (id, socket) => {
      finish = () => answer(id, socket)
      node.respond = answer
    }
    const call = send({ timeoutMs })
    await until('three health checks have passed', () => node.messages.filter(isCheck).length >= 3)
    finish()
    assert.equal([await call, node.connections], [{ over: 'socket' }, connections])
  })

/** On a slow link, a health check waits behind the call, but a new socket's few bytes get through. */
const survivesSlowLink = (options: { method: 'POST'; body: Uint8Array } | undefined, maxRepeats: number) =>
  withNode(async (send, node) => {
    let repeats = 0
    node.respond = (id, socket) => void setTimeout(() => answer(id, socket), 4_000)
    const stop = new AbortController()
    const onRepeat = () => ++repeats > maxRepeats && queueMicrotask(() => stop.abort())
    const outcome = await send({ ...options, timeoutMs, onRepeat, signal: stop.signal }).catch(String)
    assert.equal(outcome, { over: 'socket' }, `the call was repeated ${repeats} times`)
  })

// The cases mostly wait, so they run at the same time.
test('calls leave a dead socket, but stay with an overloaded node, on a slow link, and while health checks pass', async () => {
  await Promise.all([
    leavesDeadSocket(),
    sparesOverloadedNode(),
    waitsForLongCall(),
    survivesSlowLink({ method: 'POST', body: new Uint8Array(60_000) }, 0),
    survivesSlowLink(undefined, 1),
  ])
})

test.run()
