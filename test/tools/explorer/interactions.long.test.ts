/**
 * Everything that the explorer’s forms can do to a cluster, used with a keyboard in a browser, on a
 * real cluster.
 */
// time limit: 300 s
import type { Locator, Page } from 'playwright-core'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../../src/lib/tools/explorer/explorer-server.js'
import { chromiumPath } from '../../package/chromium.js'
import { skipped } from '../../skip.js'
import { act, formOf, OpenedExplorer, signIn } from './opened.js'

const explorer = new OpenedExplorer()
test.before(() => explorer.start())
test.after(() => explorer.end())

const DESTRUCTIVE = /^(Kill|Pause|Evict|Make it Byzantine|Cut|Partition|Delete)/

/** Fills in the form that has this button and presses Enter, as a keyboard user would. */
async function use(page: Page, label: string, values: Record<string, string> = {}): Promise<string> {
  const form = formOf(page, label)
  for (const [field, value] of Object.entries(values)) {
    if ((await form.locator('select').count()) > 0) await form.getByLabel(field).selectOption(value)
    else await form.getByLabel(field).fill(value)
  }
  const command = (await form.locator('code').textContent()) ?? ''
  const { consequence } = await act(form)
  assert.is(consequence !== '', DESTRUCTIVE.test(label), `${label} asks first only if it is destructive`)
  return command
}

test('keyboard focus and form selections are preserved when the page is redrawn', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await explorer.inBrowser(async (page) => {
    const staysFocused = async (part: Locator) => {
      await part.focus()
      await page.evaluate("document.querySelector('#content').className = 'old'")
      await page.locator('.old').waitFor({ state: 'detached' })
      assert.is(await part.and(page.locator(':focus')).count(), 1, String(part))
    }
    await staysFocused(page.locator('.wide').last())
    await staysFocused(page.locator('main a[href$="/signer/3"]').first())
    await page.goto(`${explorer.url}signer/3`)
    await page.getByLabel('strategy').selectOption('equivocate')
    await staysFocused(page.getByRole('button', { name: 'Make it Byzantine' }))
    assert.is(await page.getByLabel('strategy').inputValue(), 'equivocate')
  })
})

test('every action that a page offers works, and matches the command shown beside it', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  await explorer.inBrowser(async (page) => {
    const commands: string[] = []
    const overview = async () => {
      if (page.url() !== explorer.url) await page.goto(explorer.url)
    }
    const change = async (label: string, values: Record<string, string>, shows: string) => {
      commands.push(await use(page, label, values))
      await page.getByText(shows).first().waitFor({ timeout: 60_000 })
    }
    await change('Open an account', { account: 'carol', amount: '7' }, 'account carol')
    await overview()
    await change('Transfer', { from: 'left', to: 'carol', amount: '2' }, 'to carol amount 2')
    await overview()
    await change('Delay a link', { from: '0', to: '1', delay: '20' }, 'link 0 → 1: 20 ms late')
    await change('Cut a link', { from: '0', to: '1' }, 'link 1 → 0: 20 ms late, 100 % lost')
    await change('Partition the network', { groups: '0-2/3' }, 'partitioned: 0-2 / 3')
    await page.getByRole('heading', { name: 'No quorum: signer 3 is partitioned' }).waitFor({ timeout: 60_000 })
    await use(page, 'Heal the network')
    await page.getByText('partitioned: 0-2').waitFor({ state: 'detached', timeout: 60_000 })
    await page.goto(`${explorer.url}signer/3`)
    await change('Pause', {}, 'not responding')
    await change('Resume', {}, 'ready')
    await change('Make it Byzantine', { strategy: 'equivocate' }, 'ready')
    await overview()
    await page.getByText('attack strategy: equivocate').waitFor()
    await page.goto(`${explorer.url}signer/3`)
    await change('Make it Byzantine', { strategy: 'none' }, 'ready')
    await change('Kill', {}, 'not responding')
    await change('Restart', {}, 'ready')
    await page.goto(`${explorer.url}signer/0`)
    await change('Evict', {}, 'evicted in epoch 1')
    await overview()
    await change('Admit a new signer', {}, 'epoch 2')
    assert.equal(commands, [
      'musig tx open carol 7',
      'musig tx transfer left carol 2',
      'musig cluster link 0 1 --delay 20',
      'musig cluster link 0 1 --loss 1',
      'musig cluster partition 0-2/3',
      'musig cluster pause 3',
      'musig cluster resume 3',
      'musig cluster restart 3 --byzantine equivocate',
      'musig cluster restart 3 --byzantine none',
      'musig cluster kill 3',
      'musig cluster restart 3',
      'musig cluster evict 0',
      'musig cluster admit',
    ])
  })
})

test('documents have their own forms, and the shown commands name a non-default cluster', async () => {
  if (chromiumPath === undefined)
    return skipped(1, 'no chromium on this machine (apt-get install chromium)', 'chromium')
  const { cluster } = explorer
  const other = ['--cluster', 'papers']
  await cluster.good(['cluster', 'up', '-n', '1', '--machine', 'documents', ...other])
  const papers = new Explorer({ home: cluster.home, cluster: 'papers' }, loadCrypto())
  try {
    const opened = await papers.listen()
    await explorer.inBrowser(async (page) => {
      const change = async (label: string, values: Record<string, string>, shows: string) => {
        await signIn(page, opened)
        const command = await use(page, label, values)
        await page.getByRole('link', { name: 'Show the result' }).click()
        await page.getByText('Raw payload').click()
        await page.locator('pre', { hasText: shows }).waitFor()
        return command
      }
      assert.equal(
        [
          await change('Put a document', { id: '1', document: '{"title":"two words"}' }, '"op":"put"'),
          await change('Change a document', { id: '1', patch: '{"title":null}' }, '"op":"patch"'),
          await change('Delete a document', { id: '1' }, '"op":"delete"'),
        ],
        [
          `musig tx put 1 '{"title":"two words"}' --cluster papers`,
          `musig tx patch 1 '{"title":null}' --cluster papers`,
          'musig tx delete 1 --cluster papers',
        ],
      )
    }, opened)
  } finally {
    papers.close()
    await cluster.musig(['cluster', 'rm', ...other])
  }
})

test.run()
