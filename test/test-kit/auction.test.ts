// runs in CI
// time limit: 300 s
/** The auction example: its own tests, and its page in Chromium against a cluster. */
import { spawn, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { TestKit } from '../../src/lib/test-kit/test-kit.js'
import { LiveCluster } from '../commands/live-cluster.js'
import { freePorts } from '../free-ports.js'
import { chromiumPath, withChromium } from '../library/chromium.js'
import { examplePath } from '../library/documents.js'
import { longTest } from '../long-run.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'

test('the tests of the example pass', () => {
  const { status, stdout } = spawnSync(process.execPath, [examplePath('auction/auction.test.mjs')], {
    encoding: 'utf8',
  })
  assert.is(status, 0, stdout)
  assert.match(stdout, /pass 4\n/)
})

longTest('open-lots still works after 10,001 lots have been settled', async () => {
  const initialValues = examplePath('auction/initial-values.yaml')
  const kit = await TestKit.open(examplePath('auction/auction.mjs'), { initialValues })
  const offer = (lot: string) => kit.submit({ op: 'offer', user: 'sam', lot, seconds: 1 }, { as: 'sam' })
  for (let i = 0; i <= 10_000; i++) {
    offer(String(i).replace(/\d/g, (digit) => 'abcdefghij'.charAt(Number(digit))))
    assert.is(kit.advance(1000)[0]?.receipt.ok, true)
  }
  offer('vase')
  assert.equal(kit.query('open-lots'), ['vase'])
})

test('open-lots reads none of 10,001 settled lots', async () => {
  const lots = Array.from({ length: 10_001 }, (_, i) => [`lot:${i}`, { isSettled: true }])
  const kit = await TestKit.open(examplePath('auction/auction.mjs'), {
    initialValues: { ...Object.fromEntries(lots), feePercent: 5 },
  })
  kit.submit({ op: 'offer', user: 'sam', lot: 'vase', seconds: 1 }, { as: 'sam' })
  assert.equal(kit.query('open-lots'), ['vase'])
})

/** Reads with the page's own client. Returns whether the value is verified, or the error. */
function read(page: Page, path: string): Promise<boolean | string> {
  return page.evaluate(
    `import('./page.js').then(({ client }) => client.read('${path}', { timeoutMs: 60000 })).then((read) => read.verified, String)`,
  )
}

/** What a hostile script could try. */
const EXPORT_KEY = `new Promise((resolve) => {
  indexedDB.open('auction').onsuccess = ({ target: { result: database } }) => {
    database.transaction('keys').objectStore('keys').get('ann').onsuccess = ({ target }) => resolve(target.result)
    database.close()
  }
}).then(({ privateKey }) => crypto.subtle.exportKey('pkcs8', privateKey)).then(String, String)`

async function send(page: Page, field: string, value: number, outcome: string): Promise<void> {
  await page.getByLabel(field).fill(String(value))
  await page.getByLabel(field).press('Enter')
  await page.getByText(outcome).waitFor()
}

async function holdAuction(browser: BrowserContext, origin: string, serverLog: string): Promise<void> {
  const errors: string[] = []
  browser.setDefaultTimeout(90_000)
  browser.on('weberror', (error) => errors.push(String(error.error())))
  async function enter(page: Page, user: string, lot: string): Promise<void> {
    await page.goto(origin)
    await page.getByLabel('Your name').fill(user)
    await page.getByLabel('Password').fill(new RegExp(`of ${user} is (\\w+)`).exec(serverLog)?.[1] ?? 'bad')
    await page.getByLabel('Lot').fill(lot)
    await page.getByRole('button', { name: 'Watch' }).click()
  }
  const [ann, other] = [await browser.newPage(), await browser.newPage()]
  await enter(ann, 'ann', 'vase')
  await ann.getByText('Nobody offers vase yet.').waitFor()
  await enter(other, 'sam', 'vase')
  await send(other, 'Seconds', 3600, 'No bids yet.')
  await send(ann, 'Amount', 30, 'Your balance is 70.')
  await enter(other, 'bob', 'vase')
  await send(other, 'Amount', 40, 'bob leads with 40.')
  await ann.getByText('You were outbid on vase: bob bid 40.').waitFor()
  await ann.getByText('Your balance is 100.').waitFor()
  await send(ann, 'Amount', 35, 'Refused: the highest bid is 40.')
  await ann.getByText('Open lots: vase.').waitFor()
  for (const path of ['user:ann', 'lot:vase', 'lot:*', 'open-lots']) assert.is(await read(ann, path), true, path)
  for (const path of ['user:bob', 'user:*']) assert.match(String(await read(ann, path)), 'this user may not read')
  await enter(other, 'admin', 'vase')
  await other.getByText('wrong name or password').waitFor()
  await enter(other, 'sam', 'rug')
  await send(other, 'Seconds', 3600, 'No bids yet.')
  await ann.getByText('Open lots: rug, vase.').waitFor()
  await enter(other, 'sam', 'lamp')
  await send(other, 'Seconds', 1, 'Closed without a bid.')
  assert.not.match(await ann.content(), 'musig_token1_')
  assert.match(await ann.evaluate<string>(EXPORT_KEY), 'not extractable')
  await other.evaluate(`new Promise((resolve) => { indexedDB.deleteDatabase('auction').onsuccess = resolve })`)
  await enter(other, 'sam', 'vase')
  await other.getByText('Refused: the name sam belongs to someone else.').waitFor()
  assert.equal(errors, [])
}

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
else
  test('the page tells a bidder who was outbid, gets no other account, and shows a lot that its timer has settled', async () => {
    const cluster = new LiveCluster()
    const [folder, token] = [join(cluster.home, 'clusters', 'default'), join(cluster.folder, 'page.token')]
    const [port] = await freePorts(1)
    const origin = `http://localhost:${port}`
    let server: ReturnType<typeof spawn> | undefined
    try {
      await cluster.good(['keys', 'gen', '--kind', 'client', '--name', 'admin', '--insecure'])
      await cluster.good([
        ...['cluster', 'up', '-n', '4', '--pack', '4', '--tolerance', '1/3', '--retention', '1d'],
        ...['--machine', examplePath('auction/auction.mjs')],
        ...['--initial-values', examplePath('auction/initial-values.yaml')],
      ])
      const access = ['--role', 'user', '--origin', origin, '--file', join(folder, 'access.json'), '--out', token]
      await cluster.good(['access', 'add', 'page', ...access])
      const args = [examplePath('web-client/serve.mjs'), folder, token, String(port), examplePath('auction')]
      server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
      let log = ''
      server.stdout?.on('data', (data) => {
        log += data
      })
      await until('the server listens', () => log.includes(origin))
      for (const { url } of JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8')).signers)
        await until('the origin is known', async () => (await fetch(`${url}/healthz`, { headers: { origin } })).ok)
      await cluster.good(['access', 'credentials', '--token-file', token, '--as', 'admin'])
      const authorization = `Bearer ${readFileSync(join(cluster.folder, 'page.0.credential'), 'utf8').trim()}`
      const [{ url }] = JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8')).signers
      const statusOf = async (path: string) =>
        (await fetch(`${url}/api/query?path=${path}`, { headers: { authorization } })).status
      assert.equal([await statusOf('open-lots'), await statusOf('user:*')], [200, 403])
      await withChromium((browser) => holdAuction(browser, origin, log), { offline: false })
    } finally {
      server?.kill()
      await cluster.end()
    }
  })

test.run()
