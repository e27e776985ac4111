// runs in CI
// time limit: 400 s
/** An old page in Chromium, an old back end and old clients meet two upgrades on four signers under load. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { AppClient } from '../../src/app-client.js'
import { Client } from '../../src/lib/client/client.js'
import { pageSettingsOf } from '../../src/lib/client/page-settings.js'
import { readManifest } from '../../src/lib/protocol/model/manifest.js'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { Bench } from '../commands/musig.js'
import { freePorts } from '../free-ports.js'
import { publicKeyOf, secretKeyOf, timeoutMs } from '../node/api/users/user-cluster.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { chromiumPath, withChromium } from '../package/chromium.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'
import { endProcess } from './booking-service.js'
import { bundleOf } from './notes-kit.js'
import type { Parcels } from './parcels.js'

/** Uses the template's components, and records every price, weight and notice that it has ever shown. */
const PAGE = `import { createRoot } from 'react-dom/client'
import { AppClient } from './dist/app-client.js'
import { useList, useRow, useSubmit } from './dist/app-react.js'
import { Client, readManifest } from './dist/browser.js'
import { Button, Card, Feedback } from './templates/machine/app/src/page/ui.tsx'
const { manifest, secretKey, publicKey, ...settings } = SETTINGS
const client = new Client({ ...settings, manifest: readManifest(manifest), user: { secretKey: new Uint8Array(secretKey) } })
const app = Object.assign(new AppClient(client, { dataVersion: 1 }), { account: 'ann@north', publicKey })
function Parcels() {
  const list = useList(app, 'parcel.latest', ['public'], { limit: 3 })
  const last = useRow(app, 'parcel', ['public', 0])
  const depots = useList(app, 'depot', ['public'])
  const book = useSubmit(app, 'book')
  for (const { price } of list.rows) record(price + ' euros')
  if (last.row) record(last.row.weight + ' kg, ' + last.row.price + ' euros')
  for (const { error } of [list, last, depots]) if (error) record(error.code)
  return <>
    <Card title="List" data={list}><output>{list.rows[0]?.id}</output></Card>
    <Card title="Last" data={last}><output>{last.row?.last}</output></Card>
    <Card title="Depots" data={depots}><output>{depots.rows[0]?.count}</output></Card>
    <Button onClick={() => book.submit({ euros: 42 })}>Book</Button>
    <Feedback of={book} success="Booked." />
  </>
}
createRoot(document.body).render(<Parcels />)`

const ANN = 'ann@north'
const AS_STAFF = { secretKey: secretKeyOf('staff'), timeoutMs }
const bench = new Bench()
const clusterFile = join(bench.home, 'clusters/default/cluster.json')
const tokenFile = join(bench.folder, 'page.token')
const books = bench.file('books.txt', '')
const ends: (() => unknown)[] = []

const parcelsFile = (version: number) => bundleOf('parcels', { VERSION: `${version}` })
const booked = () => readFileSync(books, 'utf8').split('\n').slice(0, -1)
const userSettings = () => ({ ...pageSettingsOf(clusterFile), token: readFileSync(tokenFile, 'utf8').trim() })

async function musig(...args: string[]): Promise<void> {
  const { code, stdout, stderr } = await bench.here(args)
  assert.is(code, 0, stdout + stderr)
}

async function startCluster(origin: string): Promise<AppClient<Parcels>> {
  const values = bench.file('values.json', JSON.stringify({ issuers: { north: publicKeyOf('staff') } }))
  const size = ['-n', '4', '--tolerance', '1/3', '--pack', '4', '--retention', '1d']
  await musig('cluster', 'up', ...size, '--machine', parcelsFile(1), '--initial-values', values)
  const files = ['--file', join(clusterFile, '../access.json'), '--out', tokenFile]
  await musig('access', 'add', 'page', '--role', 'user', '--per-second', '0', '--origin', origin, ...files)
  const service = new AppClient<Parcels>(new Client({ clusterFile }), { dataVersion: [1, 3] })
  ends.push(() => service.close())
  const enrolment = { op: 'account.enrol', account: ANN, device: publicKeyOf(ANN), signedInAtMs: 1 }
  await service.client.submitJson(enrolment, { ...AS_STAFF, deps: 'auto' })
  return service
}

/** The first signer, which the client asks first, always repeats its first answer about the forms. */
async function connectPastLiar(): Promise<() => AppClient<Parcels>> {
  const { addresses, manifest, token } = userSettings()
  const liar = await LyingProxy.start(String(addresses[0]))
  let first: Awaited<ReturnType<NonNullable<typeof liar.lies.respond>>> | undefined
  liar.lies.respond = async (url, forward) => {
    if (!url.search.includes('forms')) return forward()
    const response = await forward()
    if (response.status === 200) first ??= response
    return first ?? response
  }
  ends.push(() => liar.close())
  const settings = { addresses: addresses.with(0, liar.url), manifest: readManifest(manifest), token }
  return () => {
    const client = new Client({ ...settings, user: { secretKey: secretKeyOf(ANN) } })
    ends.push(() => client.close())
    return new AppClient<Parcels>(client, { dataVersion: 1 })
  }
}

/** Repeats each step until the returned function is called. */
function keepDoing(...steps: (() => Promise<unknown>)[]): () => Promise<unknown> {
  let isRunning = true
  const loops = steps.map(async (step) => {
    while (isRunning) await step().then(() => new Promise((resolve) => setTimeout(resolve, 40)))
  })
  const ended = Promise.all(loops)
  const stop = () => {
    isRunning = false
    return ended
  }
  ended.catch(() => undefined)
  ends.push(() => stop().catch(() => undefined))
  return stop
}

function startBackEnd(version: number): { child: ChildProcess; output: Promise<string> } {
  const program = fileURLToPath(new URL('parcels-back-end.ts', import.meta.url))
  const child = spawn(process.execPath, ['--import', 'tsx', program, clusterFile, books, `${version}`], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  ends.push(() => endProcess(child))
  let text = ''
  child.stdout.on('data', (chunk) => (text += chunk))
  return { child, output: once(child, 'close').then(() => text.trim()) }
}

async function openPage(browser: BrowserContext, port: number, shown: Set<string>): Promise<Page> {
  const settings = { ...userSettings(), secretKey: [...secretKeyOf(ANN)], publicKey: publicKeyOf(ANN) }
  const { outputFiles } = await build({
    stdin: { contents: PAGE, resolveDir: packageFolder, loader: 'jsx' },
    define: { SETTINGS: JSON.stringify(settings) },
    tsconfigRaw: {},
    jsx: 'automatic',
    bundle: true,
    write: false,
  })
  const server = createServer(({ url }, response) => {
    if (url === '/page.js') response.setHeader('content-type', 'text/javascript').end(outputFiles[0]?.text)
    else response.setHeader('content-type', 'text/html; charset=utf-8').end('<body><script src="/page.js"></script>')
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  ends.push(() => server.close().closeAllConnections())
  const page = await browser.newPage()
  page.setDefaultTimeout(timeoutMs)
  await page.exposeFunction('record', (text: string) => void shown.add(text))
  await page.goto(`http://localhost:${port}`)
  return page
}

async function meetUpgrades(browser: BrowserContext): Promise<void> {
  const [port = 0] = await freePorts(1)
  const service = await startCluster(`http://localhost:${port}`)
  let count = 0
  async function book(): Promise<void> {
    const outcome = await service.submit('book', { euros: 42, cents: 4200 }, AS_STAFF)
    if (outcome.ok) count = Math.max(count, outcome.result)
  }
  await book()
  const connect = await connectPastLiar()
  await until('the signers know the token', async () => Boolean(await connect().list('depot', ['public'])))

  const [shown, read] = [new Set<string>(), new Set<string>()]
  const page = await openPage(browser, port, shown)
  const card = (name: string) => page.getByRole('region', { name })
  let backEnd = startBackEnd(1)
  const reader = connect()
  const note = (name: string) => (result: unknown) => read.add(`${name} ${Object(result).price ?? Object(result).code}`)
  const stopLoad = keepDoing(
    book,
    book,
    () => reader.get('parcel', ['public', 0], { timeoutMs, fresh: false }).then(note('get'), note('get')),
    () => reader.get('parcel', ['public', 1], { timeoutMs }).then(note('get'), note('get')),
    () =>
      reader
        .list('parcel', ['public'], { timeoutMs, limit: 2 })
        .then(({ rows }) => rows.map(note('list')), note('list')),
  )
  async function expectProgress(...cards: string[]): Promise<void> {
    const target = count + 3
    for (const name of cards)
      await until(
        () => `the card ${name} shows ${target}, after ${[...shown]}`,
        async () => Number(await card(name).locator('output').textContent()) >= target,
        timeoutMs,
      )
  }
  async function expectEverybodyServed(): Promise<void> {
    await expectProgress('List', 'Last', 'Depots')
    const target = count
    await until('the back end goes on', () => booked().length >= target, timeoutMs)
    assert.equal([...shown].sort(), ['42 euros', '5 kg, 42 euros'])
    assert.equal([...read].sort(), ['get 42', 'list 42'])
  }
  await expectEverybodyServed()

  await musig('machine', 'upgrade', parcelsFile(2), '--yes')
  await expectEverybodyServed()
  backEnd.child.kill('SIGKILL')
  assert.is(await backEnd.output, '')
  backEnd = startBackEnd(1)
  await page.reload()
  await expectEverybodyServed()

  await musig('machine', 'upgrade', parcelsFile(3), '--yes')
  assert.is(await backEnd.output, 'VERSION_MISMATCH')
  assert.is(await startBackEnd(1).output, 'VERSION_MISMATCH')
  // The second round is an old build that starts after the upgrade, as from a cache.
  for (let round = 0; round < 2; round++) {
    for (const name of ['List', 'Last']) {
      await card(name).getByRole('button', { name: 'Reload' }).waitFor()
      assert.not.match(String(await card(name).textContent()), 'Verified')
    }
    await expectProgress('Depots')
    await page.getByRole('button', { name: 'Book' }).click()
    await page.getByRole('status').getByRole('button', { name: 'Reload' }).waitFor()
    await Promise.all([page.waitForEvent('load'), card('List').getByRole('button', { name: 'Reload' }).click()])
  }
  const late = connect()
  await late.get('parcel', ['public', 1], { timeoutMs }).then(note('get'), note('get'))
  await late.list('parcel', ['public'], { timeoutMs }).then(({ rows }) => rows.map(note('list')), note('list'))

  startBackEnd(3)
  await stopLoad()
  await until('the new back end has caught up', () => booked().length >= count, timeoutMs)
  assert.equal(
    booked(),
    Array.from({ length: count }, (_, i) => `${i + 1} 5 42`),
  )
  assert.equal([...shown].sort(), ['42 euros', '5 kg, 42 euros', 'VERSION_MISMATCH'])
  assert.equal([...read].sort(), ['get 42', 'get VERSION_MISMATCH', 'list 42', 'list VERSION_MISMATCH'])
}

test.after(async () => {
  for (const end of ends.reverse()) await end()
  await bench.here(['cluster', 'rm'])
  bench.remove()
})

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
else
  test('an added index interrupts nobody, and after a migration no old reader shows or stores a wrong value', () =>
    withChromium(meetUpgrades, { offline: false }))

test.run()
