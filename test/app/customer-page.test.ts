// runs in CI
// time limit: 600 s
/** What a customer of the template `app` sees in Chromium, with the production server on four signers. */
import type { BrowserContext, Page, Route } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/app-client.js'
import { present } from '../../src/lib/base/errors.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { bookingOn, CONFIRMED, cardOn, enterPassword, itemOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { BookingService, secretKeyOf } from './booking-service.js'

const PATIENCE_MS = 90_000
const UNAVAILABLE = 'We cannot reach the service right now.'
/** The last saw is beyond the first page of each list that has it. */
const TITLES = [...Array.from({ length: 60 }, (_, i) => `Circular saw ${i + 10}`), 'Scie égoïne (saw)']
for (let i = 0; i < 260; i++) TITLES.push(`Widget ${String(i).padStart(3, '0')}`)
/** At any hour, one of these zones has another date than UTC. */
const TIME_ZONE = new Date().getUTCHours() < 11 ? 'Pacific/Pago_Pago' : 'Pacific/Kiritimati'
const ITEMS = TITLES.map(
  (title, i) => `    - { id: s${i + 10}, shop: north, title: ${title}, lateFee: 1, periods: [] }\n`,
)

let project: BookingProject
let service: BookingService

const click = (page: Page, name: string) => page.getByRole('button', { name }).click()
const noticesOn = async (page: Page) => (await page.locator('.notice, .banner').allTextContents()).filter(Boolean)
const expectItems = (page: Page, count: number) =>
  until(`the catalogue has ${count} items`, async () => (await itemOn(page, '').count()) === count, PATIENCE_MS, 100)

/** Gives `work` the page of a new visitor. */
function visit(work: (page: Page, newPage: () => Promise<Page>) => Promise<void>): Promise<void> {
  async function serve(context: BrowserContext): Promise<void> {
    const errors: Error[] = []
    async function newPage(): Promise<Page> {
      const settings = { viewport: { width: 390, height: 800 }, timezoneId: TIME_ZONE }
      const own = await present(context.browser(), 'the browser').newContext(settings)
      own.setDefaultTimeout(PATIENCE_MS)
      return own.on('weberror', (event) => errors.push(event.error())).newPage()
    }
    await work(await newPage(), newPage)
    assert.equal(errors, [])
  }
  return withChromium(serve, { offline: false, flags: [ONLY_LOOPBACK, '--ignore-certificate-errors'] })
}

async function assertAtFirstItem(page: Page): Promise<void> {
  const [list, first] = await Promise.all([
    page.locator('.items').boundingBox(),
    itemOn(page, '').first().boundingBox(),
  ])
  assert.ok(list && first && first.y >= Math.max(0, list.y) && first.y < 800, JSON.stringify([list, first]))
}

async function browseAllItems(page: Page): Promise<void> {
  const scrollToEnd = () => itemOn(page, '').last().scrollIntoViewIfNeeded()
  await expectItems(page, 50)
  await page.getByRole('button', { name: 'Load more' }).focus()
  // The keyboard's focus must stay on the button.
  for (const count of [100, 150, 200, 50, 100, TITLES.length + 2 - 200]) {
    if (count === 50) await scrollToEnd()
    await cardOn(page, 'Catalogue').getByText('✓ Verified').waitFor()
    await page.keyboard.press('Enter')
    await expectItems(page, count)
    if (count !== 50) continue
    await assertAtFirstItem(page)
    await page.getByRole('button', { name: 'Load more' }).focus()
  }
  assert.is(await page.locator('li:focus').count(), 1)
  await scrollToEnd()
  await page.getByLabel('Search').fill('widget')
  await expectItems(page, 50)
  await assertAtFirstItem(page)
  await click(page, 'Load more')
  await expectItems(page, 100)
  // The second search has its matches only beyond the first 200 entries of the index.
  for (const digits of ['00', '25']) {
    await page.getByLabel('Search').fill(`widget ${digits}`)
    await expectItems(page, 10)
    await itemOn(page, `Widget ${digits}9`).waitFor()
    await cardOn(page, 'Catalogue').getByText('✓ Verified').waitFor()
    assert.is(await page.getByRole('button', { name: /Load more|Next page/ }).count(), 0)
  }
}

async function browseAndBook(page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'ann')
  await browseAllItems(page)
  for (const [search, count] of [
    ['circ 1', 10],
    ['EGOINE', 1],
    ['saw', 50],
    ['saw sc', 1],
    ['hâmmer dri', 1],
  ] as const) {
    await page.getByLabel('Search').fill('nothing')
    await page.getByText('No item matches').waitFor()
    await page.getByLabel('Search').fill(search)
    await expectItems(page, count)
  }
  const book = itemOn(page, 'Hammer drill').getByRole('button')
  const today = new Date().toLocaleDateString('sv', { timeZone: TIME_ZONE })
  assert.is(await page.getByLabel('From').getAttribute('min'), today)
  await page.getByLabel('From').fill('2020-01-01')
  await page.getByText('from today on').waitFor()
  assert.ok(await book.isDisabled())
  await page.getByLabel('From').fill(today)
  await book.click()
  await page.getByText(CONFIRMED).waitFor()
  await page.getByText(CONFIRMED).waitFor({ state: 'detached' })
  await bookingOn(page, 'booked').waitFor()
  assert.is(await bookingOn(page).getByRole('button', { name: 'Cancel' }).count(), 0)
}

async function bookAndSaveContact(page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'fay')
  await itemOn(page, 'Circular saw 10').getByRole('button').click()
  await bookingOn(page, 'booked').getByRole('button', { name: 'Cancel' }).waitFor()
  const member = present(await page.locator('#account').textContent(), 'an account')
  const asStaff = { secretKey: secretKeyOf('north-staff'), timeoutMs: PATIENCE_MS }
  await new AppClient(service.client(), { dataVersion: 1 }).submit('setStaff', { member, isStaff: true }, asStaff)
  await cardOn(page, 'Borrowers').getByText('No open booking has a contact').waitFor()
  await page.getByLabel('Name').fill('Fay')
  await page.getByLabel('Address').fill('3 Mill Lane')
  await click(page, 'Save')
  await cardOn(page, 'Borrowers').getByText('Fay, 3 Mill Lane').waitFor()
  await cardOn(page, 'Your contact').getByText('✓ Verified').waitFor()
}

async function editContactAndLeave(page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'bob')
  await page.getByLabel('Name').fill('   ')
  assert.is(await page.getByLabel('Name').evaluate((input: HTMLInputElement) => input.validity.valid), false)
  async function saveWith(buffer: Buffer, feedback: string): Promise<void> {
    await page.reload()
    await page.getByLabel('Name').fill('Bob')
    await page.getByLabel('Address').fill('1 Mill Lane')
    await page.getByLabel('Photo').setInputFiles({ name: 'me.png', mimeType: 'image/png', buffer })
    await click(page, 'Save')
    await page.getByText(feedback).waitFor()
  }
  for (const content of ['', '%PDF-1.7']) await saveWith(Buffer.from(content), 'Choose a photo in the format')
  const buffer = await page.locator('.brand').screenshot()
  await saveWith(buffer, 'Your contact is saved.')
  await page.getByAltText('Portrait').waitFor()
  const heightOf = async (name: string) => (await page.getByRole('button', { name }).boundingBox())?.height
  assert.is(await heightOf('Remove photo'), await heightOf('Save'))

  await page.getByLabel('Address').fill('2 Mill Lane')
  await page.getByLabel('Photo').setInputFiles({ name: 'new.png', mimeType: 'image/png', buffer })
  const uploads: Route[] = []
  await page.route('**/musig/sealed', (route) => void uploads.push(route), { times: 1 })
  await click(page, 'Save')
  await click(page, 'Remove photo')
  await until('the save is on its way', () => uploads.length > 0, PATIENCE_MS)
  await uploads[0]?.continue()
  await page.getByText('Your photo is removed.').waitFor()
  await page.reload()
  await page.locator('input[value="2 Mill Lane"]').waitFor()
  assert.is(await page.getByRole('button', { name: 'Remove photo' }).count(), 0)

  page.on('dialog', (dialog) => dialog.accept())
  const other = await page.context().newPage()
  await other.goto(service.north.origin)
  await other.locator('#account').waitFor()
  // The tab in use asks last.
  const confirmationOn = (tab: Page) => tab.locator('.welcome').getByText('Your account is deleted').waitFor()
  await page.route('**/names', (route) => confirmationOn(other).then(() => route.continue()))
  await click(page, 'Delete my account')
  await confirmationOn(page)
}

async function meetOutage(page: Page, newPage: () => Promise<Page>): Promise<void> {
  const { origin } = service.north
  const [newcomer, owner, leaver] = [await newPage(), await newPage(), await newPage()]
  await signInAt(leaver, origin, 'dee')
  const details: string[] = []
  page.on('console', (message) => details.push(message.text()))
  await signInAt(page, origin, 'ann')
  await bookingOn(page, 'booked').waitFor()
  // A list that has not loaded before the outage stays loading, and never becomes out of date.
  await cardOn(page, 'Catalogue').getByText('✓ Verified').waitFor()
  await service.whileSignersAreDown(2, async () => {
    await leaver.reload()
    await click(leaver, 'Sign out')
    await leaver.getByRole('link', { name: 'Sign in' }).waitFor()
    await Promise.all([newcomer.goto(`${origin}/login`), owner.goto(origin)])
    await owner.evaluate('location.assign("/login?sign-out=everywhere")')
    for (const visitor of [newcomer, owner]) {
      await visitor.locator('[name=login]').fill('cy')
      await visitor.locator('[name=password]').fill('any')
      await click(visitor, 'Sign-in')
      await visitor.getByRole('button', { name: 'Continue' }).click({ noWaitAfter: true })
    }
    await cardOn(page, 'Catalogue').getByText('May be out of date').waitFor()
    await page.getByText(UNAVAILABLE).waitFor()
    assert.equal(await noticesOn(page), [UNAVAILABLE])
    assert.ok(
      details.some((text) => text.includes('MusigError')),
      details.join(),
    )
    await click(page, 'Get proof')
    await cardOn(page, 'Your bookings').getByText(UNAVAILABLE).waitFor()
    for (const visitor of [newcomer, owner]) await visitor.getByText(UNAVAILABLE).waitFor()
    await owner.getByText('Your other devices may still be signed in').waitFor()
    assert.is(await owner.getByRole('link', { name: 'Try again' }).getAttribute('href'), '/login?sign-out=everywhere')
  })
  const isWell = async () => (await noticesOn(page)).length === 0 && (await page.getByText('✓ Verified').count()) === 4
  await until('the page has recovered by itself', isWell, PATIENCE_MS, 200)
  await newcomer.getByRole('link', { name: 'Try again' }).click()
  await enterPassword(newcomer, 'cy')
  await newcomer.locator('#account').waitFor()
  await assertSignedOut(leaver)
}

async function assertSignedOut(page: Page): Promise<void> {
  assert.is(await page.evaluate('fetch("/musig/settings").then(({ status }) => status)'), 401)
  await page.getByRole('link', { name: 'Sign in' }).waitFor()
}

async function loseShopServer(page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'eve')
  const other = await page.context().newPage()
  await other.goto(service.north.origin)
  await other.locator('#account').waitFor()
  await page.context().route(`${service.north.origin}/**`, (route) => route.abort('connectionrefused'))
  const contact = cardOn(page, 'Your contact')
  await contact.getByText('✓ Verified').waitFor()
  await page.getByLabel('Name').fill('Eve')
  await page.getByLabel('Address').fill('4 Mill Lane')
  await click(page, 'Save')
  await contact.getByText(UNAVAILABLE).waitFor()
  await contact.getByText(UNAVAILABLE).waitFor({ state: 'detached' })
  assert.is(await contact.locator('.badge').textContent(), 'Not saved')

  await click(page, 'Sign out')
  for (const tab of [page, other]) await tab.getByRole('link', { name: 'Sign in' }).waitFor()
  await page.context().unrouteAll()
  await assertSignedOut(page)
}

if (chromiumPath === undefined || !hasOpenssl())
  skipped(5, 'no chromium or openssl on this machine', chromiumPath ? 'openssl' : 'chromium')
else {
  test.before(async () => {
    project = await BookingProject.create()
    service = new BookingService(project)
    project.edit('initial-values.yaml', '  item:\n', `  item:\n${ITEMS.join('')}`)
    await project.run('node build.js')
    await service.start(4, ['north'])
  })
  test.after(async () => {
    await service.stop()
    project.remove()
  })

  test('every item can be reached and found, days are the customer’s, and a notice goes away', () =>
    visit(browseAndBook))
  test('a contact that is saved after a booking reaches the staff', () => visit(bookAndSaveContact))
  test('a contact needs a name and a real photo, which can be removed during a save, and a deletion is confirmed', () =>
    visit(editContactAndLeave))
  test('an outage shows one sentence that goes away, and a failed sign-in has a way back', () => visit(meetOutage))
  test('without the shop’s server, a contact stays marked as not saved, and a sign-out lasts', () =>
    visit(loseShopServer))
}

test.run()
