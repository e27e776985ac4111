/** A node that restarts inside its process leaves no connection open that nobody serves. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { connect as connectSecurely } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createApiServer } from '../../../src/lib/node/api/http-server.js'
import { createLinkServer } from '../../../src/lib/node/links/link-tls.js'
import type { LinkServer } from '../../../src/lib/node/links/transport-options.js'
import { tlsOptionsFor } from '../../../src/lib/system/tls/link-agent.js'
import { testCluster } from '../links/mesh.js'

const linkSecretKey = new Uint8Array(32).fill(1)

/** Whether the server closes a connection that it accepted before the TLS handshake. */
async function closesAfterHandshake(server: Server | LinkServer, stopsFirst: boolean): Promise<boolean> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
  await once(server, 'connection')
  const stop = () => server.close().closeAllConnections()
  if (stopsFirst) stop()
  const own = tlsOptionsFor(new Uint8Array(32).fill(2))
  const client = connectSecurely({ ...own, socket, rejectUnauthorized: false }).on('error', () => {})
  const [{ destroyed }] = await once(server, 'secureConnection')
  client.destroy()
  if (!stopsFirst) stop()
  return destroyed
}

for (const [name, create] of Object.entries({
  API: () => createApiServer(new URL('https://127.0.0.1'), linkSecretKey),
  link: () => createLinkServer({ self: 0, manifest: testCluster(2).manifest, linkSecretKey }),
}))
  test(`the ${name} server closes a connection whose TLS handshake ends after the server has stopped`, async () => {
    assert.is(await closesAfterHandshake(create(), false), false)
    assert.is(await closesAfterHandshake(create(), true), true)
  })

test.run()
