// time limit: 240 s
/**
 * A stored cluster adopts a retention period, and its commands keep working while the epoch
 * advances by itself.
 */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { longTest } from '../long-run.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

const folder = (...path: string[]) => join(cluster.home, 'clusters', 'default', ...path)

const good = (...args: string[]) => cluster.document(args)

let accounts = 0

/** Submits transactions until the signers have started this many epochs. Returns the last id. */
async function advance(epochs: number): Promise<string> {
  const epochNow = async () => Number((await good('cluster', 'status'))['epoch'])
  const wanted = (await epochNow()) + epochs
  for (;;) {
    const isThere = (await epochNow()) >= wanted
    const { txId } = await good('tx', 'open', `account-${accounts++}`, '1')
    if (isThere) return String(txId)
    await new Promise((resolve) => setTimeout(resolve, 500))
  }
}

test('a period is a duration or off', async () => {
  for (const period of ['0s', '5', '1.5s', '3651d'])
    await cluster.refused(['cluster', 'up', '--retention', period], 2, 'BAD_INPUT', /is not a retention period/)
})

test('a cluster without retention adopts it, and then starts epochs without an operator', async () => {
  assert.is((await good('cluster', 'up', '-n', '3'))['retentionSeconds'], null)
  await good('tx', 'open', 'alice', '100')
  await cluster.refused(['cluster', 'up', '--retention', '3s'], 2, 'BAD_INPUT', /cluster renew --retention 3s/)
  await good('cluster', 'renew', '--retention', '3s')
  assert.match((await cluster.musig(['cluster', 'status'])).stdout, /^Retention 3s: /m)
  await cluster.refused(['cluster', 'renew', '--retention', 'off'], 2, 'BAD_INPUT', /cannot be turned off/)
  const certificate = join(cluster.folder, 'certificate.json')
  await good('tx', 'show', await advance(2), '--certificate', certificate)
  assert.is((await good('verify', 'cert', certificate))['valid'], true)
})

longTest('approvals outlive automatic epochs, whose manifests are not saved', async () => {
  const proposal = join(cluster.folder, 'proposal.json')
  await good('manifest', 'propose', '--retention', '1h', '--out', proposal)
  const approvals = [0, 1, 2].map((signer) => join(cluster.folder, `approval-${signer}.json`))
  for (const [signer, out] of approvals.entries())
    await good('manifest', 'approve', proposal, '--keys', folder('signers', `${signer}`), '--out', out)
  await advance(1)
  await good('manifest', 'change', proposal, ...approvals, '--out', join(cluster.folder, 'next.json'))
  assert.is((await good('cluster', 'status'))['retentionSeconds'], 3600)
  await good('tx', 'open', 'bob', '100')
  assert.is(readdirSync(folder()).filter((name) => /^manifest-\d+\.json$/.test(name)).length, 2)
})

test.run()
