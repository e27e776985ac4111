// runs in CI
// time limit: 300 s
/** The explorer of a real cluster of 31 signers in a browser, on a laptop and on a phone. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chromiumPath } from '../../package/chromium.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { OpenedExplorer } from './opened.js'
import { savePictures, WIDTHS } from './pictures.js'

const N = 31

/** Runs in the page, and counts the diagrams and tables that scroll sideways. */
const SCROLLING_PARTS = `[...document.querySelectorAll('.wide')]
  .filter((part) => part.checkVisibility() && part.scrollWidth > part.clientWidth + 1).length`

const explorer = new OpenedExplorer()
const { cluster } = explorer
test.after(() => explorer.end())

test('the overview, a transaction and a batch are complete and legible', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await cluster.good(['cluster', 'up', '-n', String(N), '--pack', String(N)])
  const submit = (...args: string[]) => cluster.tx([...args, '--timeout', '120000'])
  for (const name of ['alice', 'bob']) await submit('open', name, '100')
  const { txId, batchId } = await submit('transfer', 'alice', 'bob', '10')
  await explorer.listen()
  const pages = [
    { name: 'overview', path: '', shows: [`of ${N}`, txId.slice(0, 8), 'signer-30'] },
    { name: 'transaction', path: `tx/${txId}`, shows: ['Succeeded', 'on acct:bob', `of ${N} signers had voted`] },
    { name: 'batch', path: `batch/${batchId}`, shows: [`${N} signers`, 'vote: verified by the explorer'] },
  ]
  await explorer.inBrowser(async (page) => {
    for (const { name, path, shows } of pages) {
      await page.goto(explorer.url + path)
      const text = (await page.locator('main').textContent()) ?? ''
      for (const part of shows) assert.ok(text.includes(part), `the ${name} lacks “${part}”: ${text}`)
      await savePictures(page, name)
      const counted = /Votes counted: (\d+)/.exec(text)?.[1]
      if (name !== 'overview') assert.match((await page.locator('.outline p').textContent()) ?? '', `voted ${counted}`)
      assert.equal(await crowding(page, WIDTHS), [], name)
      await page.setViewportSize({ width: 1280, height: 800 })
      assert.is(await page.evaluate(SCROLLING_PARTS), 0, `on a laptop, the ${name} shows all signers without scrolling`)
    }
  })
})

test.run()
