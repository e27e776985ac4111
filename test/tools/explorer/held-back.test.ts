// runs in CI
/** The overview in a browser while batches are held back: it names a signer only for a cost that is its own. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { disruptionOf } from '../../../src/lib/tools/cluster/status/disruption-of-cluster.js'
import type { Overview } from '../../../src/lib/tools/explorer/cluster-data-source.js'
import { overviewPage } from '../../../src/lib/tools/explorer/overview-page.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { savePictures } from './pictures.js'
import { sampleOverview } from './sample-cluster.js'

const NAMED = /holding back the batches of signer 0|Shutting a signer out|, held back/g

/** All seven signers report that other batches have waited this long for those of signer 0. */
function waitingForSignerZero(holdUpMs: number, withholding: number[]): Overview {
  const sample = sampleOverview(7)
  const rootUsage = [{ signer: 0, heldBackFor: 'hold-up', holdUpMs, recentHoldUpMs: holdUpMs }]
  const reports = sample.reports.map((report) => ({
    ...report,
    status: report.status && Object.assign({}, report.status, { rootUsage }),
  }))
  const faults = { ...sample.faults, withholding }
  return { ...sample, reports, faults: { ...faults, disruption: disruptionOf(sample.status, reports, faults) } }
}

test('a signer is not named for a wait that load or a silent signer may have caused', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await withChromium(async (browser) => {
    const page = await browser.newPage()
    const textOf = async (overview: Overview) => {
      await page.setContent(overviewPage(overview, []).replace(/<script.*?<\/script>/s, ''))
      return (await page.locator('#content').textContent()) ?? ''
    }
    // The first wait is that of a real `cluster provoke`.
    for (const overview of [waitingForSignerZero(4250, []), waitingForSignerZero(60_000, [5])]) {
      const text = await textOf(overview)
      assert.equal(text.match(NAMED), null)
      assert.match(text, 'Load or any signer can cause that')
    }
    await savePictures(page, 'held-back')
    assert.is((await textOf(waitingForSignerZero(60_000, []))).match(NAMED)?.length, 3, 'its own cost is named')
  })
})

test.run()
