// time limit: 240 s
// runs in CI
/**
 * Authentication of an API over TLS: one-line rejections on every route, rate limits per token, and
 * pages from allowed and other origins in a real browser.
 */
import { X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { request } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { TLSSocket } from 'node:tls'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { toJson } from '../../../src/lib/base/codec.js'
import { addToken, type KnownToken, removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import { ROUTES } from '../../../src/lib/node/api/routes.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { transactionCodec } from '../../../src/lib/protocol/model/transaction.js'
import { isLongRun, longTest } from '../../long-run.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { RawCalls } from '../raw-calls.js'
import { hasOpenssl, OwnAuthority } from '../replica/sinks/own-authority.js'
import { startSigner } from '../signers-fixture.js'

const PAGE = 'https://app.example'
const FOREIGN = 'https://elsewhere.example'
const authority = hasOpenssl() ? new OwnAuthority() : undefined
let files: ClusterFiles
let url = ''
let signer: RunningSigner
let access = ''
let webCertificate = ''

/** Writes a new certificate for browsers, and returns it. */
function certified(): string {
  const { certificate = '', key = '' } = authority?.certify('DNS:localhost') ?? {}
  writeFileSync(webCertificate, certificate + key, { mode: 0o600 })
  return certificate
}

const give = (name: string, holder: Partial<KnownToken> = {}) => addToken(access, { name, role: 'submit', ...holder })

test.before(async () => {
  files = await clusterFiles(1, 'callers', '127.0.0.1')
  access = join(files.folder, 'access.json')
  webCertificate = join(files.folder, 'web.pem')
  url = (files.addresses[0] ?? '').replace('http:', 'https:')
  if (authority) certified()
  const configs = files.configs.map((config) => ({ ...config, api: url, access, ...(authority && { webCertificate }) }))
  signer = await startSigner({ ...files, configs }, 0)
})
test.after(async () => {
  await signer.stop()
  files.remove()
  authority?.remove()
})

interface Answer {
  status: number
  headers: Record<string, unknown>
  text: string
  /** The certificate that the signer presented. */
  shown: X509Certificate | undefined
}

interface Asking {
  token?: string | undefined
  origin?: string
  body?: string
  headers?: Record<string, string>
  servername?: string
}

function ask(method: string, path: string, { token, origin, body, headers, servername = '' }: Asking = {}) {
  return new Promise<Answer>((resolve, reject) => {
    const sent = request(
      new URL(path, url),
      {
        method,
        headers: {
          ...(token !== undefined && { authorization: `Bearer ${token}` }),
          ...(origin !== undefined && { origin }),
          ...(body !== undefined && { 'content-type': 'application/json' }),
          ...headers,
        },
        agent: false,
        rejectUnauthorized: false,
        servername,
      },
      (response) => {
        const shown = (response.socket as TLSSocket).getPeerX509Certificate()
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (chunk) => {
          text += chunk
        })
        response.on('end', () => resolve({ status: response.statusCode ?? 0, headers: response.headers, text, shown }))
      },
    )
    sent.on('error', reject).end(body)
  })
}

/** Returns the HTTP status that rejects a subscription, or 101 if it is accepted. */
function subscribed(headers: Record<string, string>): Promise<number> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`${url.replace('https:', 'wss:')}/api/subscribe`, {
      headers,
      rejectUnauthorized: false,
    })
    socket.on('error', () => {})
    socket.on('unexpected-response', (_, { statusCode = 0 }) => resolve(statusCode))
    socket.on('open', () => {
      resolve(101)
      socket.terminate()
    })
  })
}

/**
 * Returns every route in the source code except /healthz, which load balancers call without a
 * token.
 */
function routes(): [method: string, path: string][] {
  const listed = ROUTES.filter(({ path }) => path !== '/healthz')
  return [
    ...listed.map(({ method, path }): [string, string] => [method, path.replace(/\{\w+\}/, '00')]),
    ...['/api/nothing', '/api/query?path=doc:a'].map((path): [string, string] => ['GET', path]),
    ['DELETE', '/api/status'],
  ]
}

test('every route rejects callers without a valid token, and pages from other origins, in one line', async () => {
  const withdrawn = await give('withdrawn')
  const forPages = await give('for pages', { origins: [PAGE] })
  const known = async (token: string) => (await ask('GET', '/api/manifest', { token })).status === 200
  await until('the tokens are known', async () => (await known(withdrawn)) && (await known(forPages)))
  await removeAccess(access, 'withdrawn')
  await until('one of them is taken away', async () => !(await known(withdrawn)))
  const callers: [who: string, status: number, asking: Asking][] = [
    ['without a token', 401, {}],
    ['with a wrong one', 401, { token: 'e'.repeat(64) }],
    ['with a withdrawn one', 401, { token: withdrawn }],
    ['a foreign page, with the cluster’s own', 403, { token: TOKEN, origin: FOREIGN }],
    ['a foreign page, with one for other pages', 403, { token: forPages, origin: FOREIGN }],
    ['a page with a token that is not for pages', 403, { token: TOKEN, origin: PAGE }],
  ]
  for (const [who, status, asking] of callers) {
    // Each request is a TLS handshake. The short run tries every route only without a token.
    const tried = routes().filter((_, i) => isLongRun || who === 'without a token' || i % 5 === 0)
    for (const [method, path] of tried) {
      const answer = await ask(method, path, asking)
      assert.is(answer.status, status, `${who}: ${method} ${path}`)
      const { error } = JSON.parse(answer.text) as { error: { code: string; message: string } }
      assert.is(error.code, 'BAD_INPUT')
      assert.match(error.message, /^[^\n]{20,160}$/)
    }
    const { token, origin } = asking
    const headers = { ...(token && { authorization: `Bearer ${token}` }), ...(origin && { origin }) }
    assert.is(await subscribed(headers), status, `${who}: /api/subscribe`)
    const options = { rejectUnauthorized: false, ...(origin && { origin }) }
    assert.match(await RawCalls.open(url, token, options).then(() => 'open', String), `${status}`, `${who}: /api/calls`)
    if (token === undefined || origin === FOREIGN) continue
    // A socket that was opened with a valid token grants nothing to another one.
    const calls = await RawCalls.open(url, forPages, options)
    const asked = tried.filter(([method]) => method !== 'DELETE')
    const answers = await Promise.all(
      asked.map(([method, path]) => calls.ask(path, method === 'POST' ? {} : undefined, token)),
    )
    calls.close()
    assert.equal(new Set(answers.map((answer) => answer.status)), new Set([status]), `${who}, on a socket`)
  }
  assert.is(await subscribed({ authorization: `Bearer ${forPages}`, origin: PAGE }), 101)
  for (const [method, path] of routes()) {
    // The body of an event stream never ends.
    const { status } = await ask(path === '/api/events' ? 'HEAD' : method, path, { token: TOKEN })
    assert.not.equal(status, 401, path)
  }
  assert.is((await ask('GET', '/healthz')).status, 200)
})

test('a token is limited in requests and transactions per second, and the response says how long to wait', async () => {
  const [slow, other] = [await give('slow', { perSecond: 5 }), await give('other')]
  await until('they are known', async () => (await ask('GET', '/', { token: other })).status === 200)
  const read = (token: string) => ask('GET', '/api/status?brief', { token })
  const begun = performance.now()
  const many = await Promise.all(Array.from({ length: 20 }, () => read(slow)))
  const most = 5 + 5 * Math.ceil((performance.now() - begun) / 1000)
  const taken = many.filter(({ status }) => status === 200).length
  assert.ok(taken >= 5 && taken <= most, `${taken} of 20, ${most} at most`)
  const refused = many.find(({ status }) => status === 429)
  const { error } = JSON.parse(refused?.text ?? '') as { error: { code: string; message: string; afterMs: number } }
  assert.is(error.code, 'BUSY')
  assert.match(error.message, /^this token is limited to 5 requests and transactions per second: wait \d+ ms$/)
  assert.is(refused?.headers['retry-after'], '1')
  assert.is((await read(other)).status, 200, 'others do not wait')
  await until('it is its turn again', async () => (await read(slow)).status === 200)

  await new Promise((resolve) => setTimeout(resolve, 1_500))
  const transactions = Array.from({ length: 50 }, (_, i) =>
    toJson(transactionCodec, putDocument(files.manifest, `rate-${i}`, {})),
  )
  const body = JSON.stringify({ transactions })
  assert.is((await ask('POST', '/api/transactions', { token: slow, body })).status, 200)
  const later = await read(slow)
  assert.is(later.status, 429)
  assert.ok(Number(later.headers['retry-after']) >= 7, `${later.headers['retry-after']} s for 50 transactions`)
})

test('only pages of an allowed origin get CORS permissions', async () => {
  await give('page', { origins: [PAGE] })
  const asked = { 'access-control-request-method': 'POST', 'access-control-request-headers': 'authorization' }
  const preflight = (origin: string) => ask('OPTIONS', '/api/transactions', { origin, headers: asked })
  await until('it is known', async () => (await preflight(PAGE)).status === 204)
  const { headers } = await preflight(PAGE)
  assert.is(headers['access-control-allow-origin'], PAGE)
  assert.match(String(headers['access-control-allow-headers']), /authorization/)
  const foreign = await preflight(FOREIGN)
  assert.equal([foreign.status, foreign.headers['access-control-allow-origin']], [403, undefined])
  const refused = await ask('GET', '/api/status', { origin: PAGE })
  assert.equal([refused.status, refused.headers['access-control-allow-origin']], [401, PAGE], 'the page may read why')
  assert.is((await ask('OPTIONS', '/api/transactions', {})).status, 401)
})

test('an invalid origin is rejected before it is written to the file', async () => {
  for (const wrong of [
    'app.example',
    'https://app.example/',
    'https://app.example/page',
    '*',
    'null',
    'HTTPS://A.example',
  ])
    try {
      await give('wrong', { origins: [wrong] })
      assert.unreachable(wrong)
    } catch (error) {
      assert.match((error as Error).message, /is not a valid origin; .* such as https:\/\/app\.example/)
    }
  await give('wrong')
})

if (!authority) skipped(2, 'there is no openssl on this machine', 'openssl')
else {
  test('a caller that names the host gets the web certificate, also after renewal; other callers get the link key', async () => {
    const shown = async (servername: string) => (await ask('GET', '/healthz', { servername })).shown?.toString()
    const first = new X509Certificate(readFileSync(webCertificate)).toString()
    assert.is(await shown('localhost'), first)
    assert.not.equal(await shown(''), first)
    const second = new X509Certificate(certified()).toString()
    await until('the new one is shown', async () => (await shown('localhost')) === second)
    writeFileSync(webCertificate, 'nothing')
    await new Promise((resolve) => setTimeout(resolve, 1_100))
    assert.is(await shown('localhost'), second, 'a damaged one replaces nothing')
    certified()
  })

  if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  else
    longTest(
      'a page of an allowed origin submits, reads and subscribes in a browser; another one learns nothing',
      async () => {
        const pages = createServer((_, response) =>
          response.setHeader('content-type', 'text/html').end('<title>page</title>'),
        )
        await new Promise<void>((resolve) => pages.listen(0, '127.0.0.1', resolve))
        const { port } = pages.address() as AddressInfo
        const origin = `http://127.0.0.1:${port}`
        const token = await give('browser', { origins: [origin] })
        await until('it is known', async () => (await ask('GET', '/', { token, origin })).status === 200)
        const transaction = toJson(transactionCodec, putDocument(files.manifest, 'page', { by: 'a page' }))
        const api = `localhost:${new URL(url).port}`
        const work = `(async () => {
        const headers = { authorization: 'Bearer ${token}', 'content-type': 'application/json' }
        const socket = new WebSocket('wss://${api}/api/subscribe', ['musig', 'bearer.${token}'])
        const heard = new Promise((resolve) => { socket.onmessage = ({ data }) => resolve(JSON.parse(data).txId) })
        await new Promise((resolve, reject) => { socket.onopen = resolve; socket.onerror = () => reject(new Error('no subscription')) })
        const body = ${JSON.stringify(JSON.stringify({ transaction }))}
        const { txId, status } = await (await fetch('https://${api}/api/transactions', { method: 'POST', headers, body })).json()
        const read = await fetch('https://${api}/api/query?path=doc:page', { headers })
        return { status, isHeard: (await heard) === txId, value: (await read.json()).value.document, reached: read.headers.has('musig-reached') }
      })()`
        try {
          await withChromium(
            async (browser) => {
              const page = await browser.newPage()
              await page.goto(origin)
              assert.equal(await page.evaluate(work), {
                status: 'executed',
                isHeard: true,
                value: { by: 'a page' },
                reached: true,
              })
              await page.goto(`http://localhost:${port}`)
              const refused = await page.evaluate(work).catch(String)
              assert.match(String(refused), /no subscription/)
              const unread = await page.evaluate(`fetch('https://${api}/healthz').then(() => 'read', String)`)
              assert.match(String(unread), /Failed to fetch/)
            },
            { offline: false, flags: ['--ignore-certificate-errors'] },
          )
        } finally {
          pages.close()
        }
      },
    )
}

test.run()
