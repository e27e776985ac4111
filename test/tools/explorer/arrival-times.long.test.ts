/** `tx why`, `inspect order` and the explorer's transaction page on a real cluster with fair order. */
// time limit: 300 s
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { ArrivalTimes } from '../../../src/lib/inspect/arrivals/arrival-times.js'
import { overlaps, readSvg } from '../../inspect/read-svg.js'
import { chromiumPath } from '../../package/chromium.js'
import { complaints } from '../../package/complaints.js'
import { crowding } from '../../package/crowding.js'
import { skipped } from '../../skip.js'
import { waitAtNode } from '../../wait-at-node.js'
import { OpenedExplorer } from './opened.js'

const explorer = new OpenedExplorer()
const { cluster } = explorer
/** Three transactions on one key, each in a batch of its own. */
const txIds: string[] = []
/** The first transactions of a cluster can be slow on a busy machine. */
const PATIENT = ['--timeout', '60000']

test.before(async () => {
  await cluster.up('ledger', ['--order', 'fair'])
  for (const args of [
    ['open', 'left', '10'],
    ['transfer', 'left', 'right', '1'],
    ['transfer', 'left', 'right', '2'],
  ]) {
    if (txIds.length === 1) await cluster.tx(['open', 'right', '10', ...PATIENT])
    txIds.push((await cluster.tx([...args, ...PATIENT])).txId)
  }
  await explorer.listen()
})
test.after(() => explorer.end())

test('tx why and inspect order give the same arrival times, and a batch id still shows the votes', async () => {
  const [, txId = '', next = ''] = txIds
  // Wait until the queried signer has the next transaction too.
  const client = cluster.client()
  await waitAtNode(client, next, 0).finally(() => client.close())
  const why = await cluster.document(['tx', 'why', txId, '--from', '0'])
  const times = why['arrivalTimes'] as ArrivalTimes
  assert.equal([times.transaction.txId, times.after?.txId], [txId, next])
  assert.equal((why['details'] as string[]).slice(0, 2), times.sentences)
  assert.equal((await cluster.document(['inspect', 'order', txId, '--from', '0']))['arrivalTimes'], times)
  for (const command of ['tx why', 'inspect order'])
    assert.match((await cluster.good([...command.split(' '), txId])).stdout, /^ *watermark │┄+$/m)
  const svg = readSvg((await cluster.good(['inspect', 'order', txId, '--svg', '-'])).stdout)
  assert.match(svg.titles[0] ?? '', /^Arrival of /)
  assert.equal(overlaps(svg), [])
  assert.match((await cluster.good(['inspect', 'order', times.transaction.batchId])).stdout, /^Order of \d+ batch/m)
})

if (chromiumPath === undefined) {
  skipped(
    1,
    'no chromium on this machine: the arrival times were not shown in one (apt-get install chromium)',
    'chromium',
  )
} else {
  test('the transaction page shows the arrival times, accessibly and unclipped', async () => {
    await explorer.inBrowser(async (page) => {
      await page.goto(`${explorer.url}tx/${txIds[1]}`)
      await page.getByRole('img', { name: /^Arrival of / }).waitFor()
      await page.getByText(/^Exact times/).click()
      await page.getByRole('cell', { name: /^watermark\s/ }).waitFor()
      assert.equal(await complaints(page), [])
      assert.equal(await crowding(page), [])
      await page.getByText('Its neighbours').getByRole('link').last().click()
      await page.waitForURL(`**/tx/${txIds[2]}`)
    })
  })
}

test.run()
