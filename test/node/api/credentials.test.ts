/** What one signer gets of a token is useless at another, and a token's debt is limited. */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { nobleEd25519 } from '../../../src/lib/base/bls/noble-backend.js'
import { present } from '../../../src/lib/base/errors.js'
import { createEndpoints } from '../../../src/lib/client/connections/endpoints.js'
import { NodeConnections } from '../../../src/lib/client/connections/node-connections.js'
import { type Authenticator, remoteAuthenticator } from '../../../src/lib/node/api/access/authentication.js'
import { newToken } from '../../../src/lib/node/api/access/token-digests.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { TokenRegistry } from '../../../src/lib/node/api/access/token-registry.js'
import { TokenRateLimiter } from '../../../src/lib/node/api/admission/token-rate-limiter.js'
import { HttpError } from '../../../src/lib/node/api/request-validation.js'
import { credentialFor, formatToken } from '../../../src/lib/protocol/contract/credentials.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-credentials-'))
const file = join(folder, 'access.json')
const PLAIN = 'ab'.repeat(32)
const keyOf = (signer: number) => nobleEd25519.publicKey(new Uint8Array(32).fill(signer))
const linkKeys = [0, 1].map(keyOf)
const credentialOf = (secret: string, signer: number) =>
  present(credentialFor(secret, keyOf(signer), nobleEd25519), 'a credential')
let token = ''

test.before(async () => {
  const sha256 = createHash('sha256').update(PLAIN).digest('hex')
  writeFileSync(file, JSON.stringify({ schema: 1, tokens: [{ name: 'plain', role: 'read', sha256 }] }))
  token = await addToken(file, { name: 'alice', role: 'submit' })
})
test.after(() => rmSync(folder, { recursive: true }))

function signerAt(signer: number, ownToken = 'f'.repeat(64), warnings: string[] = []): Authenticator {
  return remoteAuthenticator(ownToken, keyOf(signer), new TokenRegistry(file, (text) => warnings.push(text)))
}

function statusOf(action: () => void): number {
  try {
    action()
    return 200
  } catch (error) {
    if (error instanceof HttpError) return error.status
    throw error
  }
}

/** All requests share a connection, so that an earlier verdict could be reused by mistake. */
const socket = {}
function ask(signer: Authenticator, given: string): number {
  const request = { socket, url: '/api/status', headers: { authorization: `Bearer ${given}` } }
  return statusOf(() => signer.check(request as IncomingMessage))
}

test('every request of a client carries what only its recipient accepts, and a peer gets nothing', async () => {
  const seen: string[] = []
  const server = createServer((request, response) => {
    seen.push(request.resume().headers.authorization?.replace('Bearer ', '') ?? 'nothing')
    response.end('{"results":[]}')
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const nodes = new NodeConnections({ addresses: [address, 'https://127.0.0.1:1'], peers: [address], linkKeys, token })
  const request = { method: 'POST', path: '/api/dry-run', body: Uint8Array.of(0), timeoutMs: 60_000 } as const
  try {
    await nodes.request({ ...request, order: nodes.order({ peer: 0 }) })
    assert.equal(seen.splice(0), ['nothing'])
    await nodes.request({ ...request, order: nodes.order(0) })
    await nodes.postCopies(0, request)
    await nodes.post(0, { ...request, wait: 'none', prove: false, onPart: () => {} }).catch(() => {})
    const verdicts = [...seen, String(nodes.endpointOf(1).readToken)].map((given) =>
      [0, 1].map((signer) => ask(signerAt(signer), given)).join(),
    )
    assert.equal(verdicts, ['200,401', '200,401', '200,401', '401,200'])
  } finally {
    nodes.close()
    server.close()
  }
})

test('a signer cannot make a credential for another from its own and the access file', () => {
  const [victim, own] = [signerAt(1), credentialOf(token, 0)]
  const publicKey = own.slice(-192, -128)
  const { sha256 } = JSON.parse(readFileSync(file, 'utf8')).tokens[1]
  const signedByOther = own.slice(0, -128) + credentialOf(newToken().token, 1).slice(-128)
  const asTokens = [publicKey, sha256].flatMap((hex) => [hex, formatToken(Buffer.from(hex, 'hex'))])
  for (const given of [own, own.slice(0, -128), signedByOther, ...asTokens]) {
    assert.is(ask(victim, credentialOf(token, 1)), 200)
    assert.is(ask(victim, given), 401, given)
  }
})

test('the token file of a signer may hold a token or its credential', () => {
  const operator = newToken().token
  const presented = [operator, credentialOf(operator, 0), credentialOf(operator, 1)]
  for (const content of presented.slice(0, 2))
    assert.is(presented.map((given) => ask(signerAt(0, content), given)).join(), '200,200,401')
})

test('a token that is sent as it is works, and causes one warning without the secret', () => {
  const warnings: string[] = []
  const signer = signerAt(0, undefined, warnings)
  assert.equal([ask(signer, credentialOf(token, 0)), warnings], [200, []])
  for (const given of [PLAIN, token, PLAIN, token, 'f'.repeat(64)]) assert.is(ask(signer, given), 200)
  assert.is(warnings.map((text) => /“(.+)”/.exec(text)?.[1]).join(), 'plain,alice,--token-file')
  assert.not.match(warnings.join(), /[0-9a-f]{16}/)
})

test('a client sends neither a damaged token nor a credential to a signer that could misuse it', () => {
  const [local, remote] = ['http://127.0.0.1:1', 'https://127.0.0.1:1']
  const sent = (token: string, addresses = [remote, remote]) =>
    createEndpoints(addresses, 'signer', { linkKeys, token, connections: 1 }).map(({ writeToken }) => writeToken)
  for (const damaged of [`"${token}"`, `Bearer ${token}`, token.slice(1), token.slice(0, -1), token.toUpperCase()])
    assert.throws(() => sent(damaged), /the token is damaged/)
  assert.throws(() => sent(token, [remote, remote, local]), /its link key is unknown/)
  assert.equal(sent(credentialOf(token, 1)), [undefined, credentialOf(token, 1)])
  assert.equal(sent(PLAIN), [PLAIN, PLAIN])
  assert.equal(sent(token, [local]), [token])
})

test('requests that are admitted together leave the debt of only one', () => {
  let now = 0
  const [limiter, caller] = [new TokenRateLimiter(() => now), { perSecond: 1000 }]
  const requestStatus = () => statusOf(() => limiter.admitRequest(caller))
  const admitted = Array.from({ length: 2000 }, requestStatus).filter((status) => status === 200)
  assert.is(admitted.length, 1001)
  assert.is(admitted.filter(() => statusOf(() => limiter.admitTransactions(caller, 1024)) === 200).length, 1)
  now = 1023
  assert.is(requestStatus(), 429)
  now = 1024
  assert.is(requestStatus(), 200)
})

test.run()
