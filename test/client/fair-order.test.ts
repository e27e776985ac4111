/** Clients and the API of a cluster with fair order, with three signers in the test's process. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toJson } from '../../src/lib/base/codec.js'
import { MusigError } from '../../src/lib/base/errors.js'
import { type Transaction, transactionCodec, transactionId } from '../../src/lib/protocol/model/transaction.js'
import { putDocument, TOKEN } from '../node/cluster-fixture.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

const PATIENT = { timeoutMs: 60_000 }
let cluster: ProxiedCluster

test.before(async () => {
  cluster = await startProxiedCluster('fair', { order: 'fair', timeBoundMs: 10_000 })
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

const put = (id: string) => putDocument(cluster.files.manifest, id, 1)

/** Waits until each signer has got a submission, and returns the kind of the first one at each. */
async function submissions(): Promise<string[]> {
  const firsts = () =>
    cluster.proxies.flatMap(({ requests }) => requests.find((path) => /transactions\?/.test(path)) ?? [])
  await until('a submission at each signer', () => firsts().length === 3)
  return firsts()
    .map((path) => /copy|sentToAll/.exec(path)?.[0] ?? 'alone')
    .sort()
}

async function post(signer: number, parameters: string, transactions: Transaction[]) {
  const response = await fetch(`${cluster.files.addresses[signer]}/api/transactions?${parameters}`, {
    method: 'POST',
    headers: { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' },
    body: JSON.stringify({ transactions: transactions.map((one) => toJson(transactionCodec, one)) }),
  })
  return { status: response.status, document: (await response.json()) as { results?: { status: string }[] } }
}

test('a client with a manifest sends to all signers, and verifies the result', async () => {
  const { client, culprits } = cluster.connect()
  const { receipt, verified } = await client.submit(put('a'), PATIENT)
  assert.equal([receipt?.ok, verified, culprits], [true, true, []])
  assert.equal(await submissions(), ['copy', 'copy', 'sentToAll'])
})

test('a client without a manifest learns the order from any response', async () => {
  const { client } = cluster.connect({ manifest: undefined, verify: false })
  assert.is((await client.briefStatus()).order, 'fair')
  await client.submit(put('b'), PATIENT)
  assert.equal(await submissions(), ['copy', 'copy', 'sentToAll'])
})

test('a transaction that reaches one signer is executed, whatever its client says', async () => {
  for (const parameters of ['', '&sentToAll']) {
    const { document } = await post(2, `timeoutMs=60000${parameters}`, [put('c')])
    assert.is(document.results?.[0]?.status, 'executed')
  }
})

test('copies are answered with the refused ones, and the others can be looked up at once', async () => {
  const [valid, forged] = [put('d'), { ...put('e'), signature: new Uint8Array(64) }]
  assert.equal(await post(1, 'copy', [forged, valid]), { status: 202, document: { refused: [0] } })
  const txId = transactionId(cluster.files.manifest.clusterId, valid)
  assert.is((await cluster.writer.show(txId.slice(0, 12), { from: 1 })).txId, txId)
  assert.is((await cluster.writer.wait(txId, { from: 1, ...PATIENT })).status, 'executed')
})

test('an invalid transaction is rejected definitely, and the rest of its group is executed', async () => {
  for (const verify of [true, false]) {
    const { client } = cluster.connect({ verify })
    const tooLarge = { ...put('g'), deps: ['k'.repeat(200)] }
    const outcomes = await client.submitAll(
      [{ ...put('f'), signature: new Uint8Array(64) }, tooLarge, put('h')],
      PATIENT,
    )
    assert.equal(
      outcomes.map((one) => (one instanceof MusigError ? [one.code, one.definite] : one.status)),
      [['REJECTED', true], ['BAD_ENCODING', true], 'executed'],
    )
  }
})

test.run()
