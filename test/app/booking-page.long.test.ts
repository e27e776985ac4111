// time limit: 600 s
/** The booking system in Chromium, on four signers over TLS, with the customers of two shops. */
import { randomBytes } from 'node:crypto'
import type { Browser, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Account, App } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import { toHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { ticketFor } from '../../src/lib/client/issue-tickets.js'
import { nodeEd25519 } from '../../src/lib/system/crypto/ed25519.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { bookingOn, CONFIRMED, enterPassword, itemOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { BookingService, type Shop, secretKeyOf } from './booking-service.js'
import { codeOf, failureOf } from './notes-kit.js'

const FLAGS = ['--ignore-certificate-errors', ONLY_LOOPBACK]
const patient = { timeoutMs: 60_000 }
const errors: string[] = []
const signerUrls = new Set<string>()

/** What a hostile script could try. */
const EXPORT_KEY = `new Promise((resolve) => {
  indexedDB.open('musig').onsuccess = ({ target: { result: database } }) => {
    database.transaction('keys').objectStore('keys').getAll().onsuccess = ({ target }) => resolve(target.result[0])
    database.close()
  }
}).then(({ privateKey }) => crypto.subtle.exportKey('pkcs8', privateKey)).then(String, String)`

async function accountOn(page: Page): Promise<Account> {
  return (await page.locator('#account:not(:empty)').textContent()) as Account
}

async function newDevice(browser: Browser, { origin }: Shop, name: string): Promise<Page> {
  const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage()
  page.setDefaultTimeout(90_000)
  page.on('pageerror', (error) => errors.push(String(error)))
  page.on('websocket', (socket) => signerUrls.add(socket.url()))
  await signInAt(page, origin, name)
  return page
}

async function book(page: Page, title: string, outcome: string): Promise<void> {
  await itemOn(page, title).getByRole('button').click()
  await page.getByText(outcome).waitFor()
}

const signedOut = (page: Page) => page.getByText('to borrow a tool').waitFor()
const userOf = (account: Account) => account.slice(0, account.indexOf('@'))

/** South's login server uses its key and its token in every way that names Ann. */
async function lieAbout(ann: Account, annsKey: string, service: BookingService): Promise<void> {
  const { token } = service.south
  function clientOf(secretKey: Uint8Array): AppClient<App> {
    const fetchTicket = (publicKey: string) => ticketFor(token, { publicKey, account: ann })
    return new AppClient(service.client({ secretKey, fetchTicket }), { dataVersion: 1 })
  }
  const secretKey = new Uint8Array(randomBytes(32))
  const device = toHex(nodeEd25519.publicKey(secretKey))
  const [issuer, eve] = [clientOf(secretKeyOf('south-login')), clientOf(secretKey)]
  const send = async (op: string, input: object) =>
    codeOf(await issuer.submit(`account.${op}`, { signedInAtMs: Date.now(), atMs: Date.now(), ...input }, patient))
  for (const op of ['enrol', 'forget', 'ban']) assert.is(await send(op, { account: ann, device }), 'NOT_ISSUER')
  assert.is(codeOf(await eve.submit('cancel', { ref: 'any' }, patient)), 'SIGNED_OUT')
  const namesake = `${userOf(ann)}@south`
  assert.is(await send('enrol', { account: namesake, device: annsKey }), 'KEY_REFUSED')
  assert.is(await send('enrol', { account: namesake, device }), 'ok')
  for (const app of [issuer, eve])
    for (const path of [`in:${ann}:booking:*100`, `in:${ann}:member`, 'in:*', 'account:north:*', `device:${annsKey}`])
      assert.match(await failureOf(() => app.client.query(path, patient)), 'may not read', path)
  const [booking] = (
    await new AppClient(service.client(), { dataVersion: 1 }).list('booking', [ann], { ...patient, fresh: true })
  ).rows
  assert.is(codeOf(await eve.submit('cancel', booking, patient)), 'NO_BOOKING')
}

async function serveCustomers(browser: Browser, service: BookingService): Promise<void> {
  const { north, south } = service
  const laptop = await newDevice(browser, north, 'ann')
  const phone = await newDevice(browser, north, 'ann')
  const bob = await newDevice(browser, south, 'bob')
  const ann = await accountOn(laptop)
  assert.is(await accountOn(phone), ann)
  assert.match(await accountOn(bob), /@south$/)
  assert.match(await laptop.evaluate<string>(EXPORT_KEY), 'not extractable')

  await book(phone, 'Hammer drill', CONFIRMED)
  await bookingOn(laptop, 'Hammer drill').waitFor()
  await book(bob, 'Hammer drill', 'Refused: the item is taken in that period.')
  await book(bob, 'Folding ladder', CONFIRMED)
  await bookingOn(bob, 'Folding ladder').waitFor()
  for (const page of [laptop, bob]) assert.is(await bookingOn(page).count(), 1)
  await bob.getByLabel('Search').fill('Dri')
  await itemOn(bob, 'Folding ladder').waitFor({ state: 'detached' })
  const press = { id: 'press', shop: 'north', title: '<b>Drill</b> press', lateFee: 1 }
  await new AppClient(service.client(), { dataVersion: 1 }).submit('addItem', press, {
    ...patient,
    secretKey: secretKeyOf('north-staff'),
  })
  await bob.getByText(press.title).waitFor()

  const [, phonesDevice] = await north.issuer.devicesOf(userOf(ann))
  await lieAbout(ann, present(phonesDevice, 'the phone').publicKey, service)
  await laptop.reload()
  await bookingOn(laptop, 'booked').waitFor()
  assert.is((await north.issuer.devicesOf(userOf(ann))).length, 2)

  await laptop.getByRole('link', { name: 'Sign out all others' }).click()
  await enterPassword(laptop, 'ann')
  await bookingOn(laptop, 'booked').waitFor()
  await signedOut(phone)
  assert.is(await bookingOn(phone).count(), 0)
  await book(laptop, 'Drill</b> press', CONFIRMED)
  await bookingOn(laptop, 'press').waitFor()
  assert.is(await bookingOn(laptop, 'booked').count(), 2)
  assert.is(await bookingOn(phone, 'press').count(), 0)
  await phone.reload()
  await signedOut(phone)

  await north.issuer.ban(userOf(ann))
  await signedOut(laptop)
  await laptop.getByRole('link', { name: 'Sign in' }).click()
  await enterPassword(laptop, 'ann')
  await signedOut(laptop)
  await bookingOn(bob, 'booked').getByRole('button', { name: 'Cancel' }).click()
  await bookingOn(bob, 'cancelled').waitFor()
  await bob.getByRole('button', { name: 'Sign out' }).click()
  await signedOut(bob)
}

if (chromiumPath === undefined || !hasOpenssl())
  skipped(1, 'no chromium or openssl on this machine', chromiumPath ? 'openssl' : 'chromium')
else
  test('nobody reads or acts as another, after a lost device, a ban, and the lies of a login server', async () => {
    const project = await BookingProject.create()
    const service = new BookingService(project)
    try {
      await project.run('node build.js')
      await service.start(4, ['north', 'south'])
      await withChromium((context) => serveCustomers(present(context.browser(), 'the browser'), service), {
        offline: false,
        flags: FLAGS,
      })
      assert.equal(errors, [])
      assert.ok(signerUrls.size > 0 && [...signerUrls].every((url) => url.startsWith('wss://')))
    } finally {
      await service.stop()
      project.remove()
    }
  })

test.run()
