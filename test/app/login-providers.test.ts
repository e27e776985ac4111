// runs in CI
// time limit: 300 s
/** The template's login server with several tabs, and with providers that have other habits. */
import { createHmac } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/app-client.js'
import { present } from '../../src/lib/base/errors.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { BookingProject } from './booking-project.js'
import { BookingService, secretKeyOf } from './booking-service.js'

const CLIENT_ID = '12-shop.apps.example'
const USUAL = { path: '/old', secret: 'plain-secret_1', takesSecretIn: 'header', authAgeSeconds: 0 as number | null }
let habits = { ...USUAL }

function credentialsIn({ headers }: IncomingMessage, form: URLSearchParams): string {
  const basic = atob(headers.authorization?.replace('Basic ', '') ?? '')
  if (habits.takesSecretIn === 'body') return `${form.get('client_id')}:${form.get('client_secret')}`
  return habits.takesSecretIn === 'header' ? decodeURIComponent(basic) : basic
}

/** Everybody who comes to this provider is Ann. */
const provider = createServer(async (request, response) => {
  const issuer = providerUrl()
  const json = (status: number, value: object) =>
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(value))
  if (request.method === 'GET')
    return json(200, { issuer, authorization_endpoint: `${issuer}/authorize`, token_endpoint: `${issuer}/token` })
  if (credentialsIn(request, new URLSearchParams(await text(request))) !== `${CLIENT_ID}:${habits.secret}`)
    return json(401, { error: 'invalid_client' })
  const now = Math.floor(Date.now() / 1000)
  const authTime = habits.authAgeSeconds === null ? {} : { auth_time: now - habits.authAgeSeconds }
  const claims = {
    iss: issuer,
    aud: CLIENT_ID,
    sub: 'ann',
    name: 'Ann Erasable',
    iat: now,
    exp: now + 600,
    ...authTime,
  }
  // A client that gets the token from the provider itself does not check the signature.
  const parts = [{ alg: 'RS256' }, claims, {}].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
  return json(200, { token_type: 'Bearer', access_token: 'unused', id_token: parts.join('.') })
})
const providerUrl = (): string => `http://localhost:${(provider.address() as AddressInfo).port}${habits.path}`

const project = await BookingProject.create()
const service = new BookingService(project)

function restart(changes: Partial<typeof USUAL>, variables: Record<string, string> = {}): Promise<() => string> {
  habits = { ...USUAL, ...changes }
  const client = { OIDC_CLIENT_ID: CLIENT_ID, OIDC_CLIENT_SECRET: habits.secret }
  return service.restartLoginServer({ OIDC_ISSUER: providerUrl(), ...client, ...variables })
}

class Browser {
  readonly cookies = new Map<string, string>()

  async request(path: string): Promise<Response> {
    const cookie = [...this.cookies].map((pair) => pair.join('=')).join('; ')
    const response = await fetch(new URL(path, service.north.origin), { headers: { cookie }, redirect: 'manual' })
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(line) ?? []
      if (value) this.cookies.set(name, value)
      else this.cookies.delete(name)
    }
    return response
  }

  /** Returns the callback to which the provider would send this tab. */
  async openTab(path = '/login'): Promise<string> {
    const location = present((await this.request(path)).headers.get('location'), 'a redirection')
    return `/callback?code=any&state=${new URL(location).searchParams.get('state')}`
  }
}

/** The cookie that the page deletes when the customer signs out. */
const signedInCookie = (): string => `signed-in${new URL(service.north.origin).port}`

/** Returns the account of a new visitor, or undefined if the sign-in fails. */
async function signIn(): Promise<string | undefined> {
  const browser = new Browser()
  await browser.request(await browser.openTab())
  const response = await browser.request('/musig/settings')
  return response.ok ? ((await response.json()) as { account: string }).account : undefined
}

test.after(async () => {
  provider.close().closeAllConnections()
  await service.stop()
  project.remove()
})

if (!hasOpenssl()) skipped(8, 'there is no openssl on this machine', 'openssl')
else {
  test.before(async () => {
    await once(provider.listen(0, '127.0.0.1'), 'listening')
    await project.run('node build.js')
    await service.start(1, ['north'])
  })

  test('tabs that sign in at the same moment all succeed, each once, and abandoned ones do not pile up', async () => {
    await restart({})
    const browser = new Browser()
    const callbacks = await Promise.all([browser.openTab(), browser.openTab(), browser.openTab()])
    for (const status of [302, 400])
      for (const callback of callbacks) assert.is((await browser.request(callback)).status, status)
    for (let i = 0; i < 40; i++) await browser.openTab()
    assert.ok([...browser.cookies].join().length < 4_096)
    assert.is((await browser.request(await browser.openTab())).status, 302)
    assert.is((await browser.request('/callback?state=%0d%0a;=')).status, 400)
  })

  test('only the shop’s own page can begin a sign-out of all devices', async () => {
    const statusFrom = async (site: string, path = '/login?sign-out=everywhere') => {
      const options = { headers: { 'sec-fetch-site': site }, redirect: 'manual' } as const
      return (await fetch(new URL(path, service.north.origin), options)).status
    }
    for (const site of ['cross-site', 'same-site', 'none']) assert.is(await statusFrom(site), 403, site)
    assert.equal([await statusFrom('same-origin'), await statusFrom('cross-site', '/login')], [302, 302])
  })

  test('after a sign-out without the server, the cookie that is left does not reveal the deleted one', async () => {
    const browser = new Browser()
    await browser.request(await browser.openTab())
    const nonce = present(browser.cookies.get(signedInCookie()), 'a nonce')
    browser.cookies.delete(signedInCookie())
    assert.not.match([...browser.cookies.values()].join(), nonce)
  })

  test('a sign-out lasts although another tab was still signing out the other devices', async () => {
    const browser = new Browser()
    const isSignedIn = async () => (await browser.request('/musig/settings')).ok
    await browser.request(await browser.openTab())
    await browser.request(await browser.openTab('/login?sign-out=everywhere'))
    assert.ok(await isSignedIn())
    const slowCallback = browser.request(await browser.openTab('/login?sign-out=everywhere'))
    browser.cookies.delete(signedInCookie())
    assert.is((await slowCallback).status, 302)
    assert.not.ok(await isSignedIn())
  })

  test('a provider can take the secret in a header, decoded or not, or in the body', async () => {
    for (const takesSecretIn of ['header without decoding', 'body', 'header']) {
      habits.takesSecretIn = takesSecretIn
      assert.ok(await signIn(), takesSecretIn)
    }
    const log = await restart({ secret: 'a+b/c=%é' })
    assert.ok(await signIn())
    habits.secret = 'another'
    assert.is(await signIn(), undefined)
    await until('the log has the reason', () => log().includes('invalid_client'))
  })

  test('a missing or old auth_time signs nobody in, unless the setting ignores that claim', async () => {
    const log = await restart({ authAgeSeconds: null })
    assert.is(await signIn(), undefined)
    await until('the log names the setting', () => /auth_time.*OIDC_AUTH_TIME/.test(log()))
    habits.authAgeSeconds = 3_600
    assert.is(await signIn(), undefined)
    await restart({ authAgeSeconds: null }, { OIDC_AUTH_TIME: 'ignore' })
    assert.ok(await signIn())
  })

  test('a session gives no name, and ends, once its account is erased elsewhere', async () => {
    const browser = new Browser()
    await browser.request(await browser.openTab())
    const names = async () => (await browser.request('/names')).json()
    assert.equal(await names(), { shop: 'north', customer: 'Ann Erasable' })
    const { account: member } = (await (await browser.request('/musig/settings')).json()) as { account: string }
    const asStaff = { secretKey: secretKeyOf('north-staff'), timeoutMs: 60_000 }
    assert.ok(
      (await new AppClient(service.client(), { dataVersion: 1 }).submit('deleteMember', { member }, asStaff)).ok,
    )
    // Each tab asks by itself.
    for (let tab = 0; tab < 2; tab++) assert.equal(await names(), { shop: 'north', isDeleted: true })
    assert.equal([...browser.cookies.keys()], [`deleted${new URL(service.north.origin).port}`])
  })

  test('accounts stay as earlier projects derived them, also after the provider has moved', async () => {
    const first = `${providerUrl()}-before`
    const PSEUDONYM_SECRET = 'north'.repeat(9)
    const digest = createHmac('sha256', PSEUDONYM_SECRET).update(`${first} ann`).digest('hex')
    const account = `${digest.slice(0, 24)}@north`
    await service.north.issuer.ticket({ user: digest.slice(0, 24), signedInAtMs: Date.now() }, 'ab'.repeat(32))
    await restart({ path: '/old-before' }, { PSEUDONYM_SECRET })
    assert.is(await signIn(), account)
    await restart({ path: '/new' }, { PSEUDONYM_ISSUER: first })
    assert.is(await signIn(), account)
  })
}

test.run()
