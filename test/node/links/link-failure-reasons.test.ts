// runs in CI
/** The reasons that signers report for missing links, and how much of them reaches the log. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LinkProblems } from '../../../src/lib/node/links/link-failure-reasons.js'
import { describeConnectionFailure } from '../../../src/lib/system/connection-failure.js'
import { freePorts } from '../../free-ports.js'
import { until } from '../../until.js'
import { listen, listenTls, startNode, stopAll, type TestNode, testCluster } from './mesh.js'

const cluster = testCluster(3)

test.after.each(stopAll)

async function awaitReason({ transport }: TestNode, signer: number, expected: RegExp): Promise<void> {
  const reason = () => transport.linkProblems().find((problem) => problem.signer === signer)?.reason ?? ''
  await until('a reason', () => expected.test(reason())).catch(() => assert.match(reason(), expected))
}

/** Signer 1 dials signer 2 and is dialled by signer 0. Both are at this address. */
async function expectBothWays(address: string, expected: RegExp, handshakeMs = 10_000): Promise<void> {
  const { server } = await listen()
  const node = await startNode(cluster, 1, { server, addresses: [address, address, address], timing: { handshakeMs } })
  await awaitReason(node, 2, expected)
  await awaitReason(node, 0, expected)
}

test('a refused connection is reported, with and without TLS', async () => {
  const [port] = await freePorts(1)
  for (const origin of ['http://127.0.0.1', 'wss://localhost'])
    await expectBothWays(`${origin}:${port}`, /^connection refused \(ECONNREFUSED\)$/)
})

test('TLS against plain text is reported, in both directions', async () => {
  await expectBothWays(`wss://127.0.0.1:${(await listen()).port}`, /^the server does not speak TLS/)
  await expectBothWays(`http://127.0.0.1:${(await listenTls(cluster, 2)).port}`, /the port expects TLS/)
})

test('a wrong key is reported', async () => {
  const stranger = { ...cluster, linkSecretKeys: [new Uint8Array(32).fill(9)] }
  await expectBothWays(
    `wss://127.0.0.1:${(await listenTls(stranger, 0)).port}`,
    /the key does not belong to the signer/,
  )
})

test('the HTTP status of a proxy is reported', async () => {
  const { server, port } = await listen()
  server.on('request', (_request, response) => response.writeHead(502).end('<html>'))
  await expectBothWays(`http://127.0.0.1:${port}`, /^HTTP status 502 Bad Gateway: the address leads to a proxy/)
})

test('a server that never responds is reported as a timeout', async () => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  try {
    await expectBothWays(`wss://127.0.0.1:${(silent.address() as AddressInfo).port}`, /^timeout: no TLS handshake/, 200)
  } finally {
    silent.close()
  }
})

test('both ends report a signer of another cluster, and the reason goes away with the link', async () => {
  const [first, second] = [await listenTls(cluster, 0), await listenTls(cluster, 1)]
  const addresses = [first.port, second.port, ...(await freePorts(1))].map((port) => `wss://127.0.0.1:${port}`)
  const foreign = await startNode(testCluster(3, 'other'), 1, { server: second.server, addresses })
  const node = await startNode(cluster, 0, { server: first.server, addresses })
  await awaitReason(node, 1, /belongs to cluster/)
  await awaitReason(foreign, 0, /belongs to cluster/)
  await foreign.transport.stop()
  await startNode(cluster, 1, { server: second.server, addresses })
  await until('the link', () => node.links.includes('+1'))
  assert.not.ok(node.transport.linkProblems().some(({ signer }) => signer === 1))
})

test('a signer that is reachable but cannot connect back is reported', async () => {
  const [first, second] = [await listen(), await listen()]
  const [nobody, one, two] = [...(await freePorts(1)), first.port, second.port].map(
    (port) => `http://127.0.0.1:${port}`,
  )
  await startNode(cluster, 0, { server: first.server, addresses: [one, nobody, nobody].map(String) })
  const node = await startNode(cluster, 1, { server: second.server, addresses: [one, two, nobody].map(String) })
  await awaitReason(node, 0, /^reachable, but it has not connected back/)
})

test('an unknown name is reported with the name', () => {
  for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
    const error = Object.assign(new Error(`getaddrinfo ${code}`), { code, syscall: 'getaddrinfo' })
    const reason = describeConnectionFailure(error, new URL('wss://a.tset:7000'))
    assert.is(reason, `the host name a.tset cannot be resolved (${code})`)
  }
})

test('the log gets a lasting failure once, and only a few reasons from a signer that invents them', () => {
  const warnings: object[] = []
  let now = 0
  const problems = new LinkProblems({ debug() {}, info() {}, warn: (fields) => warnings.push(fields) }, () => now)
  const url = new URL('wss://a.test:7000')
  problems.record(1, url, 'connection refused')
  assert.equal(warnings, [], 'signers do not all start at the same moment')
  for (; now < 600_000; now += 1000) problems.record(1, url, 'connection refused')
  assert.equal(warnings.splice(0), [{ signer: 1, address: 'wss://a.test:7000', reason: 'connection refused' }])
  for (let i = 0; i < 1000; i++) problems.record(2, url, `handshake refused: \u001b[2K${String(i).repeat(500)}`)
  assert.is(warnings.length, 5)
  assert.match(problems.list()[1]?.reason ?? '', /^handshake refused: \ufffd\[2K9{276}…$/)
  now += 3_600_000
  problems.record(2, url, 'a later reason')
  assert.is(warnings.length, 6)
  problems.record(3, url, 'timeout: no connection within 5000 ms')
  assert.is(warnings.length, 7, 'a timeout has already lasted')
})

test.run()
