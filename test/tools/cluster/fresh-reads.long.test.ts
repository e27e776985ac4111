// time limit: 900 s
/**
 * Reads from a cluster of processes under kill -9, pauses, partitions and delayed links. Fresh
 * reads are linearizable together with all writes, and a client's own reads are monotonic.
 * `MUSIG_TEST_SEED` repeats the faults, and `READS_SECONDS` sets the duration.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { injectFaults } from '../../../scripts/fault-tests/chaos/faults.js'
import { type Access, findLinearizabilityViolations } from '../../../scripts/fault-tests/chaos/registers.js'
import { TemporaryCluster } from '../../../scripts/fault-tests/chaos/temporary-cluster.js'
import { SeededRandom } from '../../../src/lib/base/prng.js'
import { Client } from '../../../src/lib/client/client.js'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { putPayload } from '../../../src/lib/protocol/machines/json-document-store.js'
import { freshSeed } from '../../fresh-seed.js'

const N = 5
const KEYS = 4
const seed = String(freshSeed())
const seconds = Number(process.env['READS_SECONDS'] ?? 120)

test('reads stay consistent under faults', async () => {
  const cluster = new TemporaryCluster()
  try {
    await cluster.up(['-n', String(N), '--pack', '1', '--machine', 'documents'])
    const clusterFile = cluster.folder.file
    const manifest = cluster.folder.manifest(cluster.folder.read())
    const end = performance.now() + 1000 * seconds
    const isOver = () => performance.now() > end
    const history: Access[] = []
    const wentBack: string[] = []
    const write = async (key: string) => {
      const client = new Client({ clusterFile })
      for (let value = 0; !isOver(); value++) {
        const access: Access = {
          key,
          kind: 'write',
          value,
          invokedMs: performance.now(),
          endedMs: Number.POSITIVE_INFINITY,
        }
        history.push(access)
        const transaction = newTransaction(manifest, putPayload(key, { value }))
        while (access.endedMs === Number.POSITIVE_INFINITY && !isOver())
          await client
            .submit(transaction, { to: value % N, timeoutMs: 8000 })
            .then(() => (access.endedMs = performance.now()), pause)
        if (access.endedMs === Number.POSITIVE_INFINITY) break
        // The client reads its own writes from any signer.
        const own = await client
          .query(`doc:${key}`, { from: (value + 1) % N, timeoutMs: 3000 })
          .then(valueIn, () => value)
        if (own !== value) wentBack.push(`${key} was ${own} after ${value} was written`)
      }
      client.close()
    }
    const read = async (first: number) => {
      const client = new Client({ clusterFile })
      for (let turn = first; !isOver(); turn++) {
        const key = `k${turn % KEYS}`
        const invokedMs = performance.now()
        const value = await client
          .query(`doc:${key}`, { fresh: true, timeoutMs: 8000 })
          .then(valueIn, (error) => (error.code === 'NOT_FOUND' ? null : undefined))
        if (value === undefined) await pause()
        else history.push({ key, kind: 'read', value, invokedMs, endedMs: performance.now() })
      }
      client.close()
    }
    const counts = { reads: 0, writes: 0 }
    const [faults] = await Promise.all([
      injectFaults(cluster, N, N - manifest.quorum, new SeededRandom(`reads/${seed}`), isOver, (line) =>
        console.log(line),
      ),
      ...Array.from({ length: KEYS }, (_, i) => write(`k${i}`)),
      ...[0, 1, 2].map(read),
    ])
    for (const { kind, endedMs } of history)
      if (Number.isFinite(endedMs)) counts[kind === 'read' ? 'reads' : 'writes']++
    console.log(JSON.stringify({ faults, ...counts }))
    assert.equal([findLinearizabilityViolations(history), wentBack], [[], []])
    assert.ok(
      counts.reads > 2 * seconds && counts.writes > seconds / 2 && Object.values(faults).some((count) => count > 0),
    )
  } finally {
    await cluster.end(false)
  }
})

function valueIn(document: unknown): number {
  return (document as { document: { value: number } }).document.value
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 50))
}

test.run()
