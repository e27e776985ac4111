/** Who gets only a node's spare time. */
import { EventEmitter } from 'node:events'
import { createServer } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { connectionOf, limitConnections } from '../../../src/lib/node/api/connection-limit.js'
import { RequestPools } from '../../../src/lib/node/api/request-pools.js'

test('a visitor with many open requests gives way only while another account is present', () => {
  const [server, pools] = [createServer().removeAllListeners(), new RequestPools()]
  limitConnections(server)
  const sockets: EventEmitter[] = []
  const mustGiveWay = (account: string) => {
    const socket = Object.assign(new EventEmitter(), { remoteAddress: '127.0.0.1', remotePort: sockets.length })
    const request = Object({ socket })
    sockets.push(socket)
    server.emit('connection', socket)
    server.emit('request', request, new EventEmitter())
    const connection = present(connectionOf(request), 'a connection')
    connection.caller = ['token', account, `key ${sockets.length}`]
    connection.keep()
    return pools.mustGiveWay(request, Object({ account, visitor: ['token', account] }))
  }
  assert.not(Array(200).fill('greedy').some(mustGiveWay))
  assert.equal(['ann', 'greedy', 'ann'].map(mustGiveWay), [false, true, false])
  assert.not(Array(60).fill('bob').some(mustGiveWay), 'a customer may load a page at once')
  for (const socket of sockets) socket.emit('close')
  assert.not(mustGiveWay('greedy'))
  sockets.at(-1)?.emit('close')
})

test('a guest gives way after a burst, even with one request at a time', () => {
  const pools = new RequestPools()
  const ask = (user: object) => pools.mustGiveWay(Object({ socket: {} }), Object(user))
  const guestAt = (address: string) => ({ isGuest: true, visitor: ['token', address] })
  const customer = { account: 'ann', visitor: ['token', 'ann'] }
  assert.not(Array(200).fill(customer).some(ask))
  const verdicts = Array(200).fill(guestAt('first')).map(ask)
  assert.equal([verdicts[50], verdicts[199], ask(guestAt('second'))], [false, true, false])
})

test('a health check overtakes those that other connections of its address keep repeating', async () => {
  const pools = new RequestPools()
  pools.mustGiveWay(Object({}), Object({ account: 'ann' }))
  const [greedy, modest] = [new EventEmitter().setMaxListeners(0), new EventEmitter()]
  const check = (socket: EventEmitter) => pools.awaitTurnOfStranger(Object({ socket }), 'health').then(() => socket)
  const last = Array(100).fill(greedy).map(check).at(-1)
  assert.ok((await Promise.race([last, check(modest)])) === modest)
  greedy.emit('close')
})

test.run()
