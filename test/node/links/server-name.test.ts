/** The TLS server name that callers send, and the certificate that an API presents to each. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { AddressInfo, Server } from 'node:net'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type SniCallback, webCertificate } from '../../../src/lib/node/api/browser-tls-certificate.js'
import { createApiServer } from '../../../src/lib/node/api/http-server.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { LinkAgent, provedKey } from '../../../src/lib/system/tls/link-agent.js'
import { linkCertificate } from '../../../src/lib/system/tls/link-certificate.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { hasOpenssl, OwnAuthority } from '../replica/sinks/own-authority.js'

const SECRET = new Uint8Array(32).fill(1)
const OTHER_SECRET = new Uint8Array(32).fill(2)
const KEY = nodeEd25519.publicKey(SECRET)
const LIMIT_MS = 30_000
const servers: Server[] = []

test.after.each(() => {
  for (const server of servers.splice(0)) server.close()
})

/** Starts an API server, and collects the server name of each connection. */
async function serve(byHost?: SniCallback): Promise<{ port: number; names: unknown[] }> {
  const server = createApiServer(new URL('https://localhost'), SECRET, byHost, ['a.test'])
  const names: unknown[] = []
  server.on('secureConnection', (socket: TLSSocket & { servername: unknown }) => names.push(socket.servername))
  servers.push(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { port: (server.address() as AddressInfo).port, names }
}

async function connectAsClient(address: string, ownSecret?: Uint8Array): Promise<void> {
  const { socket } = await new LinkAgent(new URL(address), ownSecret, KEY, LIMIT_MS).connect()
  socket.resume().end()
}

/** The key that a program with default TLS settings sees. Fails if it is not trusted. */
async function keySeen(port: number, options: ConnectionOptions): Promise<Uint8Array | undefined> {
  const socket = connect({ host: '127.0.0.1', port, ...options })
  await once(socket, 'secureConnect')
  const key = provedKey(socket)
  socket.destroy()
  return key
}

test('clients and links send the host name, and never an IP address', async () => {
  const { port, names } = await serve()
  await connectAsClient(`https://localhost:${port}`)
  await connectAsClient(`wss://localhost:${port}`, OTHER_SECRET)
  await connectAsClient(`https://127.0.0.1:${port}`)
  await until('three connections', () => names.length === 3)
  assert.equal(names.map(String).sort(), ['false', 'localhost', 'localhost'])
})

test('the certificate of a link key names its hosts and is not an authority', () => {
  const hosts = ['a.test.', '10.0.0.1', 'fd77::1', '0.0.0.0', '::', 'a.test']
  const certificate = new X509Certificate(linkCertificate(SECRET, hosts).cert)
  assert.is(
    certificate.subjectAltName,
    'DNS:a.test, IP Address:10.0.0.1, IP Address:FD77:0:0:0:0:0:0:1, DNS:musig, DNS:localhost, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1',
  )
  assert.is(certificate.ca, false)
})

test('a program that trusts the certificates of several signers verifies each by name', async () => {
  const { port } = await serve()
  const ca = [linkCertificate(OTHER_SECRET, ['b.test']).cert, linkCertificate(SECRET, ['a.test']).cert]
  for (const servername of ['a.test', 'musig']) assert.equal(await keySeen(port, { ca, servername }), KEY)
  const wrong = await keySeen(port, { ca, servername: 'b.test' }).catch((error: { code: string }) => error.code)
  assert.is(wrong, 'ERR_TLS_CERT_ALTNAME_INVALID')
})

if (!hasOpenssl()) skipped(3, 'there is no openssl on this machine', 'openssl')
else
  for (const kind of ['rsa', 'ec', 'ed25519'] as const)
    test(`other programs get a web certificate with an ${kind} key, and clients get the link key`, async () => {
      const authority = new OwnAuthority()
      try {
        const { certificate, key } = authority.certifyKey(kind, 'DNS:localhost')
        const file = `${authority.root}.web`
        writeFileSync(file, certificate + key)
        const { port } = await serve(webCertificate(file, assert.unreachable))
        assert.not.equal(await keySeen(port, { ca: readFileSync(authority.root), servername: 'localhost' }), KEY)
        await connectAsClient(`https://localhost:${port}`)
        assert.equal(await keySeen(port, { rejectUnauthorized: false }), KEY, 'earlier clients send no name')
      } finally {
        authority.remove()
      }
    })

test.run()
