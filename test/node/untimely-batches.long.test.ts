// time limit: 400 s
/** Untimely batches in real nodes (protocol/time.md): one signer's links exceed the time bound. */
import { suite } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import { toJson } from '../../src/lib/base/codec.js'
import { newTransaction } from '../../src/lib/inspect/public/transactions.js'
import type { BatchResponse } from '../../src/lib/protocol/contract/batches.js'
import type { TransactionResult } from '../../src/lib/protocol/contract/transactions.js'
import { transactionCodec, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { until } from '../until.js'
import { TOKEN } from './cluster-fixture.js'
import { RetentionCluster } from './retention-fixture.js'
import { peerStatus, startPeer } from './signers-fixture.js'

const [BOUND_MS, LIMIT_MS, SLOW] = [2000, 120_000, 3]
const SIGNERS = [0, 1, 2, 3, 4]

for (const retentionSeconds of [86_400, 10]) {
  const test = suite(`untimely batches with a retention period of ${retentionSeconds} s`)
  let cluster: RetentionCluster

  const delay = (delayMs: number) =>
    cluster.client.setFaults(
      SLOW,
      SIGNERS.filter((signer) => signer !== SLOW).map((signer) => ({ signer, cut: false, delayMs, lossPerMille: 0 })),
    )

  /** Waits until a batch with this transaction has been executed as untimely. */
  async function awaitUntimely(txId: string): Promise<BatchResponse> {
    const seen = new Set<string>()
    let found: BatchResponse | undefined
    const check = async () => {
      const { batchId } = await cluster.client.show(txId, { from: SLOW }).catch(() => ({ batchId: null }))
      if (batchId) seen.add(batchId)
      const batches = await Promise.all([...seen].map((id) => cluster.client.batch(id, { from: 0 }).catch(() => {})))
      found = batches.find((batch) => batch?.untimely && batch.status === 'executed') ?? undefined
      return found !== undefined
    }
    await until('a batch is untimely', check, LIMIT_MS, 200)
    return found as BatchResponse
  }

  test.before(async () => {
    cluster = await RetentionCluster.create(5, retentionSeconds, 100, BOUND_MS)
    for (const index of SIGNERS) await cluster.start(index)
    await cluster.submit(0)
  })
  test.after(() => cluster.end())

  test('a waiting client gets its result, and a new peer and restarted signers agree', async () => {
    const { manifest, addresses } = cluster.files
    const transaction = newTransaction(manifest, { deps: ['slow'], payload: utf8('x'), expiresIn: 60 })
    await delay(2 * BOUND_MS)
    // A `Client` would move on to another signer.
    const waiting = fetch(new URL(`/api/transactions?timeoutMs=${LIMIT_MS}`, addresses[SLOW]), {
      method: 'POST',
      headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
      body: JSON.stringify({ transaction: toJson(transactionCodec, transaction) }),
    })
    const untimely = await awaitUntimely(transactionId(manifest.clusterId, transaction))
    if (retentionSeconds === 10) {
      cluster.startLoad()
      await cluster.until(0, 'prunes', ({ pruned }) => pruned > 2)
      await cluster.stopLoad()
    }
    const peer = await startPeer(cluster.files, 'peer', { fromSnapshot: true })
    try {
      await until('the peer has a state', async () => (await peerStatus(peer)).executed > 1, LIMIT_MS, 200)
      await delay(0)
      const { batchId, receipt } = (await (await waiting).json()) as TransactionResult
      assert.is.not(batchId, untimely.batchId)
      assert.ok(receipt)
      for (const index of SIGNERS) {
        await cluster.stop(index)
        await cluster.start(index)
      }
      const last = await cluster.submit(1, 'slow')
      let states: string[] = []
      const agree = async () => {
        const all = [...(await Promise.all(SIGNERS.map((index) => cluster.status(index)))), await peerStatus(peer)]
        states = all.map((one) => `${one.executed} ${one.transactions} ${one.orderDigest} ${one.machineDigest}`)
        return new Set(states).size === 1
      }
      await until(() => `all nodes agree:\n${states.join('\n')}`, agree, LIMIT_MS, 200)
      const timeAt = async (url: string) =>
        ((await (await fetch(new URL(`/api/batches/${last.batchId}`, url))).json()) as BatchResponse).timeMs
      const { timeMs = 0 } = await cluster.client.batch(last.batchId ?? '', { from: 0 })
      assert.ok(timeMs > (untimely.timeMs ?? Number.POSITIVE_INFINITY))
      assert.is(await timeAt(String(peer.url)), timeMs)
    } finally {
      await peer.stop()
    }
  })

  test.run()
}
