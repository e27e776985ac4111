/** Requests for sealed values whose connection is closed before the response. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PAGE_PATIENCE } from '../../../src/lib/app/client/sealed/body-reader.js'
import { HttpTransport } from '../../../src/lib/app/client/sealed/requests.js'
import { sealerOf } from '../../../src/lib/app/client/sealed/sealer.js'
import { MusigError } from '../../../src/lib/base/errors.js'

/** Seals a value at a server that closes the connections of the first requests, and answers the others. */
async function sealAfter(closings: number, close: (socket: Socket) => void, status: number) {
  let requests = 0
  const server = createServer((request, response) => {
    if (++requests <= closings) close(request.socket)
    else response.writeHead(status).end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const to = { url, clusterId: 'cluster', issuer: 'north', patience: PAGE_PATIENCE }
  const transport = new HttpTransport({ ...to, caller: 'ann@north', secretKey: new Uint8Array(32) })
  const outcome = await sealerOf('ann@north', transport)
    .seal('secret')
    .then(
      () => 'stored',
      (error) => (error instanceof MusigError ? error.code : error),
    )
  server.close().closeAllConnections()
  return [outcome, requests]
}

test('a request is sent once more after a closed or reset connection, and not after a refusal', async () => {
  for (const close of [(socket: Socket) => socket.end(), (socket: Socket) => socket.resetAndDestroy()]) {
    assert.equal(await sealAfter(1, close, 204), ['stored', 2])
    assert.equal(await sealAfter(1, close, 507), ['REJECTED', 2])
    assert.equal(await sealAfter(2, close, 204), ['UNREACHABLE', 2])
    assert.equal(await sealAfter(0, close, 507), ['REJECTED', 1])
  }
})

test.run()
