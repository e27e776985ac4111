/** A node whose responses on a socket for calls a test chooses, and a client's channel to it. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type WebSocket, WebSocketServer } from 'ws'
import { CallChannel } from '../../src/lib/client/connections/call-channel.js'
import { platform } from '../../src/lib/client/platform/node.js'
import type { CallOptions } from '../../src/lib/client/platform/platform.js'
import { HELLO, readCallHead } from '../../src/lib/protocol/contract/calls.js'
import { until } from '../until.js'

export type Respond = (id: number, socket: WebSocket) => void
export const answer: Respond = (id, socket) => socket.send(`${id} 200  {"over":"socket"}`)

interface FakeNode {
  respond: Respond
  sockets: WebSocket[]
  messages: string[]
  /** The TCP connections so far. */
  connections: number
  /** The node completes an upgrade only when this has resolved. */
  ready: Promise<unknown>
}

export async function withNode(
  work: (send: (options?: Partial<CallOptions>) => Promise<unknown>, node: FakeNode) => Promise<void>,
  connections = 64,
): Promise<void> {
  const node: FakeNode = { respond: answer, sockets: [], messages: [], connections: 0, ready: Promise.resolve() }
  const server = createServer((_, response) => response.end('{"over":"http"}')).listen(0, '127.0.0.1')
  server.on('connection', () => node.connections++)
  const verifyClient = (_: unknown, done: (isAccepted: boolean) => void) => void node.ready.then(() => done(true))
  new WebSocketServer({ server, verifyClient }).on('connection', (socket) => {
    node.sockets.push(socket.on('error', () => {}))
    socket.on('message', (data) => {
      const [line = ''] = String(data).split('\n')
      const head = readCallHead(line)
      node.messages.push(line)
      if (line === HELLO) socket.send('0 headers  {}')
      else if (head) node.respond(head.id, socket)
    })
  })
  await once(server, 'listening')
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/api/status`)
  const { agent, copyAgent } = platform.createAgents({ url, name: 'node', linkKey: undefined, connections })
  const channel = new CallChannel({ url, agent: copyAgent, connections, experience: { isBlocked: false } })
  const send = (options?: Partial<CallOptions>) =>
    channel.send({ url, agent, method: 'GET', timeoutMs: 60_000, ...options }, undefined)
  try {
    await until('the socket works', async () => JSON.stringify(await send()).includes('socket'))
    await work(send, node)
  } finally {
    for (const one of [channel, agent, copyAgent]) one.destroy()
    server.close()
  }
}
