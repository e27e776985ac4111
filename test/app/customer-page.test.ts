// runs in CI
// time limit: 400 s
/** What a customer of the template `app` sees in Chromium, with the production server on four signers. */
import type { BrowserContext, Page, Route } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../src/lib/base/errors.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { bookingOn, CONFIRMED, cardOn, enterPassword, itemOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { BookingService } from './booking-service.js'

const PATIENCE_MS = 90_000
const UNAVAILABLE = 'We cannot reach the service right now.'
/** The last saw is beyond the first page of each list that has it. */
const TITLES = [...Array.from({ length: 60 }, (_, i) => `Circular saw ${i + 10}`), 'Scie égoïne (saw)']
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
      const page = await present(context.browser(), 'the browser').newPage({ viewport: { width: 390, height: 800 } })
      page.setDefaultTimeout(PATIENCE_MS)
      return page.on('pageerror', (error) => errors.push(error))
    }
    await work(await newPage(), newPage)
    assert.equal(errors, [])
  }
  return withChromium(serve, { offline: false, flags: [ONLY_LOOPBACK, '--ignore-certificate-errors'] })
}

async function browseAndBook(page: Page): Promise<void> {
  await signInAt(page, service.north.origin, 'ann')
  await expectItems(page, 50)
  await click(page, 'Load more')
  await expectItems(page, TITLES.length + 2)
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
  const tomorrow = await page.getByLabel('From').inputValue()
  await page.getByLabel('From').fill('2020-01-01')
  await page.getByText('from today on').waitFor()
  assert.ok(await book.isDisabled())
  await page.getByLabel('From').fill(tomorrow)
  await book.click()
  await page.getByText(CONFIRMED).waitFor()
  await page.getByText(CONFIRMED).waitFor({ state: 'detached' })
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
  await click(page, 'Delete my account')
  await page.locator('.welcome').getByText('Your account is deleted').waitFor()
}

async function meetOutage(page: Page, newPage: () => Promise<Page>): Promise<void> {
  const { origin } = service.north
  const [newcomer, owner] = [await newPage(), await newPage()]
  const details: string[] = []
  page.on('console', (message) => details.push(message.text()))
  await signInAt(page, origin, 'ann')
  await bookingOn(page, 'booked').waitFor()
  // A list that has not loaded before the outage stays loading, and never becomes out of date.
  await cardOn(page, 'Catalogue').getByText('✓ Verified').waitFor()
  await service.whileSignersAreDown(2, async () => {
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
}

if (chromiumPath === undefined || !hasOpenssl())
  skipped(3, 'no chromium or openssl on this machine', chromiumPath ? 'openssl' : 'chromium')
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

  test('every item can be reached and found, no booking begins in the past, and a notice goes away', () =>
    visit(browseAndBook))
  test('a contact needs a name and a real photo, which can be removed during a save, and a deletion is confirmed', () =>
    visit(editContactAndLeave))
  test('an outage shows one sentence that goes away, and a failed sign-in has a way back', () => visit(meetOutage))
}

test.run()
