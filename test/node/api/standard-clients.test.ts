// runs in CI
/** The API accepts what standard HTTP clients send, over plain connections and over TLS. */
import { connect } from 'node:net'
import { connect as connectSecurely } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toCbor, toJson } from '../../../src/lib/base/codec.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { transactionCodec, transactionsCodec } from '../../../src/lib/protocol/model/transaction.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const SCHEMES = ['http', 'https'] as const
type Scheme = (typeof SCHEMES)[number]

const nodes = new Map<Scheme, { files: ClusterFiles; signer: RunningSigner; url: URL }>()

function nodeOf(scheme: Scheme) {
  const node = nodes.get(scheme)
  if (!node) throw new Error(`no signer for ${scheme}`)
  return node
}

test.before(async () => {
  for (const scheme of SCHEMES) {
    const files = await clusterFiles(1, `standard-${scheme}`, scheme === 'https' ? '127.0.0.1' : undefined)
    const url = new URL((files.addresses[0] ?? '').replace('http', scheme))
    const configs = scheme === 'https' ? files.configs.map((config) => ({ ...config, api: url.origin })) : files.configs
    nodes.set(scheme, { files, url, signer: await startSigner({ configs }, 0) })
  }
})
test.after(async () => {
  for (const { files, signer } of nodes.values()) {
    await signer.stop()
    files.remove()
  }
})

/** Sends each text on one connection once the previous one has a response. Returns the responses. */
async function exchange(scheme: Scheme, ...texts: string[]): Promise<string[]> {
  const address = { host: '127.0.0.1', port: Number(nodeOf(scheme).url.port) }
  const socket = scheme === 'https' ? connectSecurely({ ...address, rejectUnauthorized: false }) : connect(address)
  const chunks = socket.setEncoding('utf8')[Symbol.asyncIterator]()
  const responses: string[] = []
  for (const text of texts) {
    socket.write(text)
    responses.push(String((await chunks.next()).value))
  }
  socket.destroy()
  return responses
}

/** The text of a request. A header whose value is undefined is left out. */
function requestOf(scheme: Scheme, line: string, headers: Record<string, string | undefined> = {}, body = ''): string {
  const all = { Host: nodeOf(scheme).url.host, Authorization: `Bearer ${TOKEN}`, ...headers }
  const lines = Object.entries(all).flatMap(([name, value]) => (value === undefined ? [] : [`${name}: ${value}`]))
  return [line, ...lines, '', body].join('\r\n')
}

function bodyOf(scheme: Scheme): string {
  return JSON.stringify({ transaction: toJson(transactionCodec, putDocument(nodeOf(scheme).files.manifest, 'a', {})) })
}

function postOf(scheme: Scheme, headers: Record<string, string | undefined>, body = bodyOf(scheme)): string {
  const usual = { 'Content-Type': 'application/json', 'Content-Length': String(body.length) }
  return requestOf(scheme, 'POST /api/transactions HTTP/1.1', { ...usual, ...headers }, body)
}

const OK = /^HTTP\/1\.1 200 /
const EXECUTED = /^HTTP\/1\.1 200 .*"status":"executed"/s
const H2C = { Connection: 'Upgrade, HTTP2-Settings', Upgrade: 'h2c', 'HTTP2-Settings': 'AAEAAEAA' }

for (const scheme of SCHEMES) {
  test(`${scheme}: an offer of another protocol is ignored, and the connection stays usable`, async () => {
    const body = bodyOf(scheme)
    const chunked = `${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`
    const [read, ...writes] = await exchange(
      scheme,
      requestOf(scheme, 'GET /api/manifest HTTP/1.1', H2C),
      postOf(scheme, H2C),
      postOf(scheme, { ...H2C, 'Content-Length': undefined, 'Transfer-Encoding': 'chunked' }, chunked),
      postOf(scheme, { Connection: 'Upgrade', Upgrade: 'TLS/1.2' }),
    )
    assert.match(read ?? '', OK)
    for (const write of writes) assert.match(write, EXECUTED)
  })

  test(`${scheme}: the authentication scheme and the media type are case-insensitive`, async () => {
    const responses = await exchange(
      scheme,
      postOf(scheme, { Authorization: `bearer ${TOKEN}` }),
      postOf(scheme, { Authorization: `BEARER  ${TOKEN}` }),
      postOf(scheme, { 'Content-Type': 'Application/JSON; Charset="UTF-8"' }),
    )
    for (const response of responses) assert.match(response, EXECUTED)
  })

  test(`${scheme}: health checks may use HTTP/1.0 without Host, or an absolute URL`, async () => {
    const [plain] = await exchange(scheme, 'GET /healthz HTTP/1.0\r\n\r\n')
    assert.match(plain ?? '', OK)
    const line = `GET ${nodeOf(scheme).url.origin}/healthz HTTP/1.1`
    const [absolute] = await exchange(scheme, requestOf(scheme, line, { Authorization: undefined }))
    assert.match(absolute ?? '', OK)
  })

  test(`${scheme}: a body may follow its headers later, after “100 Continue”`, async () => {
    const body = bodyOf(scheme)
    const head = postOf(scheme, { ...H2C, Expect: '100-continue' }, body).slice(0, -body.length)
    const [interim, final] = await exchange(scheme, head, body)
    assert.match(interim ?? '', /^HTTP\/1\.1 100 /)
    assert.match(final ?? '', EXECUTED)
  })
}

test('the media type of CBOR is case-insensitive, and a compressed body is rejected by name', async () => {
  const { files, url } = nodeOf('http')
  const body = Buffer.from(toCbor(transactionsCodec, [putDocument(files.manifest, 'a', {})]))
  const post = (more: object) => {
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'Application/CBOR; a=b', ...more }
    return fetch(new URL('/api/transactions', url), { method: 'POST', headers, body })
  }
  assert.match(await (await post({})).text(), /"status":"executed"/)
  const compressed = await post({ 'content-encoding': 'gzip' })
  assert.is(compressed.status, 415)
  assert.match(await compressed.text(), /compressed \(gzip\)/)
})

test('a WebSocket library may send the address of the API as its origin, but a page may not', async () => {
  const upgrade = {
    Connection: 'keep-alive, Upgrade',
    Upgrade: 'WebSocket',
    'Sec-WebSocket-Version': '13',
    'Sec-WebSocket-Key': 'AAAAAAAAAAAAAAAAAAAAAA==',
    Origin: nodeOf('https').url.origin,
  }
  const open = async (headers: Record<string, string | undefined>) =>
    (await exchange('https', requestOf('https', 'GET /api/subscribe HTTP/1.1', { ...upgrade, ...headers }))).join()
  assert.match(await open({}), /^HTTP\/1\.1 101 /)
  assert.match(
    await open({ Authorization: undefined, 'Sec-WebSocket-Protocol': `bearer.${TOKEN}` }),
    /^HTTP\/1\.1 403 /,
  )
})

test('every response reports the version and the capabilities, also an error', async () => {
  for (const path of ['/', '/metrics', '/healthz', '/api/nothing']) {
    const { headers } = await fetch(new URL(path, nodeOf('http').url))
    assert.is(headers.get('musig-version'), '0.0.0-test', path)
    assert.match(headers.get('musig-capabilities') ?? '', /query-fresh/, path)
  }
})

test.run()
