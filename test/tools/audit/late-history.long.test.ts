// time limit: 300 s
/** A stored cluster of release 0.6.0, which has pruned its first epochs, begins a history. */
import assert from 'node:assert/strict'
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import { epochFileName } from '../../../src/lib/node/replica/history/epoch-file.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { unpackStoredCluster } from '../../stored-clusters.js'
import { until } from '../../until.js'

const cluster = new LiveCluster()
const folder = join(cluster.folder, 'history')
const fileOf = (head: string): string => join(folder, epochFileName(Number.parseInt(head, 10)))
const baseOf = (head: string): string => fileOf(head).replace('.epoch.gz', '.base.gz')
const audit = async (...flags: string[]) => (await cluster.here(['verify', 'history', folder, ...flags])).stdout
test.after(() => cluster.end())

async function closePeriod(account: string): Promise<string> {
  await cluster.tx(['open', account, '1'])
  const { epoch } = await cluster.document(['cluster', 'status'])
  // An epoch that ends within `base-every` of the last base gets none.
  await sleep(1100)
  await cluster.good(['cluster', 'renew'])
  let head = ''
  await until('the full head and its files', async () => {
    head = String((await cluster.document(['cluster', 'status']))['fullHead'])
    return Number.parseInt(head, 10) === epoch && [fileOf(head), baseOf(head)].every(existsSync)
  })
  return head
}

test('its later periods verify, also before and after a deleted file', async () => {
  unpackStoredCluster(7, 'default', join(cluster.home, 'clusters'))
  await cluster.good(['cluster', 'up', '--sink', `history:${folder},base-every=1s`])
  await cluster.good(['cluster', 'renew', '--retention', '1d'])
  const [first, second, lost, last] = [
    await closePeriod('a'),
    await closePeriod('b'),
    await closePeriod('c'),
    await closePeriod('d'),
  ]
  assert.match(await audit('--head', last), /^INCONCLUSIVE.*begins late.*--from/)
  assert.match(await audit('--from', first, '--key', 'acct:early0'), /^Valid:.*one version/s)
  rmSync(fileOf(lost))
  assert.match(await audit('--from', first, '--head', last), /^INCONCLUSIVE.*has a gap/)
  assert.match(await audit('--from', first, '--head', second), /^Valid:/)
  assert.match(await audit('--from', lost, '--head', last), /^Valid:/)
})

test.run()
