// time limit: 400 s
/** An archive signer keeps the key logs of every epoch, also when it resumes from a checkpoint. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../src/lib/inspect/public/transactions.js'
import { until } from '../until.js'
import { RetentionCluster } from './retention-fixture.js'

const ARCHIVE = 3

test('it lists a key across epochs, and agrees with signers that have dropped those epochs', async () => {
  const cluster = await RetentionCluster.create(5, 5)
  /** Submits a transaction again if a busy machine or a new epoch delays it. */
  const submit = async (key: string) => {
    const content = { deps: [key], payload: Uint8Array.of(1), expiresIn: 55 }
    const transaction = newTransaction(cluster.files.manifest, content)
    const attempt = () => cluster.client.submit(transaction, { to: ARCHIVE, timeoutMs: 20_000 })
    return attempt().catch(attempt).catch(attempt)
  }
  try {
    for (let index = 0; index < 5; index++) await cluster.start(index, { archive: index === ARCHIVE })
    const results = []
    while ((await cluster.status(0)).epoch < 3 || (await cluster.status(0)).pruned === 0)
      results.unshift(await submit('key'))
    // Enough work that the signer writes a checkpoint when it stops.
    await Promise.all(Array.from({ length: 1000 }, () => submit('other')))
    results.unshift(await submit('key'))
    await cluster.stop(ARCHIVE)
    assert.ok(existsSync(join(cluster.files.configs[ARCHIVE]?.store ?? '', 'checkpoint')))
    await cluster.start(ARCHIVE, { archive: true })
    await cluster.until(ARCHIVE, 'is ready', ({ health }) => health === 'ready')
    results.unshift(await submit('key'))
    const listed = await cluster.client.list({ key: 'key', limit: 100, from: ARCHIVE })
    assert.equal(
      listed.map(({ txId, position }) => [txId, position]),
      results.slice(0, 100).map(({ txId, position }) => [txId, position]),
    )
    for (const { batchId } of listed) await cluster.client.description(batchId ?? '', { from: ARCHIVE })
    await until('the order digests are equal', async () => {
      const [pruning, archive] = [await cluster.status(0), await cluster.status(ARCHIVE)]
      return pruning.orderDigest === archive.orderDigest
    })
  } finally {
    await cluster.end()
  }
})

test.run()
