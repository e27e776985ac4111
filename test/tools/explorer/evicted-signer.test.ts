// runs in CI
// time limit: 300 s
/** The explorer keeps the page of a faulty signer after its eviction, with its key and its evidence. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chromiumPath } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { OpenedExplorer } from './opened.js'

const explorer = new OpenedExplorer()
const { cluster } = explorer
test.after(() => explorer.end())

test('an open page loses its buttons when its signer is evicted, and keeps the evidence', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await cluster.good('cluster up -n 5 --pack 5 --tolerance 1/3 --byzantine 3:equivocate'.split(' '))
  await cluster.good(['cluster', 'provoke', '--until-proof'])
  await explorer.listen()
  await explorer.inBrowser(async (page) => {
    await page.goto(`${explorer.url}signer/3`)
    const kill = page.getByRole('button', { name: 'Kill', exact: true })
    await kill.waitFor()
    await cluster.good(['cluster', 'evict', '3'])
    await page.getByText(/^evicted in epoch \d+$/).waitFor()
    assert.not.ok(await kill.isVisible())
    const file = await page.locator('#faults a[href*="/evidence/"]').first().getAttribute('href')
    assert.is((await page.request.get(new URL(file ?? '', explorer.url).href)).status(), 200)
  })
})

test.run()
