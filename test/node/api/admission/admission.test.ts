/** What the entry counts for requests that share one connection. */
import { EventEmitter } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Admission } from '../../../../src/lib/node/api/admission/admission.js'
import { limitConnections } from '../../../../src/lib/node/api/admission/connection-limit.js'
import { Users } from '../../../../src/lib/node/api/admission/user.js'
import { serviceCaller } from '../../../../src/lib/system/caller.js'

/** Stands for a socket or an exchange. */
class Closable extends EventEmitter {
  destroyed = false

  destroy(): void {
    this.destroyed = true
    this.emit('close')
  }
}

/** A node with eight connections, and so seven open requests. */
function smallNode() {
  const server = createServer().removeAllListeners()
  limitConnections(server, { apiConnections: 8, linkConnections: 0 })
  const admission = new Admission(
    { check: () => undefined, identify: ({ url }) => serviceCaller(String(url)) },
    new Users(Object({})),
  )
  let remotePort = 0
  return (token: string) => {
    const socket = Object.assign(new Closable(), { remoteAddress: '127.0.0.1', remotePort: ++remotePort })
    server.emit('connection', socket)
    server.emit('request', { socket }, Object.assign(new EventEmitter(), { req: {} }))
    async function send(exchange = new Closable()): Promise<Closable> {
      await admission.admit({ method: 'POST', url: token, headers: {}, socket: Object(socket) }, exchange)
      return exchange
    }
    return { socket, send, sendMany: (count: number) => Promise.all(Array.from({ length: count }, () => send())) }
  }
}

test('each request on a connection is an open request until its exchange closes', async () => {
  const { socket, send, sendMany } = smallNode()('a')
  for (let round = 0; round < 3; round++) {
    const open = await sendMany(7)
    assert.match(String(await send().catch(String)), 'limit of 7 open requests')
    for (const exchange of open) exchange.destroy()
  }
  socket.destroy()
})

test('a request that has already ended takes nothing', async () => {
  const { socket, send, sendMany } = smallNode()('a')
  const ended = new Closable()
  ended.destroy()
  assert.match(String(await send(ended).catch(String)), 'has disconnected')
  assert.is((await sendMany(7)).length, 7)
  socket.destroy()
})

test('a connection that holds all places gives way to another caller, and frees them all', async () => {
  const connect = smallNode()
  const [first, second] = [connect('a'), connect('b')]
  await first.sendMany(7)
  await second.sendMany(7)
  assert.equal([first.socket.destroyed, second.socket.destroyed], [true, false])
  second.socket.destroy()
})

test('a connection is not displaced before the last of its requests has ended', async () => {
  const connect = smallNode()
  const { socket, sendMany } = connect('a')
  const [exchange] = await sendMany(2)
  exchange?.destroy()
  const others = Array.from({ length: 20 }, () => connect('a'))
  assert.not(socket.destroyed)
  for (const other of [{ socket }, ...others]) other.socket.destroy()
})

test.run()
