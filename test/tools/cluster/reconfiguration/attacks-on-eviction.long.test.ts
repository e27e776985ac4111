// time limit: 900 s
/** A real signer that works against its own eviction is evicted anyway. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../../until.js'
import { LyingCluster } from '../byzantine-cluster.js'

/**
 * Returns false if the command timed out. The fence waits for the attacker's batches in flight,
 * which on a busy machine can take longer than the command waits. An operator then repeats it.
 */
async function tryEviction(cluster: LyingCluster): Promise<boolean> {
  const { code, stderr } = await cluster.process(['cluster', 'evict', '5', '--force'], { limitMs: 400_000 })
  if (code === 0 || /signer 5 was already evicted/.test(stderr)) return true
  assert.is(code, 3, stderr)
  console.log(stderr)
  return false
}

async function evictAttacker(strategy: string, prepare?: (cluster: LyingCluster) => Promise<void>): Promise<void> {
  const cluster = new LyingCluster()
  try {
    await cluster.lie(6, `5:${strategy}`)
    const honest = [0, 1, 2, 3, 4]
    await cluster.put(honest)
    await prepare?.(cluster)
    await cluster.put(honest, 'none')
    await until('signer 5 is evicted', () => tryEviction(cluster), 400_000, 1000)
    assert.equal([cluster.manifest.epoch, cluster.manifest.n], [1, 5])
    await cluster.put(honest)
    await cluster.settle()
  } finally {
    await cluster.end()
  }
}

test('a signer that floods keys is evicted while it floods on', () =>
  evictAttacker('flood', async (cluster) => {
    const client = cluster.client()
    const hasFlooded = async () => (await client.briefStatus({ from: 0 })).transactions > 512
    await until('the flood has begun', hasFlooded, 300_000, 500).finally(() => client.close())
  }))

test('a signer that obstructs the closing of the epoch is evicted', () => evictAttacker('obstruct-closing'))

test.run()
