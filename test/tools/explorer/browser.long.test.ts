/**
 * The explorer in a browser, on a real cluster. Every page is usable with a keyboard and a screen
 * reader, verifies what it shows, and is not controlled by untrusted text or other sites.
 */
// time limit: 600 s
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chromiumPath } from '../../package/chromium.js'
import { complaints } from '../../package/complaints.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { OpenedExplorer } from './opened.js'

/** A signer whose name would run a script. */
const SIGNER = '</title><script>globalThis.hurt=1</script>'

const explorer = new OpenedExplorer()
const { cluster } = explorer
test.before(() => explorer.start())
test.after(() => explorer.end())

if (chromiumPath === undefined) {
  skipped(
    3,
    'no chromium on this machine: the explorer’s pages were not used in one (apt-get install chromium)',
    'chromium',
  )
} else {
  test('in every view untrusted text stays text, nothing is clipped, and the accessibility checker finds nothing', async () => {
    await cluster.good(['cluster', 'admit', '--force', '--name', SIGNER])
    const { txId } = await cluster.tx(['transfer', 'left', 'right', '3'])
    const { signers } = await cluster.document(['cluster', 'status'])
    const named = (signers as { index: number; name: string }[]).find(({ name }) => name === SIGNER)
    await explorer.inBrowser(async (page) => {
      const views: [path: string, shows: string][] = [
        ['', 'Latest transactions'],
        [`tx/${txId}`, 'transfer left right 3'],
        ['transactions', 'transfer from left to right amount 3'],
        ['search?q=lef', 'on keys that start with “acct:lef”'],
        ['key/acct:left', '"balance"'],
        [`signer/${named?.index}`, SIGNER],
        [`search?q=${encodeURIComponent(SIGNER)}`, SIGNER],
        ['search?q=left', 'Key acct:left'],
        ['nowhere', 'there is no page'],
      ]
      for (const [path, shows] of views) {
        await page.goto(explorer.url + path)
        assert.ok((await page.locator('main').textContent())?.includes(shows), `${path} shows ${shows}`)
        assert.is(await page.locator('main :is(img, script, title:not(svg title))').count(), 0, path)
        // Open every fold and question. The page must keep them open when it refreshes.
        await page.evaluate(`for (const part of document.querySelectorAll('details, .confirm'))
          Object.assign(part, { open: true, hidden: false })`)
        assert.equal(await complaints(page), [], path)
        assert.equal(await crowding(page), [], path)
      }
    })
  })

  test('a transaction’s page verifies its receipt and its certificate itself, and shows the votes as they came in', async () => {
    const { txId } = await cluster.tx(['transfer', 'left', 'right', '1'])
    await explorer.inBrowser(async (page) => {
      await page.goto(`${explorer.url}tx/${txId}`)
      await page.getByText(/^✓ Position and receipt verified in this browser, .* signers signed them/).waitFor()
      await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
      await page.getByRole('button', { name: 'Copy the transaction id' }).click()
      assert.is(await page.evaluate('navigator.clipboard.readText()'), txId)
      await page.getByText('Decision and certificate').click()
      await page.getByText(/^✓ The batch was decided: .* does not cover positions or receipts/).waitFor()
      const slider = page.getByLabel('Votes over time')
      await slider.press('Home')
      await page.getByText(/^0 ms: [0-3] of [45] signers had voted/).waitFor()
      await slider.press('End')
      await page.getByText(/: ([45]) of \1 signers had voted/).waitFor()
      // A certificate that was modified in transit must not verify.
      await page.route('**/certificate/*', async (route) => {
        const answer = await route.fetch()
        const certificate = (await answer.text()).replace(/"signature":"./, '"signature":"0')
        await route.fulfill({ response: answer, body: certificate })
      })
      await page.reload()
      await page.getByText('Decision and certificate').click()
      await page.getByText(/^✗ The certificate/).waitFor()
      // Neither must a modified receipt, nor the valid proof of another transaction.
      const other = await cluster.tx(['transfer', 'left', 'right', '2'])
      const [own, others] = await Promise.all([txId, other.txId].map((id) => explorer.read(`proof/${id}`)))
      for (const [body, reason] of [
        [own?.replace('\\"ok\\":true', '\\"ok\\":false'), 'its signature does not verify'],
        [others, 'it proves another result than this page shows'],
      ]) {
        await page.route('**/proof/*', (route) => route.fulfill({ body: body ?? '' }))
        await page.reload()
        await page.getByText(new RegExp(`^✗ The proof of the receipt is invalid: .*${reason}`)).waitFor()
      }
    })
  })

  test('the keyboard reaches everything, and a page loads nothing from other origins', async () => {
    let asked = 0
    const elsewhere = createServer((_, response) => {
      asked++
      response.end()
    })
    await new Promise<void>((resolve) => elsewhere.listen(0, '127.0.0.1', resolve))
    const there = `http://127.0.0.1:${(elsewhere.address() as AddressInfo).port}/`
    try {
      await explorer.inBrowser(async (page) => {
        const usable =
          'main :is(a, button:not(.confirm *), input:not([type=hidden]), select, summary), header :is(a, button, input)'
        const count = await page.locator(usable).count()
        const reached = new Set<string>()
        for (let i = 0; i < 2 * count; i++) {
          await page.keyboard.press('Tab')
          const at = await page.evaluate(
            `[...document.querySelectorAll(${JSON.stringify(usable)})].indexOf(document.activeElement)`,
          )
          if (at !== -1) reached.add(String(at))
        }
        assert.is(reached.size, count)
        await page.evaluate(`(async () => {
          const add = (name, more) => document.body.append(Object.assign(document.createElement(name), more))
          add('script', { src: '${there}script' })
          add('link', { rel: 'stylesheet', href: '${there}style' })
          add('img', { src: '${there}image' })
          add('iframe', { src: '${there}frame' })
          await fetch('${there}data', { mode: 'no-cors' }).catch(() => undefined)
          await new Promise((resolve) => setTimeout(resolve, 500))
        })()`)
        assert.is(asked, 0)
      })
      assert.is((await fetch(there)).status, 200, 'the other server would have answered')
    } finally {
      elsewhere.close()
    }
  })
}

test.run()
