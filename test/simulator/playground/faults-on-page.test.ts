// runs in CI
/** The interactive page in a browser: cutting off several signers, and errors in the settings. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { playPage } from '../../../src/lib/tools/explorer/playground-page.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'

const folder = mkdtempSync(join(tmpdir(), 'musig-play-'))
const file = join(folder, 'musig.html')
writeFileSync(file, playPage())
test.after(() => rmSync(folder, { recursive: true, force: true }))

test('two signers are cut off in turn, the quorum is lost, and an error in the settings is on the screen', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const page = await browser.newPage()
    await page.setViewportSize({ width: 390, height: 660 })
    await page.goto(`${pathToFileURL(file)}#seed=1`)
    const button = (name: string | RegExp) => page.getByRole('button', { name })
    for (const signer of [1, 2]) {
      await button(new RegExp(`^Signer ${signer}`)).click()
      await page.getByRole('heading', { name: `Signer ${signer}` }).waitFor()
      await button('Cut its links').click()
      await button('Restore all links').waitFor()
    }
    await page.getByText('No quorum: the largest connected group has 3 of 5 signers').waitFor()

    await page.getByText('Settings', { exact: true }).click()
    await page.getByLabel('Signers', { exact: true }).fill('1000')
    await button('Start a new run').click()
    await page.getByRole('alert').getByText('n is 1000').waitFor()
    const { y = -1 } = (await page.getByRole('alert').boundingBox()) ?? {}
    assert.ok(y >= 0 && y < 660, `the error is at ${y}`)
  })
})

test.run()
