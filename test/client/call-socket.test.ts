/** What a client does when a node breaks the rules of the socket for calls, or goes silent. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { encodeForSocket } from '../../src/lib/client/connections/socket-call.js'
import { ConnectionFailed } from '../../src/lib/client/platform/http-response.js'
import { API_LIMITS } from '../../src/lib/protocol/contract/api-constants.js'
import { CALL_LIMITS, NEXT_PIECE } from '../../src/lib/protocol/contract/calls.js'
import { until } from '../until.js'
import { answer, type Respond, withNode } from './fake-call-node.js'

const failureOf = (call: Promise<unknown>) =>
  call.then(
    () => new Error('no error'),
    (error: Error) => error,
  )

const LIES: Record<string, Respond> = {
  'a response to a call that was never made': (id, socket) => socket.send(`${id + 1} 200  {}`),
  'a malformed message': (_, socket) => socket.send('nonsense'),
  'a second reply to hello': (_, socket) => socket.send('0 headers  {}'),
  'a message that is too large': (id, socket) => socket.send(`${id} 200  ${' '.repeat(CALL_LIMITS.messageBytes)}{}`),
  'a piece with a watermark': (id, socket) => {
    for (const message of [`piece ${'r'.repeat(60_000)} {}`, '200  ']) socket.send(`${id} ${message}`)
  },
  'the end of a stream in place of a document': (id, socket) => socket.send(`${id} end  `),
  'a lost call': (id, socket) => socket.send(`${id} lost  `),
}

for (const [lie, respond] of Object.entries(LIES))
  test(`after ${lie}, the call fails and may have arrived`, () =>
    withNode(async (send, node) => {
      node.respond = respond
      const error = await failureOf(send())
      assert.ok(error instanceof ConnectionFailed && error.mayHaveArrived, error.message)
    }))

test('endless pieces end a probe at its size limit, and then the socket', () =>
  withNode(async (send, node) => {
    node.respond = (id, socket) => {
      for (let i = 0; i < 3_000; i++) socket.send(`${id} piece  ${'x'.repeat(100)}`)
    }
    assert.match((await failureOf(send({ isBackground: true }))).message, 'is larger than')
    await until('the socket is closed', () => node.sockets.every(({ readyState, CLOSED }) => readyState === CLOSED))
  }))

test('tiny pieces count like full ones, and a response of the largest size still arrives', () =>
  withNode(async (send, node) => {
    const inPieces =
      (pieces: string[]): Respond =>
      (id, socket) => {
        for (const piece of pieces) socket.send(`${id} piece  ${piece}`)
        socket.send(`${id} 200  `)
      }
    node.respond = inPieces(['{}', ...Array<string>(100).fill('')])
    assert.match((await failureOf(send({ isBackground: true }))).message, 'is larger than')
    // A piece ends up to three bytes early, so as not to end within a character.
    const shortest = ' '.repeat(CALL_LIMITS.pieceBytes - 3)
    node.respond = inPieces([shortest, shortest, '    {}'])
    assert.equal(await send({ isBackground: true }), {})
  }))

test('a node that asks for confirmations without reading them loses the socket', async () => {
  const realSend = WebSocket.prototype.send
  // This stands for the full buffers of the operating system, which take megabytes to fill.
  WebSocket.prototype.send = function (this: WebSocket, ...given: unknown[]) {
    if (Buffer.from(given[0] as Uint8Array).toString() !== NEXT_PIECE) Reflect.apply(realSend, this, given)
  }
  try {
    await withNode(async (send, node) => {
      node.respond = (id, socket) => {
        for (let i = 0; i < 2_000; i++) for (const text of ['piece  {}', 'part  ']) socket.send(`${id} ${text}`)
        socket.send(`${id} end  `)
      }
      assert.match((await failureOf(send({ onPart() {} }))).message, 'does not read')
    })
  } finally {
    WebSocket.prototype.send = realSend
  }
})

test('a request for whose first line a node would close the socket uses HTTP', () => {
  const fits = (path: string, token: string) =>
    encodeForSocket({ url: new URL(path, 'http://127.0.0.1'), agent: false, method: 'GET', timeoutMs: 1, token }) !==
    undefined
  const longest = 't'.repeat(CALL_LIMITS.credentialBytes)
  assert.equal(
    [fits('/', longest), fits('/', `${longest}t`), fits(`/${'x'.repeat(API_LIMITS.headerBytes)}`, '')],
    [true, false, false],
  )
})

test('calls beyond the limit wait and have not arrived, but a probe passes them', () =>
  withNode(async (send, node) => {
    node.respond = () => {}
    const [first, second] = [new AbortController(), new AbortController()]
    const calls = [first, second].map(({ signal }) => failureOf(send({ signal })))
    await until('the first call has arrived', () => node.messages.at(-1)?.startsWith('2 ') === true)
    node.respond = answer
    assert.equal(await send({ isBackground: true }), { over: 'socket' })
    for (const controller of [second, first]) controller.abort()
    const errors = (await Promise.all(calls)) as ConnectionFailed[]
    assert.equal(
      errors.map(({ mayHaveArrived }) => mayHaveArrived),
      [true, false],
    )
    await until('the first call is cancelled', () => node.messages.includes('2 cancel'))
  }, 1))

test('a timeout replaces the socket only if it has been silent for long', () =>
  withNode(async (send, node) => {
    const realNow = performance.now
    node.respond = () => {}
    await failureOf(send({ timeoutMs: 1 }))
    performance.now = () => realNow.call(performance) + 10_000
    try {
      assert.match((await failureOf(send({ timeoutMs: 1 }))).message, 'did not respond')
      assert.is(node.sockets.length, 1)
      node.respond = answer
      await send()
      await until('there is a second socket', () => node.sockets.length === 2)
    } finally {
      performance.now = realNow
    }
  }))

test.run()
