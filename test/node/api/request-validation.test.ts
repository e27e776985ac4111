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

test('clients may omit the default port: 80, or 443 behind a TLS terminator', () => {
  for (const host of ['localhost', 'LOCALHOST', '127.0.0.1', '[::1]']) {
    for (const port of [80, 443]) {
      assert.ok(isTaken(port, host), `${host} ${port}`)
      assert.ok(isTaken(port, `${host}:${port}`), `${host}:${port}`)
      assert.not(isTaken(port, `${host}:7100`))
    }
    assert.not(isTaken(7100, host))
  }
  for (const host of [
    '',
    ':80',
    'evil.example',
    'evil.example:80',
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
