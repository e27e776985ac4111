/** The WebSocket of a subscription limits the memory that a Byzantine server can occupy. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type WebSocket, WebSocketServer } from 'ws'
import { openSocket } from '../../src/lib/client/platform/node-websocket.js'

const MAX_BYTES = 256 * 1024

/** Returns the lengths of the received messages, followed by the reason why the socket closed. */
async function outcomeOf(send: (socket: WebSocket) => void): Promise<(number | string)[]> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  server.on('connection', (socket) => {
    send(socket.on('error', () => {}))
    socket.close(1000, 'done')
  })
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const lengths: number[] = []
  const reason = await new Promise<string>((closed) => {
    const received = (message: string) => void lengths.push(message.length)
    const target = { url, agent: false, token: undefined, maxMessageBytes: MAX_BYTES } as const
    openSocket(target, { opened() {}, rejected() {}, ponged() {}, received, closed })
  })
  server.close()
  return [...lengths, reason]
}

test('a proxy may split each of the largest messages into pieces of 4 KiB', async () => {
  const pieces = MAX_BYTES / 4096
  const outcome = await outcomeOf((socket) => {
    for (let i = 1; i <= 4 * pieces; i++) socket.send('x'.repeat(4096), { fin: i % pieces === 0 })
  })
  assert.equal(outcome, [...Array(4).fill(MAX_BYTES), 'done'])
})

test('padding between the fragments of a message closes the socket', async () => {
  const outcome = await outcomeOf((socket) => {
    for (let i = 1; i <= 16; i++) {
      socket.send('x', { fin: i === 16 })
      for (let j = 0; j < 512; j++) socket.pong(new Uint8Array(125))
    }
  })
  assert.equal(outcome, ['the node sends too much data without completing a message'])
})

test.run()
