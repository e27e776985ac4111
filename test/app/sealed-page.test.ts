// runs in CI
// time limit: 400 s
/**
 * A contact and a photo of 10 MiB in Chromium, with three shops on four signers, all over TLS. Each search
 * for their bytes must find another marker in the same place, which shows that it could find them.
 */
import { createHash, randomBytes } from 'node:crypto'
import { copyFileSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { ClassicLevel } from 'classic-level'
import type { Browser, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Sealed } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import { present } from '../../src/lib/base/errors.js'
import { hasOpenssl } from '../node/replica/sinks/own-authority.js'
import { noServer, PostgresServer } from '../node/replica/sinks/postgres-server.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { bookingOn, CONFIRMED, cardOn, enterPassword, itemOn, ONLY_LOOPBACK, signInAt } from './booking-browser.js'
import { BookingProject } from './booking-project.js'
import { BookingService, type Shop, secretKeyOf } from './booking-service.js'
import { codeOf } from './notes-kit.js'

const PATIENCE_MS = 60_000
const newMarker = () => randomBytes(12).toString('hex')
const markers = { contact: newMarker(), photo: newMarker(), unsealed: newMarker(), westsOwn: newMarker() }
const errors: string[] = []
const urls = new Set<string>()
let project: BookingProject
let service: BookingService
let database: PostgresServer

const musig = (words: string) => project.run(`MUSIG_CLUSTER=audited node node_modules/musig-paxos/bin/run.js ${words}`)
const click = (page: Page, name: string) => page.getByRole('button', { name }).click()
const accountOn = async (page: Page) => present(await page.locator('#account').textContent(), 'an account')

/** Returns the names of the markers that occur as text, in hex, or in Base64 at any offset. */
function markersIn(contents: readonly (Buffer | string)[]): string[] {
  return Object.entries(markers).flatMap(([name, text]) => {
    const forms = [text, Buffer.from(text).toString('hex'), ...[0, 1, 2].map((at) => btoa(text.slice(at, at + 21)))]
    return forms.some((form) => contents.some((content) => content.includes(form))) ? [name] : []
  })
}

async function contentsOf(folder: string): Promise<Buffer[]> {
  const paths = readdirSync(folder, { recursive: true }).map((name) => join(folder, String(name)))
  const files = paths.filter((path) => statSync(path).isFile())
  const contents: Buffer[] = files.map((path) =>
    path.endsWith('.gz') ? gunzipSync(readFileSync(path)) : readFileSync(path),
  )
  // LevelDB compresses its tables.
  for (const path of files.filter((file) => file.endsWith('/CURRENT'))) {
    const level = new ClassicLevel<Buffer, Buffer>(dirname(path), { keyEncoding: 'buffer', valueEncoding: 'buffer' })
    contents.push(...(await level.iterator().all()).flat())
    await level.close()
  }
  return contents
}

async function untilKept(byShop: Record<string, string[]>): Promise<void> {
  for (const [shop, names] of Object.entries(byShop)) {
    const isKept = async () => markersIn(await contentsOf(project.at(`sealed/${shop}`))).join() === names.join()
    await until(`${shop} keeps exactly [${names}]`, isKept, PATIENCE_MS, 300)
  }
}

async function submitAsStaff(shop: string, operation: string, input: object): Promise<void> {
  const options = { timeoutMs: PATIENCE_MS, secretKey: secretKeyOf(`${shop}-staff`) }
  assert.is(codeOf(await new AppClient(service.client(), { dataVersion: 1 }).submit(operation, input, options)), 'ok')
}

async function signIn(browser: Browser, { origin }: Shop, name: string): Promise<Page> {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 375, height: 700 } })
  page.setDefaultTimeout(PATIENCE_MS)
  page.on('pageerror', (error) => errors.push(String(error)))
  page.on('dialog', (dialog) => dialog.accept())
  page.on('websocket', (socket) => urls.add(socket.url()))
  page.on('request', (request) => request.resourceType() === 'fetch' && urls.add(request.url()))
  await signInAt(page, origin, name)
  return page
}

async function saveContact(page: Page, address: string, buffer?: Buffer, feedback = 'Your contact is saved.') {
  await page.getByLabel('Name').fill('A customer')
  await page.getByLabel('Address').fill(address)
  if (buffer) await page.getByLabel('Photo').setInputFiles({ name: 'me.png', mimeType: 'image/png', buffer })
  await click(page, 'Save')
  await page.getByText(feedback).waitFor()
}

async function expectPhoto(page: Page, photo: Buffer): Promise<void> {
  await page.getByAltText('Portrait').waitFor()
  const digest = await page.evaluate<number[]>(`document.images[0].decode().then(async () => {
    const bytes = await (await fetch(document.images[0].src)).arrayBuffer()
    return [...new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))]
  })`)
  assert.equal(digest, [...createHash('sha256').update(photo).digest()])
}

/** Returns the references of the contact and the photo. */
async function share(ann: Page, clerk: Page): Promise<Sealed[]> {
  const photo = Buffer.alloc(10 * 2 ** 20, markers.photo)
  photo.set(await ann.locator('.brand').screenshot())
  await saveContact(ann, markers.contact, Buffer.alloc(16 * 2 ** 20 + 1), 'at most 16 MiB')
  await saveContact(ann, markers.contact, photo)
  await ann.reload()
  await expectPhoto(ann, photo)
  await ann.locator(`input[value="${markers.contact}"]`).waitFor()
  await untilKept({ north: ['contact', 'photo'], south: [] })

  await itemOn(ann, 'Folding ladder').getByRole('button').click()
  await ann.getByText(CONFIRMED).waitFor()
  await untilKept({ south: ['contact', 'photo'] })
  await submitAsStaff('south', 'setStaff', { member: await accountOn(clerk), isStaff: true })
  await cardOn(clerk, 'Borrowers').getByText(markers.contact).waitFor()
  await click(clerk, 'Show photo')
  await expectPhoto(clerk, photo)
  const member = Object(await service.client().query(`in:${await accountOn(ann)}:member`, { fresh: true }))
  return [member.contact, member.photo]
}

async function searchMirror(): Promise<void> {
  const mirror = async () => JSON.stringify(await database.query('SELECT * FROM musig_state'))
  await until(
    'the mirror has the booking',
    async () => (await mirror()).includes('booking.borrowers'),
    PATIENCE_MS,
    200,
  )
  assert.equal(markersIn([await mirror()]), ['unsealed'])
}

async function erase(ann: Page): Promise<void> {
  const account = await accountOn(ann)
  const isLinked = async () => (await contentsOf(project.at('sealed/north'))).some((bytes) => bytes.includes(account))
  await click(ann, 'Delete my account')
  await ann.getByText('Refused: cancel your bookings').waitFor()
  await click(ann, 'Cancel')
  await untilKept({ south: [], north: ['contact', 'photo'] })
  await click(ann, 'Remove photo')
  await ann.getByText('Your photo is removed.').waitFor()
  await untilKept({ north: ['contact'] })
  await click(ann, 'Delete my account')
  await untilKept({ north: [], south: [], west: ['westsOwn'] })
  await until('the pseudonym is gone', async () => !(await isLinked()), PATIENCE_MS, 300)

  await ann.getByRole('link', { name: 'Sign in' }).click()
  await enterPassword(ann, 'ann')
  assert.is.not(await accountOn(ann), account)
  await ann.getByText('You have no bookings yet.').waitFor()
  assert.equal([await bookingOn(ann).count(), await ann.getByLabel('Address').inputValue()], [0, ''])
}

async function serveCustomers(browser: Browser): Promise<void> {
  const { north, south } = service
  const west = present(service.shops[2], 'the third shop')
  await submitAsStaff('north', 'addItem', { id: 'saw', shop: 'north', title: markers.unsealed, lateFee: 1 })
  await saveContact(await signIn(browser, west, 'walt'), markers.westsOwn)
  const ann = await signIn(browser, north, 'ann')
  const values = await share(ann, await signIn(browser, south, 'sue'))
  const [delivered, refused] = [
    ['delivered', 'delivered'],
    ['NOT_FOUND', 'NOT_FOUND'],
  ]
  for (const [holder, partner] of [
    [north, south],
    [south, north],
  ] as const) {
    assert.equal(await service.askAsPartner(partner, holder, values), delivered)
    assert.equal(await service.askAsPartner(west, holder, values), refused)
  }
  assert.equal(markersIn(await contentsOf(project.at('sealed/west'))), ['westsOwn'])
  await searchMirror()
  await erase(ann)
  for (const holder of service.shops)
    assert.equal(await service.askAsPartner(holder === north ? south : north, holder, values), refused)
  assert.equal(errors, [])
  assert.equal(
    [...urls].filter((url) => !/^(https|wss|blob):/.test(url)),
    [],
  )
}

/** A history gets an epoch's file only when that epoch ends. */
async function closeEpoch(): Promise<void> {
  const { signers, tokenFile } = JSON.parse(readFileSync(service.clusterFile, 'utf8'))
  writeFileSync(
    project.at('api.json'),
    JSON.stringify(signers.map(({ url }: { url: string }, index: number) => ({ index, url }))),
  )
  const manifest = join(dirname(service.clusterFile), 'manifest.json')
  await musig(`cluster connect audited --manifest ${manifest} --addresses api.json --token-file ${tokenFile}`)
  await musig('manifest propose --renew --out renewal.json')
  for (const [i, { key }] of service.signers.entries()) copyFileSync(key, join(project.home, `keys/signer-${i}.json`))
  await musig('manifest approve renewal.json --all')
  await musig('manifest change renewal.json renewal.*.json')
}

async function auditAndSearchSigners(): Promise<void> {
  await closeEpoch()
  let verdict = ''
  for (const [i] of service.signers.entries()) {
    const isValid = async () => {
      verdict = await musig(`verify history history-${i}`).catch(String)
      return /^Valid(?!,)/m.test(verdict)
    }
    await until(() => `the history is valid: ${verdict}`, isValid, PATIENCE_MS, 1000)
  }
  await service.stopProcesses()
  for (const [i, { store, log }] of service.signers.entries()) {
    const history = await contentsOf(project.at(`history-${i}`))
    for (const [place, contents] of Object.entries({ store: await contentsOf(store), history, log }))
      assert.equal(markersIn(contents), ['unsealed'], `the ${place} of signer ${i}`)
    assert.is(log.filter((line) => line.includes('an attempt to book')).length, 1)
  }
  assert.match(service.serverOutput, 'The shop west is at https:')
  assert.match(service.serverOutput, 'The store is audited. Accounts without a pseudonym: 0')
  assert.equal(markersIn([service.serverOutput]), [])
}

const noDatabase = noServer()
if (chromiumPath === undefined) skipped(1, 'no chromium on this machine', 'chromium')
else if (!hasOpenssl()) skipped(1, 'there is no openssl on this machine', 'openssl')
else if (noDatabase) skipped(1, noDatabase, 'postgres')
else
  test('only two shops ever have a contact and a photo, and after their erasure the history is valid', async () => {
    project = await BookingProject.create()
    database = await PostgresServer.start()
    const sinksOf = (i: number) => [
      `history:${project.at(`history-${i}`)}`,
      ...(i === 0 ? [`${database.url()},content=state`] : []),
    ]
    service = new BookingService(project, { hasProxies: true, sinksOf })
    try {
      project.edit('initial-values.yaml', 'issuers:\n', 'issuers:\n  west: !publicKey west-login\n')
      // Even an application that logs its rows must reveal nothing that is sealed.
      for (const [line, logged] of [
        ['requireStaff(sender, item.shop)', 'item.title'],
        ['const { ref, fromMs, toMs } = input', "'an attempt to book', JSON.stringify(memberOf(account))"],
      ] as const)
        project.edit('src/machine/machine.ts', line, `console.log(${logged})\n${line}`)
      await project.run('node build.js')
      await service.start(4, ['north', 'south', 'west'])
      const options = { offline: false, flags: ['--ignore-certificate-errors', ONLY_LOOPBACK] }
      await withChromium((context) => serveCustomers(present(context.browser(), 'the browser')), options)
      await auditAndSearchSigners()
    } finally {
      await service.stop()
      await database.remove()
      project.remove()
    }
  })

test.run()
