/** The API accepts or rejects requests by their address, Host header and origin. */
import type { IncomingMessage } from 'node:http'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { checkOrigin } from '../../../src/lib/node/api/request-validation.js'

function isTaken(localPort: number, host: string, origin?: string): boolean {
  const socket = { remoteAddress: '127.0.0.1', localPort }
  try {
    checkOrigin({ socket, headers: { host, ...(origin !== undefined && { origin }) } } as unknown as IncomingMessage)
    return true
  } catch {
    return false
  }
}

test('the Host header must have a loopback name, with any port, because a tunnel has its own', () => {
  for (const host of ['localhost', 'LOCALHOST', '127.0.0.1', '[::1]']) {
    for (const port of [80, 443, 7100]) {
      assert.ok(isTaken(port, host), `${host} ${port}`)
      assert.ok(isTaken(port, `${host}:${port}`), `${host}:${port}`)
      assert.ok(isTaken(port, `${host}:8001`), `${host}:8001 for ${port}`)
    }
  }
  for (const host of [
    '',
    ':80',
    'evil.example',
    'evil.example:80',
    'evil.example:8001',
    'localhost:8001@evil.example',
    'localhost.evil.example',
    'localhost:',
    'localhost:080',
  ])
    assert.not(isTaken(80, host), host)
})

test('only pages from the origin of the API are accepted', () => {
  assert.ok(isTaken(80, 'localhost', 'http://localhost'))
  assert.ok(isTaken(443, 'localhost', 'https://localhost'))
  assert.ok(isTaken(443, 'localhost:443', 'http://localhost:443'))
  assert.not(isTaken(80, 'localhost', 'https://localhost'))
  assert.not(isTaken(443, 'localhost', 'http://localhost'))
  assert.not(isTaken(80, 'localhost', 'http://localhost:3000'))
  assert.not(isTaken(80, 'localhost', 'http://evil.example'))
})

test('through a tunnel, only the page at the tunnel’s own address is accepted', () => {
  for (const port of [443, 7100]) {
    assert.ok(isTaken(port, 'localhost:8001', 'http://localhost:8001'))
    for (const other of [port, 3000]) assert.not(isTaken(port, 'localhost:8001', `http://localhost:${other}`))
    assert.not(isTaken(port, 'evil.example:8001', 'http://evil.example:8001'))
  }
})

test('a page of another site cannot load a URL without an origin, but a link to it works', () => {
  const check = (site: string, dest: string) => () =>
    checkOrigin({
      socket: { remoteAddress: '127.0.0.1', localPort: 80 },
      headers: { host: 'localhost', 'sec-fetch-site': site, 'sec-fetch-dest': dest },
    } as unknown as IncomingMessage)
  for (const site of ['cross-site', 'same-site']) {
    for (const dest of ['image', 'iframe', 'empty']) assert.throws(check(site, dest), /another origin/)
    assert.not.throws(check(site, 'document'))
  }
  assert.not.throws(check('same-origin', 'empty'))
})

test.run()
