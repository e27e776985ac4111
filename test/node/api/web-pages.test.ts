// runs in CI
/** A loopback API serves a web page only with a token that lists the page's origin. */
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { addToken, removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { transactionToJson } from '../../../src/pure.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const [PAGE, OTHER_PAGE, FOREIGN] = ['http://localhost:8080', 'http://localhost:8081', 'https://elsewhere.example']
const tokens = { page: '', reader: '', other: '' }
let files: ClusterFiles
let signer: RunningSigner
let access = ''

test.before(async () => {
  files = await clusterFiles(1, 'pages')
  access = join(files.folder, 'access.json')
  tokens.page = await addToken(access, { name: 'page', role: 'submit', origins: [PAGE] })
  tokens.reader = await addToken(access, { name: 'reader', role: 'read', origins: [PAGE] })
  tokens.other = await addToken(access, { name: 'other', role: 'submit', origins: [OTHER_PAGE] })
  signer = await startSigner({ configs: files.configs.map((config) => ({ ...config, access })) }, 0)
})
test.after(async () => {
  await signer.stop()
  files.remove()
})

async function ask(method: string, path: string, headers: Record<string, string>, token?: string) {
  const all = { ...headers, 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) }
  const body = JSON.stringify({ transaction: transactionToJson(putDocument(files.manifest, 'a', 1)) })
  const sent = request(new URL(path, files.addresses[0]), { method, headers: all, agent: false })
  const [response] = (await once(sent.end(method === 'POST' ? body : undefined), 'response')) as [IncomingMessage]
  return response.resume()
}

const statusOf = async (...args: Parameters<typeof ask>) => (await ask(...args)).statusCode

function subscribe(origin: string, token: string): WebSocket {
  return new WebSocket(new URL('/api/subscribe', files.addresses[0]), ['musig', `bearer.${token}`], { origin })
}

test('a page of an origin that no token lists gets nothing, whichever token it has', async () => {
  for (const origin of [FOREIGN, 'null'])
    for (const [method, path] of [
      ['OPTIONS', '/api/transactions'],
      ['POST', '/api/transactions'],
      ['GET', '/api/manifest'],
      ['GET', '/api/events'],
      ['GET', '/healthz'],
    ] as const)
      for (const token of [undefined, TOKEN, tokens.page]) {
        const { statusCode, headers } = await ask(method, path, { origin }, token)
        assert.equal([statusCode, headers['access-control-allow-origin']], [403, undefined], `${method} ${path}`)
      }
  assert.match(String(await once(subscribe(FOREIGN, tokens.page), 'error')), /403/)
})

test('a listed page needs its own token, also to read, and has only the role of that token', async () => {
  const page = { origin: PAGE }
  const { statusCode, headers } = await ask('OPTIONS', '/api/transactions', page)
  assert.equal([statusCode, headers['access-control-allow-origin'], headers.vary], [204, PAGE, 'origin'])
  assert.match(String(headers['access-control-expose-headers']), /musig-reached.*musig-capabilities.*musig-fair-order/)
  assert.is(await statusOf('GET', '/api/manifest', page), 401)
  for (const token of [TOKEN, tokens.other]) assert.is(await statusOf('GET', '/api/manifest', page, token), 403)
  assert.is(await statusOf('GET', '/api/manifest', page, tokens.reader), 200)
  assert.is(await statusOf('POST', '/api/transactions', page, tokens.reader), 403)
  assert.is(await statusOf('POST', '/api/transactions?wait=none', page, tokens.page), 202)
  assert.is(await statusOf('POST', '/api/faults', page, tokens.page), 403)
  assert.is(await statusOf('GET', '/api/state', page, tokens.page), 403)
  assert.is(await statusOf('GET', '/api/manifest', { ...page, host: 'rebound.example' }, tokens.page), 403)
})

test('local programs read without a token, and write only with the cluster’s token', async () => {
  assert.is(await statusOf('GET', '/api/manifest', {}), 200)
  assert.is(await statusOf('POST', '/api/transactions', {}, tokens.page), 401)
  assert.is(await statusOf('POST', '/api/transactions?wait=none', {}, TOKEN), 202)
})

test('a subscription does not echo the token, and ends when the token or its origin is gone', async () => {
  const sockets = [subscribe(PAGE, tokens.reader), subscribe(OTHER_PAGE, tokens.other)]
  await Promise.all(sockets.map((socket) => once(socket, 'open')))
  assert.is(sockets[0]?.protocol, 'musig')
  const closed = Promise.all(sockets.map(async (socket) => (await once(socket, 'close'))[0]))
  for (const name of ['reader', 'other']) await removeAccess(access, name)
  assert.equal(await closed, [1008, 1008])
})

test.run()
