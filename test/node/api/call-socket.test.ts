// runs in CI
/** The rules of the socket for calls, at a real signer. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { ticketFor } from '../../../src/lib/client/issue-tickets.js'
import { addToken, removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { CALL_LIMITS, HELLO, NEXT_PIECE } from '../../../src/lib/protocol/contract/calls.js'
import { ticketCredentialFor } from '../../../src/lib/protocol/contract/credentials.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { sharesOf } from '../../../src/lib/system/process-limits.js'
import { until } from '../../until.js'
import { TOKEN } from '../cluster-fixture.js'
import { RawCalls } from '../raw-calls.js'
import {
  grantOwn,
  ORIGIN,
  publicKeyOf,
  secretKeyOf,
  startUserCluster,
  timeoutMs,
  type UserCluster,
} from './users/user-cluster.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-calls-'))
const access = join(folder, 'access.json')
/** Its characters have three bytes, so that pieces would end within one. */
const LARGE = '€'.repeat(15_000)
const LARGE_KEYS = Array.from({ length: 16 }, (_, i) => `ann:large${i}`)
const READ_LARGE = `/api/values?${LARGE_KEYS.map((key) => `key=${key}`).join('&')}`
const READ_NAME = '/api/query?path=ann:name'
/** Waits for a transaction that nobody submits. */
const WAIT = `/api/deps/${'ab'.repeat(32)}?timeoutMs=${timeoutMs}`
const tokens = { page: '', other: '', slow: '', revoked: '' }
const opened: RawCalls[] = []
let cluster: UserCluster

test.before(async () => {
  tokens.page = await addToken(access, { name: 'page', role: 'user', origins: [ORIGIN], perSecond: 0 })
  tokens.other = await addToken(access, { name: 'other', role: 'user', origins: ['https://other.example'] })
  tokens.slow = await addToken(access, { name: 'slow', role: 'user', perSecond: 50 })
  tokens.revoked = await addToken(access, { name: 'revoked', role: 'user' })
  cluster = await startUserCluster(1, { access })
  await cluster.run(grantOwn('ann'), grantOwn('bob'), ['set', 'ann:name', 'Ann'], ['set', 'bob:name', 'Bob'])
  for (const key of LARGE_KEYS) await cluster.run(['set', key, LARGE])
})
test.after.each(() => {
  for (const calls of opened.splice(0)) calls.close()
})
test.after(async () => {
  await cluster.stop()
  rmSync(folder, { recursive: true })
})

const credentialOf = (name: string, token = tokens.page) => cluster.credentialOf(name, 0, token)

async function open(credential = credentialOf('ann'), origin?: string): Promise<RawCalls> {
  const calls = await RawCalls.open(present(cluster.addresses[0], 'an address'), credential, origin ? { origin } : {})
  opened.push(calls)
  return calls
}

function ticketOfAnn(expiresAtMs: number): string {
  const { clusterId, signers } = cluster.manifest
  const ticket = ticketFor(tokens.page, { publicKey: publicKeyOf('ann'), account: 'ann', expiresAtMs })
  const scope = { clusterId, linkKey: present(signers[0], 'a signer').linkKey }
  return ticketCredentialFor(ticket, secretKeyOf('ann'), scope, nodeEd25519)
}

test('the upgrade and each call are checked for their credential and origin', async () => {
  const outcomeOf = (...given: Parameters<typeof open>) => open(...given).then(() => 'open', String)
  assert.match(await outcomeOf('musig_user1_00'), '401')
  assert.match(await outcomeOf(credentialOf('ann'), 'https://elsewhere.example'), '403')
  assert.match(await outcomeOf(credentialOf('ann', tokens.other), ORIGIN), '403')

  const calls = await open(credentialOf('ann'), ORIGIN)
  const statusOf = async (path: string, credential?: string) => (await calls.ask(path, undefined, credential)).status
  assert.equal([await statusOf(READ_NAME), await statusOf('/api/query?path=bob:name')], [200, 403])
  assert.equal([await statusOf('/api/query?path=bob:name', credentialOf('bob')), await statusOf(READ_NAME)], [200, 403])
  // The page's origin stays with the socket, whatever credential follows.
  assert.equal(
    [await statusOf(READ_NAME, credentialOf('ann', tokens.other)), await statusOf(READ_NAME, TOKEN)],
    [403, 403],
  )
  assert.equal([await statusOf(READ_NAME, 'musig_user1_00'), await statusOf(READ_NAME)], [401, 401])
})

test('a revocation ends the open calls of a socket, and refuses later ones', async () => {
  const calls = await open(credentialOf('ann', tokens.revoked))
  const waiting = calls.ask(WAIT)
  assert.is((await calls.ask(READ_NAME)).status, 200)
  await removeAccess(access, 'revoked')
  assert.equal([(await waiting).status, (await calls.ask(READ_NAME)).status], [401, 401])
})

test('a ticket expires on an open socket, and a new one takes its place', async () => {
  const [realNow, expiresAtMs] = [Date.now, Date.now() + 20_000]
  const calls = await open(ticketOfAnn(expiresAtMs))
  assert.is((await calls.ask(READ_NAME)).status, 200)
  Date.now = () => expiresAtMs
  try {
    assert.match((await calls.ask(READ_NAME)).text, 'has expired')
    assert.is((await calls.ask(READ_NAME, undefined, ticketOfAnn(expiresAtMs + 20_000))).status, 200)
  } finally {
    Date.now = realNow
  }
})

test('each call counts against the rate limit, even if it is cancelled at once', async () => {
  const calls = await open(credentialOf('ann', tokens.slow))
  await until(
    'a call is refused',
    async () => {
      for (let i = 0; i < 10; i++) {
        void calls.ask(READ_NAME)
        calls.socket.send(`${calls.lastId} cancel`)
      }
      return (await calls.ask(READ_NAME)).status === 429
    },
    30_000,
    250,
  )
})

test('each call counts as an open request, and the caller with the most gives way', async () => {
  const limit = Math.floor((7 / 8) * Math.min(API_LIMITS.connections, sharesOf().apiConnections))
  const sockets = await Promise.all(Array.from({ length: Math.ceil((limit + 1) / 64) }, () => open()))
  const waits = sockets.flatMap((calls) => Array.from({ length: 64 }, () => calls.ask(WAIT)))
  assert.match((await Promise.race(waits)).text, `limit of ${limit} open requests`)
  assert.is((await (await open(credentialOf('bob'))).ask('/api/query?path=bob:name')).status, 200)
})

test('a burst of forged credentials is verified in turns, and a repeated one only once', async () => {
  const forged = (i: number) => `musig_cred1_${i.toString(16).padStart(192, '0')}`
  const { verify } = nodeEd25519
  let [inTurn, most] = [0, 0]
  nodeEd25519.verify = (...given) => {
    if (inTurn++ === 0) setImmediate(() => (inTurn = 0))
    most = Math.max(most, inTurn)
    return verify(...given)
  }
  const mostInOneTurn = async (credentialAt: (i: number) => string) => {
    const calls = await open(credentialOf('ann'), ORIGIN)
    most = 0
    const asked = Array.from({ length: 64 }, (_, i) => calls.ask(READ_NAME, undefined, credentialAt(i)))
    for (const { text } of await Promise.all(asked)) assert.match(text, 'this credential is not for this signer')
    return most
  }
  try {
    assert.ok((await mostInOneTurn(forged)) <= 20, `${most} in one turn`)
    assert.is(await mostInOneTurn(() => forged(1)), 1)
  } finally {
    nodeEd25519.verify = verify
  }
})

test('a cancelled call ends, and frees its place', async () => {
  const calls = await open()
  for (let round = 0; round < 3; round++) {
    const waits = Array.from({ length: CALL_LIMITS.open }, () => calls.ask(WAIT))
    for (let id = calls.lastId; id > calls.lastId - CALL_LIMITS.open; id--) calls.socket.send(`${id} cancel`)
    assert.equal(new Set((await Promise.all(waits)).map(({ status }) => status)), new Set([0]))
  }
  assert.is((await calls.ask(READ_NAME)).status, 200)
})

test('a large response leaves in pieces, which other responses overtake', async () => {
  const calls = await open()
  calls.confirmsPieces = false
  const large = calls.ask(READ_LARGE)
  const countPieces = () => calls.replies.filter(({ kind }) => kind === 'piece').length
  await until('the first pieces have arrived', () => countPieces() >= CALL_LIMITS.unconfirmedPieces)
  assert.match((await calls.ask(READ_NAME)).text, 'Ann')
  assert.is(countPieces(), CALL_LIMITS.unconfirmedPieces)
  calls.confirmsPieces = true
  for (let i = 0; i < CALL_LIMITS.unconfirmedPieces; i++) calls.socket.send(NEXT_PIECE)
  assert.is((await large).text.split(LARGE).length, LARGE_KEYS.length + 1)
  assert.is(await cluster.clientOf('ann', tokens.page).query('ann:large0', { timeoutMs }), LARGE)
})

test('a client that leaves a response unread loses its socket, although it makes other calls', async () => {
  const { requestMs } = API_LIMITS
  const calls = await open()
  calls.confirmsPieces = false
  void calls.ask(READ_LARGE)
  Object.assign(API_LIMITS, { requestMs: 200 })
  try {
    await until('the socket is closed', async () => (await calls.ask('/healthz')).status === 0, 30_000)
  } finally {
    Object.assign(API_LIMITS, { requestMs })
  }
})

test('streams and text are refused, and a service can make calls too', async () => {
  const calls = await open(TOKEN)
  for (const path of ['/api/events', '/api/watch?key=a', '/api/state', '/metrics', '/'])
    assert.match((await calls.ask(path)).text, 'needs HTTP', path)
  assert.equal([(await calls.ask('/api/status')).status, (await calls.ask('/api/calls')).status], [200, 404])
})

const repeat = (times: number, act: () => unknown) => Array.from({ length: times }, act)
const VIOLATIONS: Record<string, (calls: RawCalls) => unknown> = {
  'a second hello': ({ socket }) => socket.send(HELLO),
  'a malformed call': ({ socket }) => socket.send('1 DELETE /api/status none \n'),
  'a repeated id': ({ socket }) => repeat(2, () => socket.send('1 GET /healthz none \n')),
  'the cancellation of a future call': ({ socket }) => socket.send('1 cancel'),
  'the confirmation of no piece': ({ socket }) => socket.send(NEXT_PIECE),
  'a message that is too large': (calls) => calls.ask('/api/deps', { text: 'x'.repeat(CALL_LIMITS.messageBytes) }),
  'a credential that is too long': (calls) =>
    calls.ask(READ_NAME, undefined, 'x'.repeat(CALL_LIMITS.credentialBytes + 1)),
  'too many open calls': (calls) => repeat(CALL_LIMITS.open + 1, () => calls.ask(WAIT)),
  'a flood of pings': ({ socket }) => repeat(3_000, () => socket.ping('x'.repeat(100))),
  'a flood of cancellations': async (calls) => {
    await calls.ask(READ_NAME)
    repeat(20_000, () => calls.socket.send('1 cancel'))
  },
}

for (const [violation, commit] of Object.entries(VIOLATIONS))
  test(`the node closes the socket after ${violation}`, async () => {
    const calls = await open()
    void commit(calls)
    await until('the socket is closed', () => !calls.isOpen, 30_000)
  })

test('the heaviest honest use keeps its socket', async () => {
  const calls = await open()
  for (let round = 0; round < 40; round++) {
    const asked = Array.from({ length: 64 }, () => calls.ask('/healthz'))
    assert.equal(new Set((await Promise.all(asked)).map(({ status }) => status)), new Set([200]))
    // Each cancellation comes too late.
    for (let id = calls.lastId; id > calls.lastId - 64; id--) calls.socket.send(`${id} cancel`)
  }
  const largest = { text: 'x'.repeat(CALL_LIMITS.messageBytes - 100) }
  const asked = Array.from({ length: 64 }, () => calls.ask('/api/deps', largest))
  assert.equal(new Set((await Promise.all(asked)).map(({ status }) => status)), new Set([400]))
})

test.run()
