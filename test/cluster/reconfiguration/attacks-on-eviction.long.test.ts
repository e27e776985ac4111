// time limit: 900 s
/** A real signer that works against its own eviction is evicted anyway. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../until.js'
import { LyingCluster } from '../byzantine-cluster.js'

async function evictAttacker(strategy: string, prepare?: (cluster: LyingCluster) => Promise<void>): Promise<void> {
  const cluster = new LyingCluster()
  try {
    await cluster.lie(6, `5:${strategy}`)
    const honest = [0, 1, 2, 3, 4]
    await cluster.put(honest)
    await prepare?.(cluster)
    await cluster.put(honest, 'none')
    // The fence waits for the attacker's batches in flight, some of which need several ballots.
    const { code, stderr } = await cluster.process(['cluster', 'evict', '5'], { limitMs: 400_000 })
    assert.is(code, 0, stderr)
    assert.equal([cluster.manifest.epoch, cluster.manifest.n], [1, 5])
    await cluster.put(honest)
    await cluster.settle()
  } finally {
    await cluster.end()
  }
}

test('a signer that floods more keys than version 1 allows is evicted while it floods on', () =>
  evictAttacker('flood', async (cluster) => {
    const client = cluster.client()
    const isPastLimit = async () =>
      /keys have a history/.test((await client.signerSet({ from: 0 })).version1Problem ?? '')
    await until('the flood exceeds the limit of version 1', isPastLimit, 300_000, 500).finally(() => client.close())
  }))

test('a signer that obstructs the closing of the epoch is evicted', () => evictAttacker('obstruct-closing'))

test.run()
