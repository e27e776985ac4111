/** A recording of a real cluster, as one page that replays each transaction in a browser. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { LiveCluster } from '../../commands/live-cluster.js'
import { chromiumPath, withChromium } from '../../package/chromium.js'
import { skipped } from '../../skip.js'

const cluster = new LiveCluster()
const file = join(cluster.home, 'recorded.html')
/** A payload that would end the element that it is in, and run a script. */
const PAYLOAD = '</script><script>globalThis.hurt=1</script>'

test.before(async () => {
  await cluster.up('append')
  await cluster.tx(['submit', 'first', '--deps', 'a'])
  await cluster.tx(['submit', PAYLOAD, '--deps', 'a'])
})
test.after(() => cluster.end())

test('the latest transactions are written into one page, with their markup escaped', async () => {
  const { code, stderr } = await cluster.musig(['explorer', '--out', file, '--last', '2'])
  assert.is(code, 0, stderr)
  assert.not.match(readFileSync(file, 'utf8'), /<script>globalThis\.hurt/)
})

if (chromiumPath === undefined) {
  skipped(1, 'no chromium on this machine: the recording was not opened in one (apt-get install chromium)', 'chromium')
} else {
  test('the transactions are replayed completely and in order, and cannot be modified', () =>
    withChromium(async (browser) => {
      const page = await browser.newPage()
      const said: string[] = []
      page.on('console', (message) => said.push(message.text()))
      page.on('pageerror', (error) => said.push(String(error)))
      await page.goto(pathToFileURL(file).href)
      await page.getByRole('heading', { name: 'Recorded: default' }).waitFor()
      // A recording on a busy machine is long, and the default speed would stretch it to minutes.
      await page.getByRole('combobox', { name: 'Speed' }).selectOption({ label: '500 ms per second' })
      await page.getByRole('button', { name: 'Play', exact: true }).click()
      await page.getByText('Content: first').waitFor()
      await page.getByText(`Content: ${PAYLOAD}`).waitFor()
      await page.getByText('Idle: no messages').waitFor()
      assert.is(await page.getByText('executed by 4 of 4').count(), 2)
      assert.is(await page.getByRole('button', { name: 'Submit' }).count(), 0)
      assert.equal([await page.evaluate('globalThis.hurt'), said], [undefined, []])
    }))
}

test.run()
