// runs in CI
/** `connectPage` with a real signer, and stand-ins for the browser and the login server. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { App } from '../../src/app.js'
import { connectPage, type PageClient, signOutPage } from '../../src/app-client.js'
import { announceSession } from '../../src/lib/app/client/browser-session.js'
import { PUBLIC_KEY_HEADER } from '../../src/lib/app/client/login-routes.js'
import { present } from '../../src/lib/base/errors.js'
import { ticketFor } from '../../src/lib/client/issue-tickets.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { errorOf } from '../client/customers.js'
import { startUserCluster, timeoutMs, type UserCluster } from '../node/api/users/user-cluster.js'
import { until } from '../until.js'

const real = { fetch, structuredClone }
const seen = { settings: 0, tickets: 0, signOuts: 0 }
const pages: PageClient<App>[] = []
let ticketStatus = 200
let cluster: UserCluster

function emptyIndexedDb(): object {
  function soon<Target extends object>(target: Target, event: string): Target {
    setTimeout(() => Object(target)[event]())
    return target
  }
  const store = { get: () => soon({}, 'onsuccess'), put: () => soon(transaction, 'oncomplete') }
  const transaction: object = { objectStore: () => store }
  return { open: () => soon({ result: { transaction: () => transaction, close() {} } }, 'onsuccess') }
}

async function loginServer(path: string, { headers }: RequestInit): Promise<Response> {
  const { addresses, manifest, tokens } = cluster
  if (path.endsWith('settings')) seen.settings++
  if (path.endsWith('settings')) return Response.json({ manifest: manifestToJson(manifest), addresses, account: 'a@b' })
  seen.tickets++
  const publicKey = present(new Headers(headers).get(PUBLIC_KEY_HEADER), 'a key')
  const ticket = ticketFor(tokens.page, { publicKey, account: 'a@b', expiresAtMs: Date.now() + 3_600_000 })
  return new Response(ticket, { status: ticketStatus })
}

async function openPage(): Promise<PageClient<App>> {
  const page = present(await connectPage<App>({ dataVersion: 1, onSignedOut: () => seen.signOuts++ }), 'a page')
  pages.push(page)
  await cluster.run(['grant', page.publicKey, 'mine'], ['set', 'mine', 1])
  await page.client.query('mine', { timeoutMs, fresh: true })
  return page
}

test.before(async () => {
  cluster = await startUserCluster(1)
})
test.before.each(() => {
  Object.assign(globalThis, { indexedDB: emptyIndexedDb(), fetch: loginServer })
  Object.assign(seen, { settings: 0, tickets: 0, signOuts: 0 })
  ticketStatus = 200
})
test.after.each(() => {
  for (const page of pages.splice(0)) page.close()
  Object.assign(globalThis, real)
  Reflect.deleteProperty(globalThis, 'location')
  Reflect.deleteProperty(crypto.subtle, 'generateKey')
})
test.after(() => cluster.stop())

test('a page with a watch is told of its sign-out long before its ticket is due', async () => {
  const page = await openPage()
  await page.client.watch(['mine'], () => {}, { timeoutMs, warning() {} })
  ticketStatus = 401
  await cluster.run(['revoke', page.publicKey, 'mine'])
  await until('the page is told', () => seen.signOuts === 1)
})

test('refused reads sign nobody out, and cause few requests, of which the last is not lost', async () => {
  const { client } = await openPage()
  const errors = await Promise.all(
    Array.from({ length: 30 }, (_, i) => errorOf(client.query(`theirs${i}`, { timeoutMs }))),
  )
  for (const error of errors) assert.match(error, /^BAD_INPUT: .*may not read/)
  assert.is(seen.signOuts, 0)
  assert.ok(seen.tickets < 8, `${seen.tickets} tickets`)
  ticketStatus = 410
  await errorOf(client.query('theirs', { timeoutMs }))
  await until('the page is told', () => seen.signOuts === 1)
})

test('an operation that fails with SIGNED_OUT tells the page, also after an outage of the login server', async () => {
  const page = await openPage()
  Object.assign(page.client, { submitJson: async () => ({ receipt: { ok: false, reason: 'SIGNED_OUT: sign in' } }) })
  ticketStatus = 503
  await page.submit('book', {})
  await until('the page has asked', () => seen.tickets === 2)
  assert.is(seen.signOuts, 0)
  ticketStatus = 401
  await until('the page is told', () => seen.signOuts === 1)
})

test('another tab’s sign-out closes the client, but a slow answer from before the sign-in does not', async () => {
  Object.assign(globalThis, { location: {} })
  const beforeSignInMs = Date.now() - 1
  const page = await openPage()
  await announceSession('/other-application', { account: null, askedAtMs: Date.now() })
  await announceSession('/musig', { account: 'a@b', askedAtMs: Date.now() })
  await announceSession('/musig', { account: null, askedAtMs: beforeSignInMs })
  await until('the page has asked for itself', () => seen.settings === 2)
  await page.client.query('mine', { timeoutMs })
  assert.is(seen.signOuts, 0)
  await announceSession('/musig', { account: 'other@b', askedAtMs: Date.now() })
  await until('the page is told', () => seen.signOuts === 1)
  assert.ok(page.client.isClosed)
})

test('signOutPage needs no server, even if the clock was set back after the sign-in', async () => {
  Object.assign(globalThis, { location: {} })
  const page = await openPage()
  Object.assign(globalThis, { fetch: () => Promise.reject(new Error('the server is down')) })
  const { now } = Date
  Date.now = () => now() - 3_600_000
  const signingOut = signOutPage()
  Date.now = now
  await signingOut
  await until('the page is told', () => seen.signOuts === 1)
  assert.ok(page.client.isClosed)
})

test('a browser that cannot create, store or read back an Ed25519 key gets an error that says so', async () => {
  const cannotStore = /^UNSUPPORTED: this browser cannot store an Ed25519 key in IndexedDB .*Firefox 136/
  Object.assign(globalThis, { structuredClone: () => null })
  assert.match(await errorOf(connectPage({ dataVersion: 1 })), cannotStore)
  Object.assign(globalThis, { structuredClone: real.structuredClone, indexedDB: undefined })
  assert.match(await errorOf(connectPage({ dataVersion: 1 })), cannotStore)
  Object.assign(crypto.subtle, {
    generateKey: () => Promise.reject(new DOMException('Unrecognized name', 'NotSupportedError')),
  })
  assert.match(
    await errorOf(connectPage({ dataVersion: 1 })),
    /^UNSUPPORTED: this browser cannot create an Ed25519 key .*Edge 137/,
  )
  assert.is(seen.tickets, 0)
})

test.run()
