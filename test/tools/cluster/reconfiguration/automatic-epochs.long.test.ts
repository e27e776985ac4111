// time limit: 600 s
/** Operators reconfigure real signers that start garbage-collection epochs every few seconds. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../../src/lib/client/client.js'
import type { SignerSetChange } from '../../../../src/lib/tools/cluster/reconfiguration/reconfigure-local-cluster.js'
import { jsonOf } from '../../../commands/musig.js'
import { until } from '../../../until.js'
import { bench, cluster } from '../reconfiguration-fixture.js'
import { DocumentLoad } from './document-load.js'

const folder = join(bench.home, 'clusters', 'default')

async function manifest(...args: string[]): Promise<Record<string, unknown>> {
  const outcome = await bench.musig(['manifest', ...args, '--json'])
  assert.is(outcome.code, 0, outcome.stdout + outcome.stderr)
  return jsonOf(outcome)
}

test.after(async () => {
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

test('approvals outlast automatic epochs, and a replacement starts from a snapshot and votes', async () => {
  await cluster('up', '-n', '6', '--pack', '3', '--machine', 'documents', '--retention', '3s')
  const client = new Client({ clusterFile: join(folder, 'cluster.json') })
  const load = new DocumentLoad(client, await client.manifest())
  async function awaitEpochs(count: number): Promise<void> {
    const epochOf = async () => (await client.manifest({ from: 2 })).epoch
    const target = (await epochOf()) + count
    await until(`epoch ${target} begins`, async () => (await epochOf()) >= target, 120_000, 200)
  }
  try {
    const proposal = join(bench.folder, 'evict.json')
    const proposed = await manifest('propose', '--evict', 'signer-0', '--out', proposal)
    const approvals = [1, 2, 3, 4, 5].map((index) => join(bench.folder, `approval-${index}.json`))
    for (const [i, out] of approvals.entries())
      await manifest('approve', proposal, '--keys', join(folder, 'signers', `${i + 1}`), '--key', 'key', '--out', out)
    await awaitEpochs(2)
    const changed = await manifest(
      'change',
      proposal,
      ...approvals,
      '--force',
      '--out',
      join(bench.folder, 'first.json'),
    )
    assert.is(changed['n'], 5)
    assert.ok(Number(changed['epoch']) > Number(proposed['epoch']) + 2)
    await awaitEpochs(1)
    const repeated = await manifest('change', proposal, ...approvals, '--out', join(bench.folder, 'second.json'))
    assert.equal([repeated['txId'], repeated['n']], [null, 5])

    const { signer, n } = await cluster<SignerSetChange>('replace', '1')
    assert.equal([signer, n], [6, 5])
    await until(
      'the new signer is ready',
      async () => (await client.health({ from: 6 })).status === 'ready',
      180_000,
      200,
    )
    // Without signer 3, a quorum needs the vote of the new signer.
    await cluster('kill', '3')
    await load.awaitWrites(20)
    await load.verify([2, 4, 5, 6], 0)
  } finally {
    client.close()
    await load.stop()
  }
})

test.run()
