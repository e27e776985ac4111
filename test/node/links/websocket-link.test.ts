// runs in CI
/** The send queue of a link whose other end does not read. */
import { EventEmitter } from 'node:events'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type Connection, newMetrics, WebSocketLink } from '../../../src/lib/node/links/websocket-link.js'

const QUEUE_BYTES = 1024 * 1024
/** A WebSocket message that waits in a socket takes more memory than this. */
const LEAST_MESSAGE_BYTES = 512

test('tiny messages that wait in a socket count with their memory until they are written', async () => {
  const unwritten: (() => void)[] = []
  const webSocket = Object.assign(new EventEmitter(), {
    send: (_message: Uint8Array, _options: object, done: () => void) => unwritten.push(done),
  })
  const total = { bytes: 0, cap: QUEUE_BYTES }
  const link = new WebSocketLink({ webSocket, socket: {}, capabilities: [] } as unknown as Connection, {
    queueBytes: QUEUE_BYTES,
    total,
    metrics: newMetrics(),
    frame: () => undefined,
    closed: () => undefined,
  })
  for (let i = 0; i < 5000; i++) {
    link.send(new Uint8Array(30))
    await Promise.resolve()
  }
  assert.ok(unwritten.length > 0 && unwritten.length * LEAST_MESSAGE_BYTES <= QUEUE_BYTES, `${unwritten.length} wait`)
  for (const done of unwritten) done()
  assert.equal([link.queuedBytes, total.bytes], [0, 0])
})

test.run()
