// runs in CI
// time limit: 300 s
/** The auction example: its own tests, and its page in Chromium against a cluster. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { BrowserContext, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../commands/live-cluster.js'
import { freePorts } from '../free-ports.js'
import { chromiumPath, withChromium } from '../library/chromium.js'
import { examplePath } from '../library/documents.js'
import { skipped } from '../skip.js'
import { until } from '../until.js'

test('the tests of the example pass', () => {
  const { status, stdout } = spawnSync(process.execPath, [examplePath('auction/auction.test.mjs')], {
    encoding: 'utf8',
  })
  assert.is(status, 0, stdout)
  assert.match(stdout, /pass 3\n/)
})

async function send(page: Page, field: string, value: number, outcome: string): Promise<void> {
  await page.getByLabel(field).fill(String(value))
  await page.getByLabel(field).press('Enter')
  await page.getByText(outcome).waitFor()
}

async function holdAuction(browser: BrowserContext, origin: string): Promise<void> {
  const errors: string[] = []
  browser.setDefaultTimeout(90_000)
  browser.on('weberror', (error) => errors.push(String(error.error())))
  async function enter(page: Page, user: string, lot: string): Promise<void> {
    await page.goto(origin)
    await page.getByLabel('Your name').fill(user)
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
  await enter(other, 'sam', 'lamp')
  await send(other, 'Seconds', 1, 'Closed without a bid.')
  assert.equal(errors, [])
}

if (chromiumPath === undefined) skipped(1, 'no chromium on this machine (apt-get install chromium)')
else
  test('the page tells a bidder who was outbid, and shows a lot that its timer has settled', async () => {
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
      const access = ['--origin', origin, '--file', join(folder, 'access.json'), '--out', token]
      await cluster.good(['access', 'add', 'page', ...access])
      const args = [examplePath('web-client/serve.mjs'), folder, token, String(port), examplePath('auction')]
      server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
      if (server.stdout) await once(server.stdout, 'data')
      for (const { url } of JSON.parse(readFileSync(join(folder, 'cluster.json'), 'utf8')).signers)
        await until('the origin is known', async () => (await fetch(`${url}/healthz`, { headers: { origin } })).ok)
      await withChromium((browser) => holdAuction(browser, origin), { offline: false })
    } finally {
      server?.kill()
      await cluster.end()
    }
  })

test.run()
