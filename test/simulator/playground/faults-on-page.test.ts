// runs in CI
/** The interactive page in a browser: a lost quorum, errors in the settings, and many signers on a phone. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { playPage } from '../../../src/lib/tools/explorer/playground-page.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { savePictures } from '../../tools/explorer/pictures.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-play-'))
const file = join(folder, 'musig.html')
writeFileSync(file, playPage())
test.after(() => rmSync(folder, { recursive: true, force: true }))

/** Opens a run on a phone. */
async function onPhone(address: string, work: (page: Page) => Promise<void>): Promise<void> {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const page = await browser.newPage()
    await page.setViewportSize({ width: 390, height: 660 })
    await page.goto(`${pathToFileURL(file)}#${address}`)
    await work(page)
  })
}

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true })

async function select(page: Page, signer: number): Promise<void> {
  await button(page, new RegExp(`^Signer ${signer}`)).click()
  await page.getByRole('heading', { name: `Signer ${signer}` }).waitFor()
}

test('two signers are cut off in turn, the quorum is lost, and an error in the settings is on the screen', () =>
  onPhone('seed=1', async (page) => {
    for (const signer of [1, 2]) {
      await select(page, signer)
      await button(page, 'Cut its links').click()
      await button(page, 'Restore all links').waitFor()
    }
    await page.getByText('No quorum: the largest connected group has 3 of 5 signers').waitFor()

    await page.getByText('Settings', { exact: true }).click()
    await page.getByLabel('Signers', { exact: true }).fill('many')
    await button(page, 'Start a new run').click()
    assert.is(await page.getByRole('alert').textContent(), '“Signers” must be a whole number from 1 to 255, not “many”')
    const { y = -1 } = (await page.getByRole('alert').boundingBox()) ?? {}
    assert.ok(y >= 0 && y < 660, `the error is at ${y}`)
    await savePictures(page, 'settings')
  }))

test('with one of five signers silent and another killed, three votes count, and the page says why it waits', () =>
  onPhone('seed=1', async (page) => {
    await select(page, 3)
    await page.getByLabel('Attack strategy').selectOption('silent')
    await button(page, 'Make it Byzantine').click()
    await select(page, 4)
    await button(page, 'Kill it').click()
    await select(page, 0)
    // Play at the highest speed.
    for (let i = 0; i < 5; i++) await page.keyboard.press('+')
    await button(page, 'Submit').click()
    await page.getByRole('log').getByText('has timed out').first().waitFor()
    await savePictures(page, 'silent-and-killed')
    const batch = (await page.locator('.batch').first().textContent()) ?? ''
    assert.match(batch, '3 of 5 votes arrived')
    assert.match(batch, 'It needs 4, and lacks signer 3 (Byzantine) and signer 4 (down)')
    assert.match((await page.locator('#network').textContent()) ?? '', /No quorum: .*signer 3 does not vote/)
  }))

test('on a phone, 31 signers have their numbers in a circle and in a tree', () =>
  onPhone('seed=1&n=31&do=0/submit/0/alice/a', async (page) => {
    await button(page, 'Step').click()
    await page.getByText('Signer 0 proposes T1').waitFor()
    for (const arrangement of ['Tree', 'Circle']) {
      await button(page, arrangement).click()
      await savePictures(page, `31-${arrangement}`)
      assert.equal(await crowding(page, [390]), [], arrangement)
      assert.is(await page.locator('.signer span.unseen').count(), 0, arrangement)
    }
  }))

test.run()
