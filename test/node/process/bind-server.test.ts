/** Where servers of signers listen, also behind an address that their machine does not have. */
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { listen } from '../../../src/lib/node/process/bind-server.js'
import { defaultListenAddress, parseListenAddress } from '../../../src/lib/node/process/listen-address.js'
import { freePorts } from '../../free-ports.js'

/** An address reserved for documentation, which no machine has. */
const ELSEWHERE = '192.0.2.1'

test('a TLS address that this machine does not have still leads to this server', async () => {
  const [port = 0] = await freePorts(1)
  const server = createServer()
  try {
    assert.equal(await listen(server, new URL(`wss://${ELSEWHERE}:${port}`)), { host: undefined, port })
    await new Promise<void>((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => resolve(socket.destroy() && undefined))
      socket.on('error', reject)
    })
    const second = createServer()
    await refused(second, `https://${ELSEWHERE}:${port}`, 'BUSY', /is in use by another process/)
  } finally {
    server.close()
  }
})

test('a plain address is rejected unless it belongs to this machine', async () => {
  const [port = 0] = await freePorts(1)
  await refused(
    createServer(),
    `http://${ELSEWHERE}:${port}`,
    'BAD_INPUT',
    /cannot listen on 192\.0\.2\.1:\d+: EADDRNOTAVAIL/,
  )
  const server = createServer()
  assert.equal(await listen(server, new URL(`http://127.0.0.1:${port}`)), { host: '127.0.0.1', port })
  server.close()
})

const HOSTS: Record<string, string[]> = {
  'debian.test': ['127.0.1.1'],
  'redhat.test': ['127.0.0.1', '::1'],
  'both.test': ['10.0.0.1', '127.0.1.1'],
  'mapped.test': ['::ffff:127.0.1.1'],
  'single.test': ['10.0.0.1'],
  'dual.test': ['fd00::1', '10.0.0.1'],
  'ip6-localhost': ['::1'],
  localhost: ['10.0.0.1', '127.0.0.1'],
}

async function defaultHost(advertised: string, ...others: string[]): Promise<string | undefined> {
  const signers = [advertised, ...others].map((address) => new URL(address))
  return (await defaultListenAddress(new URL(advertised), signers, async (host) => HOSTS[host] ?? [])).host
}

test('a name means all interfaces unless it resolves to one address that other hosts can use', async () => {
  for (const name of ['debian', 'redhat', 'both', 'mapped', 'dual', 'unknown'])
    assert.is(await defaultHost(`wss://${name}.test:7000`, 'wss://single.test:7000'), undefined, name)
  assert.is(await defaultHost('https://debian.test:7443'), undefined, 'a single signer')
  assert.is(await defaultHost('wss://debian.test:7000', 'wss://unknown.test:7000'), undefined)
  assert.is(await defaultHost('wss://single.test:7000'), '10.0.0.1')
})

test('addresses that mean loopback stay on loopback', async () => {
  for (const [advertised, host] of [
    ['wss://127.0.1.1:7000', '127.0.1.1'],
    ['wss://[::1]:7000', '::1'],
    ['https://localhost:7443', '127.0.0.1'],
    ['https://LOCALHOST.:7443', '127.0.0.1'],
    ['wss://a.localhost:7000', '127.0.0.1'],
    ['wss://ip6-localhost:7000', '::1'],
    ['http://localhost:7000', '127.0.0.1'],
    ['http://single.test:7000', '127.0.0.1'],
  ] as const)
    assert.is(await defaultHost(advertised, 'wss://single.test:7000'), host, advertised)
  assert.is(await defaultHost('wss://debian.test:7000', 'wss://redhat.test:7001'), '127.0.1.1', 'all are aliases')
})

test('a listen flag takes an IP address, a port, or both, and only with TLS', () => {
  const parse = (typed: string, advertised = 'wss://a.test') =>
    parseListenAddress(typed, new URL(advertised), '--listen')
  assert.equal(parse('10.0.0.5'), { host: '10.0.0.5', port: 443 })
  assert.equal(parse(':7000'), { host: undefined, port: 7000 })
  assert.equal(parse('0.0.0.0:7000'), { host: '0.0.0.0', port: 7000 })
  assert.equal(parse('[::]:7000'), { host: '::', port: 7000 })
  assert.equal(parse('fd00::1'), { host: 'fd00::1', port: 443 })
  for (const wrong of ['', ':', '7000', 'a.test:7000', 'wss://10.0.0.5:7000', '10.0.0.5:', '[::1', ':-1'])
    assert.throws(() => parse(wrong), /^--listen “.*” is not a listen address/, wrong)
  for (const wrong of [':0', ':65536']) assert.throws(() => parse(wrong), /give a port from 1 to 65535/)
  assert.throws(() => parse('0.0.0.0', 'http://127.0.0.1:7000'), /without TLS a node listens only on that loopback/)
})

test('a listen address that the operator gave is used exactly, or the start fails', async () => {
  const [port = 0] = await freePorts(1)
  const advertised = new URL(`wss://${ELSEWHERE}`)
  const server = createServer()
  try {
    const failure = await listen(server, advertised, { address: { host: ELSEWHERE, port }, flag: '--listen' }).then(
      () => 'it listens',
      (error: Error) => error.message,
    )
    assert.match(failure, /^cannot listen on 192\.0\.2\.1:\d+: EADDRNOTAVAIL; .* with --listen$/)
    await listen(server, advertised, { address: { host: '127.0.0.1', port } })
    assert.equal(server.address(), { address: '127.0.0.1', family: 'IPv4', port })
  } finally {
    server.close()
  }
})

async function refused(
  server: ReturnType<typeof createServer>,
  url: string,
  code: string,
  reason: RegExp,
): Promise<void> {
  try {
    await listen(server, new URL(url))
  } catch (error) {
    assert.is((error as { code?: string }).code, code)
    assert.match((error as Error).message, reason)
    return
  }
  server.close()
  assert.unreachable(`it listens at ${url}`)
}

test.run()
