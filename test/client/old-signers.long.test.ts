// time limit: 900 s
/** A verifying client uses real signers of release e682b82c, while they are upgraded one by one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import type { ReceivedTransaction } from '../../src/lib/client/subscription.js'
import type { Culprit } from '../../src/lib/client/verifying/culprits.js'
import type { ClientResult } from '../../src/lib/client/verifying/verify-results.js'
import { newTransaction } from '../../src/lib/library/transactions.js'
import { documentKey, putPayload } from '../../src/lib/machines/json-document-store.js'
import { bench, cluster } from '../cluster/reconfiguration-fixture.js'
import { hasRelease, startOldCluster } from '../old-release.js'
import { until } from '../until.js'
import { waitAtNode } from '../wait-at-node.js'

const SIGNERS = [0, 1, 2, 3, 4]
const timeoutMs = 60_000

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    ({ code }: MusigError) => code,
  )

/** Returns the fields of a result that `verified` covers. */
function verifiedPartOf({ verified, txId, status, batchId, index, position, receipt }: ClientResult) {
  return { verified, txId, status, batchId, index, position: { ...position }, receipt }
}

/** Writes the document `id` through each signer, and checks every way of learning the result. */
async function useEverySigner(clusterFile: string, id: string): Promise<void> {
  const culprits: Culprit[] = []
  const client = new Client({ clusterFile, onCulprit: (culprit) => culprits.push(culprit) })
  try {
    const manifest = await client.manifest()
    const put = (name: string, document: number) => newTransaction(manifest, putPayload(name, document))
    const received: ReceivedTransaction[] = []
    await client.subscribe((transaction) => received.push(transaction))

    const written: ClientResult[] = []
    for (const to of SIGNERS) {
      const result = await client.submit(put(id, to), { to, timeoutMs })
      assert.equal([result.verified, result.receipt?.ok, Object.keys(result.position)], [true, true, [documentKey(id)]])
      written.push(result)
      for (const fresh of [false, true]) {
        const { value, verified } = await client.read(`doc:${id}`, { fresh, timeoutMs })
        assert.equal([value, verified], [{ id, version: to + 1, document: to }, true])
      }
      for (const from of SIGNERS)
        assert.equal(verifiedPartOf(await waitAtNode(client, result.txId, from)), verifiedPartOf(result))

      const queued = await client.submit(put(`${id}-queued`, to), { to, timeoutMs, wait: 'none' })
      assert.is((await client.wait(queued.txId, { timeoutMs })).verified, true)
      const many = Array.from({ length: 50 }, (_, i) => put(`${id}-${i}`, to))
      for (const one of await client.submitAll(many, { to, timeoutMs }))
        assert.is(one instanceof Error ? one.message : one.verified, true)

      const invalid = newTransaction(manifest, { deps: ['other'], payload: new Uint8Array([0xff]) })
      assert.is(await codeOf(client.submit(invalid, { to, timeoutMs })), 'REJECTED')
    }
    assert.is(await codeOf(client.query('doc:missing', { timeoutMs })), 'NOT_FOUND')
    assert.is(await codeOf(client.show('0'.repeat(64), { timeoutMs })), 'NOT_FOUND')

    const delivered = () => received.filter(({ txId }) => written.some((result) => result.txId === txId))
    await until('the subscriber has every write', () => delivered().length >= written.length, timeoutMs)
    assert.equal(delivered().map(verifiedPartOf), written.map(verifiedPartOf))
    assert.equal(culprits, [])
  } finally {
    client.close()
  }
}

test.after(async () => {
  await bench.musig(['cluster', 'rm'])
  bench.remove()
})

if (hasRelease('0.2.0', 1))
  test('results are verified while all, most or some signers run 0.2.0', async () => {
    const clusterFile = startOldCluster(bench, '0.2.0', ['-n', '5', '--pack', '1', '--machine', 'documents'])
    await useEverySigner(clusterFile, 'all-old')
    // Two signers offer link proofs, but a link proof needs three.
    for (const signer of ['0', '1']) await cluster('restart', signer)
    await useEverySigner(clusterFile, 'most-old')
    await cluster('restart', '2')
    await useEverySigner(clusterFile, 'some-old')
  })

test.run()
