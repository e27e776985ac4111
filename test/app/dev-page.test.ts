// runs in CI
// time limit: 400 s
/** The template's page under `npm run dev`: in Chromium, with StrictMode and hot reloading, on four signers. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import type { Page, WebSocket } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { freePorts } from '../free-ports.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { bookingOn, CONFIRMED, cardOn, itemOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { endProcess } from './booking-service.js'

const PATIENCE_MS = 60_000
const MACHINE = 'src/machine/machine.ts'
const THROW = "throw new RangeError('a bug in cancel')"

/** While `losesResponses` is set, the page's requests reach the signers, but nothing comes back. */
const LOSSY_NETWORK = `{
  const { fetch } = window
  window.fetch = async (...args) => {
    const response = await fetch(...args)
    if (window.losesResponses && !response.url.startsWith(location.origin)) throw new TypeError('Failed to fetch')
    return response
  }
  window.WebSocket = class extends WebSocket {
    constructor(...args) {
      super(...args)
      this.addEventListener('message', (event) => window.losesResponses && event.stopImmediatePropagation())
    }
  }
}`

let project: BookingProject
let output = ''
const musig = (words: string) => project.run(`node node_modules/musig-paxos/bin/run.js ${words}`)
const timesPrinted = (text: string) => output.split(text).length - 1
const printed = (text: string, times = 1) =>
  until(
    () => `“${text}” is ${times} times in: ${output}`,
    () => timesPrinted(text) >= times,
    PATIENCE_MS,
  )

async function expectBookings(page: Page, count: number, card = 'Catalogue', success = CONFIRMED): Promise<void> {
  const feedback = cardOn(page, card)
    .getByRole('status')
    .filter({ hasText: /confirmed|succeeded|Refused|wrong|cannot/ })
  assert.is(await feedback.textContent(), success)
  await expectStoredBookings(page, count)
}

async function expectStoredBookings(page: Page, count: number): Promise<void> {
  await bookingOn(page)
    .nth(count - 1)
    .waitFor()
  assert.is((await musig('query in:public:item:drill --fresh --json')).match(/fromMs/g)?.length, count)
}

async function bookOnceEachTime(page: Page): Promise<void> {
  const button = itemOn(page, 'Hammer drill').getByRole('button')
  // Both clicks come before React can disable the button.
  await button.evaluate((element: HTMLElement) => [element.click(), element.click()])
  await expectBookings(page, 1)
  // The second half of this double click comes after the outcome.
  await button.dispatchEvent('click', { detail: 2 })
  await expectStoredBookings(page, 1)
  await button.dblclick()
  await expectBookings(page, 2)

  await page.evaluate('losesResponses = true')
  await button.click()
  await printed('[machine] booking drill', 3)
  await page.reload()
  await expectBookings(page, 3, 'Before the reload', 'It has succeeded.')
  assert.is(await cardOn(page, 'Catalogue').getByRole('status').textContent(), '')

  await page.evaluate('losesResponses = true')
  await button.click()
  await printed('[machine] booking drill', 4)
  await page.getByText('There is no answer yet').waitFor()
  await page.evaluate('losesResponses = false')
  await expectBookings(page, 4)
  assert.is(await page.evaluate('sessionStorage.length'), 0)
}

async function printOutputOnce(page: Page): Promise<void> {
  // The signer whose log is followed also searches for the keys of this transaction.
  const saw = '{"op":"addItem","id":"saw","shop":"north","title":"Saw","lateFee":1}'
  await musig(`tx submit '${saw}' --deps auto --as north-staff --to 0`)
  await bookingOn(page).first().getByRole('button', { name: 'Cancel' }).click()
  await page.getByText('Something has gone wrong on our side.').waitFor()
  await printed(`${MACHINE}:${project.read(MACHINE).split(THROW)[0]?.split('\n').length}:`)
  assert.equal(['booking drill', 'adding saw', 'RangeError: a bug in cancel'].map(timesPrinted), [4, 1, 1], output)
}

async function shareContact(page: Page): Promise<void> {
  await page.getByLabel('Name').fill('Ann')
  await page.getByLabel('Address').fill('1 Mill Lane')
  await page.getByRole('button', { name: 'Save' }).click()
  await page.getByText('Your contact is saved.').waitFor()
  await itemOn(page, 'Folding ladder').getByRole('button').click()
  const isCopied = () => project.run('grep -rl "1 Mill Lane" .musig/clusters/bookings/sealed/south').then(Boolean)
  await until('the lending shop has the contact', isCopied, PATIENCE_MS, 300)
}

async function reloadHot(page: Page, sockets: readonly WebSocket[]): Promise<void> {
  const openWatches = () => sockets.filter((socket) => socket.url().includes('/watch') && !socket.isClosed())
  // A new client would end the watches that the old one has leaked.
  let connections = 0
  page.on('request', (request) => request.url().endsWith('/musig/settings') && connections++)
  for (let i = 0; i < 10; i++) {
    project.edit('src/page/booking-list.tsx', 'Your bookings', `Your bookings ${i}`)
    await cardOn(page, `Your bookings ${i}`).getByText('Verified').waitFor()
  }
  await until('the lists are watched', () => openWatches().length > 0, PATIENCE_MS)
  // Watches share their sockets, so a leaked one shows only when all others have ended.
  project.edit('src/page/page.tsx', "{status === 'signed-in' &&", '{false &&')
  await until('no watch is left', () => openWatches().length === 0, PATIENCE_MS)
  assert.is(connections, 0)
}

async function visit(page: Page, origin: string): Promise<void> {
  const errors: string[] = []
  let sockets: WebSocket[] = []
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', (error) => errors.push(String(error)))
  page.on('websocket', (socket) => sockets.push(socket))
  page.on('framenavigated', () => (sockets = []))
  await page.addInitScript(LOSSY_NETWORK)
  await signInAt(page, origin, '<b>Ann')
  await page.getByRole('banner').filter({ hasText: 'North shop<b>Ann' }).waitFor()
  await bookOnceEachTime(page)
  await printOutputOnce(page)
  const button = bookingOn(page).first().getByRole('button', { name: 'Get proof' })
  const [download] = await Promise.all([page.waitForEvent('download'), button.click()])
  await download.saveAs(project.at('proof.json'))
  await shareContact(page)
  await reloadHot(page, sockets)
  assert.equal(errors, [])
}

/** `fetch` cannot set the header Host. */
async function statusFor(origin: string, host: string): Promise<number | undefined> {
  const [response] = (await once(get(`${origin}/main.tsx`, { headers: { host } }), 'response')) as [IncomingMessage]
  return response.resume().statusCode
}

async function verifyProof(): Promise<void> {
  const command = 'verify proof proof.json --manifest .musig/clusters/bookings/manifest.json --json'
  assert.match(await musig(command), /"valid": ?true.*Hammer drill/s)
  project.edit('proof.json', 'Hammer drill', 'Golden drill')
  assert.match(await musig(command).catch(String), /"valid": ?false/)
}

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine', 'chromium')
else
  test('each booking is made and printed once, hot reloads leak no watch, and a proof verifies offline', async () => {
    project = await BookingProject.create()
    // The rule against overlapping periods would hide a second booking.
    project.edit(MACHINE, 'period.fromMs < toMs &&', 'false &&')
    project.edit(MACHINE, 'overdue.set(toMs,', "console.log('booking', item.id)\noverdue.set(toMs,")
    project.edit(MACHINE, 'items.put(', "console.log('adding', item.id)\nitems.put(")
    project.edit(MACHINE, "end(booking, 'cancelled')", THROW)
    const ports = await freePorts(20)
    const port = ports.find((first) => ports.includes(first + 1) && ports.includes(first + 2))
    const origin = `http://localhost:${port}`
    const env = { ...project.env, PORT: `${port}` }
    const dev = spawn(process.execPath, ['dev/dev.js'], { cwd: project.folder, env })
    for (const stream of [dev.stdout, dev.stderr]) stream.on('data', (text) => (output += text))
    try {
      await printed('The shop north is at')
      assert.is((await fetch(`${origin}/@fs${project.home}/keys/north-login.json`)).status, 403)
      assert.equal([await statusFor(origin, 'localhost'), await statusFor(origin, 'other.example')], [200, 403])
      const options = { offline: false, flags: [ONLY_LOOPBACK] }
      await withChromium(async (browser) => visit(await browser.newPage(), origin), options)
      await endProcess(dev)
      await verifyProof()
    } finally {
      await endProcess(dev)
      project.remove()
    }
  })

test.run()
