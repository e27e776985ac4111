/** Links open again while DNS is down, as they must at the start of every epoch (LINK-25). */
import dns, { type LookupAddress } from 'node:dns'
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { mock } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { createApiServer } from '../../../src/lib/node/api/http-server.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { LinkAgent } from '../../../src/lib/system/tls/link-agent.js'

const SECRET = new Uint8Array(32).fill(1)
const KEY = nodeEd25519.publicKey(SECRET)
const LIMIT_MS = 30_000
const NO_ANSWER = Object.assign(new Error('getaddrinfo EAI_AGAIN'), { code: 'EAI_AGAIN', syscall: 'getaddrinfo' })

type Answer = (error: Error | null, addresses: LookupAddress[]) => void

const servers: Server[] = []
let nameServer: (answer: Answer) => void
const at = (address: string) => (answer: Answer) => answer(null, [{ address, family: 4 }])
const failing = (answer: Answer) => answer(NO_ANSWER, [])

test.after.each(() => {
  mock.restoreAll()
  for (const server of servers.splice(0)) server.close()
})

let hosts = 0

/** Starts a signer's server under a name that only `nameServer` knows. */
async function serve(): Promise<URL> {
  const server = createApiServer(new URL('https://localhost'), SECRET, undefined, [])
  servers.push(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  mock.method(dns, 'lookup', (_host: string, _options: object, answer: Answer) => nameServer(answer))
  return new URL(`wss://signer-${++hosts}.test:${(server.address() as AddressInfo).port}`)
}

/** Dials with a new agent, as each epoch does. Resolves with `open`, or with the error. */
async function dial(url: URL, key = KEY): Promise<string> {
  const connection = new LinkAgent(url, new Uint8Array(32).fill(2), key, LIMIT_MS).connect()
  return connection.then(({ socket }) => socket.resume().end() && 'open', String)
}

test('a failed lookup falls back to the last working address', async () => {
  const url = await serve()
  nameServer = failing
  assert.match(await dial(url), 'EAI_AGAIN')
  nameServer = at('127.0.0.1')
  assert.is(await dial(url), 'open')
  nameServer = failing
  assert.is(await dial(url), 'open')
  // If that address fails too, the operator has to repair DNS first.
  await once(servers[0]?.close() as Server, 'close')
  assert.match(await dial(url), 'EAI_AGAIN')
})

test('an answer has precedence, but its address is remembered only if the signer proves its key there', async () => {
  const url = await serve()
  nameServer = at('127.0.0.1')
  assert.match(await dial(url, nodeEd25519.publicKey(new Uint8Array(32))), 'TLS refused')
  nameServer = failing
  assert.match(await dial(url), 'EAI_AGAIN')
  nameServer = at('127.0.0.1')
  assert.is(await dial(url), 'open')
  nameServer = at('127.0.0.2')
  assert.match(await dial(url), '127.0.0.2')
  nameServer = failing
  assert.is(await dial(url), 'open')
})

test('dials do not wait for a silent name server, share its lookup, and learn from its late answer', async () => {
  const url = await serve()
  nameServer = at('127.0.0.1')
  assert.is(await dial(url), 'open')
  const unanswered: Answer[] = []
  nameServer = (answer) => unanswered.push(answer)
  assert.equal(await Promise.all([dial(url), dial(url)]), ['open', 'open'])
  assert.is(unanswered.length, 1)
  unanswered.forEach(at('127.0.0.2'))
  await nextTurn()
  assert.match(await dial(url), '127.0.0.2')
})

test.run()
