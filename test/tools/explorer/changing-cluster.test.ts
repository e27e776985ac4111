// runs in CI
/** The explorer in a browser while a signer is evicted, the cluster stops and is replaced, and the explorer restarts. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../../src/lib/tools/explorer/explorer-server.js'
import { chromiumPath } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { until } from '../../until.js'
import { act, formOf, OpenedExplorer, signIn } from './opened.js'
import { savePictures } from './pictures.js'

const explorer = new OpenedExplorer()
const { cluster } = explorer
/** With a seed, the cluster that replaces this one has the same id. */
const up = () => cluster.up('ledger', ['--seed', 'same'])

test.before(async () => {
  await up()
  await explorer.listen()
})
test.after(() => explorer.end())

test('an evicted signer is linked on the overview, and found by its name', async () => {
  await cluster.good(['cluster', 'evict', '3'])
  assert.match(await explorer.read('/'), /Evicted:.{0,20}href="\/signer\/3"/)
  assert.match(await explorer.read('/search?q=signer-3'), 'evicted in epoch 1')
})

if (chromiumPath === undefined) {
  skipped(2, 'no chromium on this machine (apt-get install chromium)', 'chromium')
} else {
  test('a new tab restarts a signer while all signers are down', async () => {
    await cluster.good(['cluster', 'down'])
    await explorer.inBrowser(async (page, browser) => {
      await savePictures(page, 'down')
      const tab = await browser.newPage()
      await tab.goto(`${explorer.url}signer/1`)
      await savePictures(tab, 'signer-down')
      assert.ok(await tab.getByRole('button', { name: 'Restart' }).isVisible())
      assert.not.match((await tab.locator('main').textContent()) ?? '', /Proved: nothing|Suspected: nobody/)
      assert.is((await act(formOf(tab, 'Restart'))).message, 'Signer 1 was restarted.')
    })
  })

  test('after a restart of the explorer, an old tab asks for the new address and changes nothing', async () => {
    const start = () => new Explorer({ home: cluster.home, cluster: 'default' }, loadCrypto())
    const [first, second] = [start(), start()]
    const opened = await first.listen(0)
    try {
      await explorer.inBrowser(async (old, browser) => {
        first.close()
        await signIn(await browser.newPage(), await second.listen(Number(new URL(opened).port)))
        await old.bringToFront()
        const form = formOf(old, 'Heal the network')
        await form.getByRole('button').click()
        assert.match((await form.locator('[role=status].bad').textContent()) ?? '', /open the new address/i)
        await old.locator('#stopped', { hasText: 'Open the new address' }).waitFor()
        await savePictures(old, 'old-tab')
      }, opened)
    } finally {
      for (const one of [first, second]) one.close()
    }
  })
}

test('the charts start again when the cluster is replaced', async () => {
  const hasCurve = async () => /class="area" d="M/.test(await explorer.read('/'))
  await cluster.good(['cluster', 'rm'])
  await up()
  await until('a curve is drawn', hasCurve)
  await cluster.good(['cluster', 'rm'])
  await up()
  assert.not.ok(await hasCurve())
})

test.run()
