// runs in CI
/** Counts the requests and connections that clients cause at slow signers, over TLS. */
import { subscribe } from 'node:diagnostics_channel'
import type { IncomingMessage } from 'node:http'
import { Server } from 'node:https'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { SignerSelector } from '../../src/lib/client/submitting/signer-selection.js'
import { putDocument } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'
import { tlsClusterFiles } from './tls-cluster.js'

const SIGNERS = [0, 1, 2]
const CLIENTS = 10
const timeoutMs = 100_000
const files = await tlsClusterFiles(SIGNERS.length, 'slow-cluster', { machine: 'documents' })
const signers = await Promise.all(SIGNERS.map((index) => startSigner(files, index)))
const signerAt = ({ localPort }: Socket) => files.addresses.findIndex((address) => address.endsWith(`:${localPort}`))
const clients: Client[] = []
const counts = { connections: 0, probes: 0, submissions: 0 }
/** A signer handles a request when this has resolved. */
let delay: (url: URL, signer: number) => Promise<unknown> | undefined = () => undefined
let turn = 0
let documents = 0

subscribe('net.server.socket', (message) => {
  if (signerAt((message as { socket: Socket }).socket) >= 0) counts.connections++
})
const { emit } = Server.prototype
Server.prototype.emit = function (this: Server, event: string, ...parameters: unknown[]) {
  const handle = (): boolean => Reflect.apply(emit, this, [event, ...parameters])
  if (event !== 'request') return handle()
  const request = parameters[0] as IncomingMessage
  const url = new URL(request.url ?? '', 'https://signer')
  if (url.pathname === '/healthz') counts.probes++
  if (url.pathname === '/api/transactions') counts.submissions++
  void Promise.resolve(delay(url, signerAt(request.socket))).then(handle)
  return true
}
const { next } = SignerSelector.prototype
SignerSelector.prototype.next = function (input) {
  return next.call(this, input, 10_000 * turn)
}

function connect(): Client {
  const client = new Client({ clusterFile: files.clusterFile })
  clients.push(client)
  return client
}

const write = (client: Client) => client.submit(putDocument(files.manifest, `d${documents++}`, 1), { timeoutMs })

test.before(() => write(connect()).then(() => {}))
test.before.each(() => {
  for (const client of clients.splice(0)) client.close()
})
test.after(async () => {
  for (const client of clients) client.close()
  await Promise.all(signers.map((signer) => signer.stop()))
  files.remove()
})

test('while all signers are slow, clients submit once and keep their connections', async () => {
  const crowd = Array.from({ length: CLIENTS }, connect)
  await Promise.all(crowd.flatMap((client) => SIGNERS.map((from) => client.manifest({ from, timeoutMs }))))
  Object.assign(counts, { connections: 0, probes: 0, submissions: 0 })
  const pairs = CLIENTS * SIGNERS.length
  const probed = until('the clients have probed each signer twice', () => counts.probes >= 2 * pairs)
  delay = ({ searchParams }) => (searchParams.has('within') ? sleep(Number(searchParams.get('within')) + 600) : probed)
  await Promise.all(crowd.map(write))
  assert.is(counts.connections, pairs, 'all probes of a signer use one connection')
  assert.is(counts.submissions, CLIENTS)

  Object.assign(counts, { connections: 0, probes: 0, submissions: 0 })
  delay = () => sleep(400)
  const roots = new Set<number | undefined>()
  for (turn = 1; turn <= 6; turn++) for (const { via } of await Promise.all(crowd.map(write))) roots.add(via)
  const writes = 6 * CLIENTS
  assert.ok(roots.size > 1)
  assert.is(counts.submissions, writes)
  assert.ok(counts.connections < writes / 10 && counts.probes < writes, JSON.stringify(counts))
})

test('a client leaves a signer that passes its probes but delays each write', async () => {
  const client = connect()
  const slow = client.presentSigner
  delay = ({ pathname }, signer) => (signer === slow && pathname === '/api/transactions' ? sleep(1100) : undefined)
  const roots = new Set<number | undefined>()
  for (let i = 0; i < 4; i++) roots.add((await write(client)).via)
  assert.ok(roots.size > 1)
})

test.run()
