// runs in CI
// time limit: 300 s
/** A signer lets in only a token's share of work, and the rest follows without the client's help. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { removeAccess } from '../../../src/lib/node/api/access/token-file.js'
import type { ManifestContent } from '../../../src/lib/protocol/model/manifest.js'
import { until } from '../../until.js'
import { startSigner } from '../signers-fixture.js'
import { loopingCluster } from './looping-cluster.js'

type Cluster = Awaited<ReturnType<typeof loopingCluster>>
const timeoutMs = 60_000
const listOf = <T>(length: number, make: (i: number) => T) => Array.from({ length }, (_, i) => make(i))
const codesOf = (outcomes: unknown[]) => outcomes.map((one) => (one instanceof MusigError ? one.code : 'result'))

async function withSigners(cluster: Cluster, run: (cluster: Cluster) => Promise<void>): Promise<void> {
  const signers = await Promise.all(cluster.configs.map((_, index) => startSigner(cluster, index)))
  try {
    await run(cluster)
  } finally {
    for (const client of [cluster.greedy, cluster.modest]) client.close()
    await Promise.all(signers.map((signer) => signer.stop()))
    cluster.remove()
  }
}

for (const loopsIn of ['apply', 'check'])
  test(`most of a burst of endless loops in ${loopsIn} stays outside, and another token goes on`, async () =>
    withSigners(await loopingCluster(1), async ({ greedy, modest, transactionOf }) => {
      await greedy.submit(transactionOf('own', { value: 1 }), { timeoutMs })
      const loops = listOf(900, () => transactionOf('own', { loopsIn }))
      // On a busy machine, the client may give up before the refusal arrives.
      await until(
        'the last loop is refused',
        async () => {
          const outcomes = await greedy.submitAll(loops, { wait: 'none', timeoutMs: 500 }).catch((error) => [error])
          assert.ok(codesOf(outcomes).filter((code) => code === 'result').length < 450)
          return /has used its share/.test(String(outcomes.at(-1)))
        },
        20_000,
      )
      await modest.submitJson({ key: 'timed', delayMs: 1 }, { deps: 'auto', timeoutMs })
      await new Promise((resolve, reject) =>
        modest.watch(['timed'], ({ value }) => value && resolve(value), { timeoutMs }).catch(reject),
      )
    }))

test('a key search overtakes the slow dry runs of another token', async () =>
  withSigners(await loopingCluster(1), async ({ greedy, modest, transactionOf }) => {
    let finished = 0
    const loop = () => greedy.dryRun(transactionOf('own', { loopsIn: 'apply' }), { timeoutMs })
    await Promise.race(listOf(60, () => loop().then(() => finished++, String)))
    await modest.prepare({ payload: Buffer.from('{"key":"a","value":1}'), deps: 'auto' }, { timeoutMs })
    assert.ok(finished < 30, `${finished}`)
  }))

const ORDERS: Partial<ManifestContent>[] = [{}, { order: 'fair' }]
for (const { order } of ORDERS)
  test(`a large submission gets all its results in their places, with ${order ?? 'the default'} order`, async () =>
    withSigners(
      await loopingCluster(4, { tolerance: { a: 1, b: 3 }, ...(order && { order }) }),
      async ({ greedy, modest, transactionOf }) => {
        await greedy.submit(transactionOf('first', { value: 1 }), { timeoutMs })
        const writes = listOf(200, (i) => transactionOf('a', { value: i + 1 }))
        const results = await modest.submitAll(writes, { timeoutMs })
        const before = results.map((one) =>
          !(one instanceof Error) && one.verified && one.receipt?.ok ? one.receipt.result : one,
        )
        assert.equal(
          before,
          listOf(200, (i) => i || null),
        )
      },
    ))

test('transactions that the core rejects give their room back', async () =>
  withSigners(await loopingCluster(1), async ({ greedy, transactionOf }) => {
    const forged = listOf(40, () => ({
      ...transactionOf('a', {}),
      client: new Uint8Array(32).fill(9),
      signature: new Uint8Array(64),
    }))
    const outcomes = await greedy.submitAll([...forged, transactionOf('a', { value: 1 })], { timeoutMs })
    assert.equal(codesOf(outcomes), [...forged.map(() => 'REJECTED'), 'result'])
  }))

test('the waiting transactions of a revoked token are refused', async () =>
  withSigners(await loopingCluster(1), async ({ greedy, access, transactionOf }) => {
    const outcomes = listOf(900, () =>
      greedy.submit(transactionOf('own', { loopsIn: 'apply' }), { timeoutMs }).then(String, String),
    )
    await outcomes[0]
    await removeAccess(access, 'greedy')
    assert.match(String(await outcomes.at(-1)), 'revoked')
  }))

test('the only token of a service is not paced', async () => {
  const cluster = await loopingCluster(1)
  await removeAccess(cluster.access, 'modest')
  await withSigners(cluster, async ({ greedy, transactionOf }) => {
    const results = await greedy.submitAll(
      listOf(50, (value) => transactionOf('a', { value })),
      { timeoutMs },
    )
    assert.is(new Set(results.map((one) => (one instanceof Error ? one : one.batchId))).size, 1)
  })
})

test.run()
