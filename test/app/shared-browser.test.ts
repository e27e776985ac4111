// runs in CI
// time limit: 400 s
/** The template's built page in Chromium: a growing list, a sign-out with several tabs, and an outage. */
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/app-client.js'
import { toHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { nodeEd25519 } from '../../src/lib/system/crypto/ed25519.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { bookingOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { BookingService, secretKeyOf } from './booking-service.js'
import { codeOf } from './notes-kit.js'

const PATIENCE_MS = 60_000

/** The names of the device keys, and the keys of the tab's session storage. */
const STORED = `new Promise((resolve) => {
  const opening = indexedDB.open('musig')
  opening.onsuccess = () => {
    const names = opening.result.transaction('keys').objectStore('keys').getAllKeys()
    names.onsuccess = () => resolve([...names.result, ...Object.keys(sessionStorage)])
    opening.result.close()
  }
})`

/** Records each number of bookings that the page shows. */
const COUNT_ROWS = `{
  const card = document.querySelector('[aria-label="Your bookings"]')
  window.counts = new Set()
  new MutationObserver(() => counts.add(card.querySelectorAll('li').length)).observe(card, { subtree: true, childList: true })
}`

let service: BookingService
const accountOn = async (page: Page) => present(await page.locator('#account').textContent(), 'an account')
const userOn = async (page: Page) => present((await accountOn(page)).split('@')[0], 'a user')
const signedOut = (page: Page) => page.getByRole('link', { name: 'Sign in' }).waitFor()

async function openTab(browser: BrowserContext, path: string): Promise<Page> {
  const page = await browser.newPage()
  await page.goto(service.north.origin + path)
  return page
}

/** Returns the numbers of rows that the page has shown since the click. */
async function loadMore(page: Page): Promise<number[]> {
  const secretKey = secretKeyOf('phone')
  const login = { user: await userOn(page), signedInAtMs: Date.now() }
  const ticket = await service.north.issuer.ticket(login, toHex(nodeEd25519.publicKey(secretKey)))
  const phone = new AppClient(service.client({ secretKey, fetchTicket: () => (ticket.ok ? ticket.result : '') }), {
    dataVersion: 1,
  })
  async function book(day: number): Promise<void> {
    const input = { ref: `b${day}`, item: 'drill', fromMs: Date.UTC(2100, 0, day), toMs: Date.UTC(2100, 0, day + 1) }
    assert.is(codeOf(await phone.submit('book', input, { timeoutMs: PATIENCE_MS })), 'ok')
  }
  for (let day = 1; day <= 4; day++) await book(day)
  await page.getByRole('button', { name: 'Load more' }).waitFor()
  await page.evaluate(COUNT_ROWS)
  await page.getByRole('button', { name: 'Load more' }).click()
  await bookingOn(page).nth(3).waitFor()
  await book(5)
  await bookingOn(page).nth(4).waitFor()
  return page.evaluate<number[]>('[...counts]')
}

async function signOutInOneTab(browser: BrowserContext, first: Page): Promise<void> {
  const second = await openTab(browser, '/bookings/7')
  const ann = await accountOn(second)
  // Each tab has a call without an answer, because the signer's socket swallows it.
  for (const page of [first, second]) {
    await bookingOn(page).first().waitFor()
    await page.evaluate('WebSocket.prototype.send = () => {}; window.fetch = () => new Promise(() => {}); 0')
    await bookingOn(page).first().getByRole('button', { name: 'Cancel' }).click()
    assert.is((await page.evaluate<string[]>(STORED)).length, 2)
  }
  await second.getByRole('button', { name: 'Sign out' }).click()
  for (const page of [first, second]) {
    await signedOut(page)
    assert.not.match(await page.content(), ann)
    await until('nothing is kept', async () => (await page.evaluate<string[]>(STORED)).length === 0, PATIENCE_MS)
  }
}

/** The session ends without a page that could tell the other tabs. */
async function returnAfterSignOut(browser: BrowserContext, page: Page): Promise<void> {
  await browser.clearCookies()
  await page.evaluate('dispatchEvent(new Event("focus"))')
  await signedOut(page)
}

/** The deleted key must give up its place, or five sign-ins would displace the phone. */
async function signInAgain(browser: BrowserContext, page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'ann')
  const devices = await service.north.issuer.devicesOf(await userOn(page))
  const phone = toHex(nodeEd25519.publicKey(secretKeyOf('phone')))
  assert.equal(
    devices.map(({ publicKey }) => publicKey === phone),
    [true, false],
  )
  await browser.clearCookies()
}

async function warningInOutage(page: Page): Promise<string> {
  const logged = page.waitForEvent('console', (message) => message.text().includes('could not connect'))
  await service.stopProcesses()
  return (await logged).text()
}

async function serveCustomers(browser: BrowserContext): Promise<void> {
  browser.setDefaultTimeout(PATIENCE_MS)
  const page = await browser.newPage()
  await signInAt(page, service.north.origin, 'ann')
  const counts = await loadMore(page)
  await signOutInOneTab(browser, page)
  await browser.clearCookies()
  await signInAt(page, service.north.origin, 'bob')
  await returnAfterSignOut(browser, page)
  await signInAgain(browser, page)
  await signInAt(page, service.north.origin, 'cy')
  await page.getByText('You have no bookings yet.').waitFor()
  const warning = await warningInOutage(page)
  const causes = warning.match(/the network or the server is down|musig access/g)
  assert.equal(
    [Math.min(...counts) >= 3, causes],
    [true, ['the network or the server is down']],
    `${counts}: ${warning}`,
  )
}

if (chromiumPath === undefined || !hasOpenssl())
  skipped(1, 'no chromium or openssl on this machine', chromiumPath ? 'openssl' : 'chromium')
else
  test('a list grows without blinking, a sign-out reaches every tab, and an outage is explained once', async () => {
    const project = await BookingProject.create()
    service = new BookingService(project)
    try {
      project.edit('src/page/paging.tsx', 'STEP = 50', 'STEP = 3')
      await project.run('node build.js')
      await service.start(4, ['north', 'south'])
      await withChromium(serveCustomers, { offline: false, flags: [ONLY_LOOPBACK, '--ignore-certificate-errors'] })
    } finally {
      await service.stop()
      project.remove()
    }
  })

test.run()
