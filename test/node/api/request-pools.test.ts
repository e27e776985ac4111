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
  assert.not(Array(20).fill('greedy').some(mustGiveWay))
  assert.equal(['ann', 'greedy', 'ann'].map(mustGiveWay), [false, true, false])
  for (const socket of sockets) socket.emit('close')
  assert.not(mustGiveWay('greedy'))
  sockets.at(-1)?.emit('close')
})

test.run()
