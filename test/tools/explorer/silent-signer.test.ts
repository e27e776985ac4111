// runs in CI
// time limit: 300 s
/** What the explorer and the commands say about seven signers, of which one is silent and two are then killed. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { openPayload } from '../../../src/lib/protocol/machines/ledger.js'
import { chromiumPath } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { act, formOf, OpenedExplorer } from './opened.js'
import { savePictures } from './pictures.js'

/** Work is overdue after three recovery timeouts. */
const OVERDUE_MS = 15_000
const HONEST = [0, 1, 2, 3, 4, 6]
const STOPS = 'The cluster stops unless signer 5 votes'

const explorer = new OpenedExplorer()
const { cluster } = explorer
/** Resolves when the copy of a transaction that the silent signer has proposed is overdue. */
let copyIsOverdue: Promise<void>

const textOf = async (page: Page, part: string) => (await page.locator(part).textContent()) ?? ''
const status = async () => (await cluster.musig(['cluster', 'status'])).stdout

if (chromiumPath === undefined) {
  skipped(3, 'no chromium on this machine (apt-get install chromium)', 'chromium')
} else {
  test.before(async () => {
    await cluster.good('cluster up -n 7 --pack 7 --tolerance 1/3 --byzantine 5:silent'.split(' '))
    const client = cluster.client()
    const open = (name: string) => client.prepare({ ...openPayload(name, 1), secretKey: new Uint8Array(32).fill(1) })
    try {
      const twice = await open('twice')
      await client.submit(twice, { to: 5, wait: 'none' })
      copyIsOverdue = sleep(OVERDUE_MS + 1000)
      await client.submit(twice, { to: 0 })
      let lap = 0
      await until('signer 5 is in doubt', async () => {
        lap++
        await Promise.all(HONEST.map(async (to) => client.submit(await open(`${lap}-${to}`), { to })))
        return (await status()).includes('besides signer 5')
      })
    } finally {
      client.close()
    }
    await explorer.listen()
  })
  test.after(() => explorer.end())

  test('the kill and the eviction that would stop the cluster say so, unlike those before them', () =>
    explorer.inBrowser(async (page) => {
      await page.goto(`${explorer.url}signer/6`)
      assert.match(await textOf(page, '#evict-consequence'), 'can lose no more signers')
      assert.match((await act(formOf(page, 'Kill'))).consequence, 'can lose no more signers')
      await page.goto(`${explorer.url}signer/4`)
      for (const name of ['Kill', 'Evict']) {
        await page.getByRole('button', { name, exact: true }).click()
        assert.match(await textOf(page, `.confirm.bad[aria-label=${name}]`), STOPS)
      }
      await savePictures(page, 'second-kill')
      await act(formOf(page, 'Kill'))
    }))

  test('a transaction that has succeeded is not said to wait for a quorum', async () => {
    await copyIsOverdue
    await explorer.inBrowser(async (page) => {
      await savePictures(page, 'idle')
      for (const text of [await textOf(page, '#health'), await status()]) {
        assert.not.match(text, /has waited|overdue/)
        assert.match(text, STOPS)
      }
    })
  })

  test('the stalled cluster claims no quorum', async () => {
    await cluster.good(['tx', 'open', 'late', '1', '--to', '0', '--wait', 'none'])
    await explorer.inBrowser(async (page) => {
      await page.getByRole('heading', { name: /^Stalled/ }).waitFor({ timeout: 60_000 })
      await savePictures(page, 'stalled')
      for (const text of [await textOf(page, '#health'), await status()]) {
        assert.match(text, STOPS)
        assert.not.match(text, /has a quorum/i)
      }
      assert.match(await textOf(page, '#health .stats'), /^Voting4 of 7/)
    })
  })
}

test.run()
