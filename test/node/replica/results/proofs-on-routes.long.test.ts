// runs in CI
/** The parameter `prove` on each route of signers and peers (api.md, *Proofs*). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { newTransaction } from '../../../../src/lib/inspect/public/transactions.js'
import { type StreamedResults, unpackResults } from '../../../../src/lib/protocol/contract/packed-results.js'
import type { ReceiptProofFields, ValuesResponse } from '../../../../src/lib/protocol/contract/proofs.js'
import type { TransactionResult } from '../../../../src/lib/protocol/contract/transactions.js'
import { until } from '../../../until.js'
import { putDocument } from '../../cluster-fixture.js'
import {
  assertProvedResult,
  assertProvedValues,
  assertProves,
  type Cluster,
  get,
  type ProvedResult,
  post,
  receiptFacts,
  startCluster,
  submit,
  subscribe,
} from './proof-fixture.js'

let cluster: Cluster
let peer: string
const put = (name: string, content: number) => putDocument(cluster.manifest, name, content)

test.before(async () => {
  cluster = await startCluster({ machine: 'documents/5' })
  peer = await cluster.addPeer()
})
test.after(() => cluster.stop())

test('a receipt is proved by its root, by another signer and by a peer, and only on request', async () => {
  const { manifest, urls } = cluster
  const result = await submit(urls[0], put('one', 1))
  assertProvedResult(manifest, result)
  assert.equal(result.batches, [{ batchId: result.batchId, epoch: 0, initiator: 0, sequence: 0, receipts: 1 }])
  const path = `/api/transactions/${result.txId}`
  for (const url of [urls[1], peer]) {
    await until('the node has executed it', async () => (await get<ProvedResult>(url, path)).status === 'executed')
    assertProvedResult(manifest, await get<ProvedResult>(url, `${path}?prove`))
    assert.not('proof' in (await get<object>(url, path)))
  }
})

test('one proof covers a list with several batches, a repeated transaction and an error', async () => {
  const { manifest, urls } = cluster
  const [earlier, twice] = [put('a', 1), put('b', 2)]
  await submit(urls[1], earlier)
  const invalid = { ...put('c', 3), payload: utf8('no') }
  const response = await post(urls[0], [twice, invalid, earlier, twice])
  const { results, ...fields } = (await response.json()) as { results: TransactionResult[] } & ReceiptProofFields
  const executed = results.filter(({ status }) => status === 'executed')
  assert.equal([executed.length, fields.batches.length], [3, 2])
  assertProves(manifest, fields, receiptFacts(fields.batches, executed))
})

test('each streamed part proves one batch, and a part without results has no proof', async () => {
  const { manifest, urls } = cluster
  const earlier = put('d', 1)
  await submit(urls[0], earlier)
  const text = await (await post(urls[0], [put('e', 1), earlier, put('f', 1)], '&packed=parts')).text()
  const parts = text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as StreamedResults & ReceiptProofFields)
  assert.equal(parts.flatMap(({ places }) => places).sort(), [0, 1, 2])
  assert.equal(parts[0]?.places, [])
  for (const part of parts) {
    assert.is(part.batches?.length, part.places.length > 0 ? 1 : undefined)
    if (part.batches) assertProves(manifest, part, receiptFacts(part.batches, unpackResults(part, 0) as ProvedResult[]))
  }
})

test('present and absent keys are proved at their heights', async () => {
  const { manifest, urls } = cluster
  await submit(urls[0], put('value', 1))
  const { position } = await submit(urls[0], put('value', 42))
  const [key = ''] = Object.keys(position)
  for (const url of [urls[2], peer]) {
    const response = await get<ValuesResponse>(url, `/api/values?key=${key}&key=nothing&fresh&prove`)
    assertProvedValues(manifest, response)
    const [value, absent] = response.values
    assert.equal([value?.height, absent], [2, { key: 'nothing', epoch: 0, height: 0, text: null }])
    assert.match(value?.text ?? '', '42')
  }
})

test('a request for values needs 1 to 64 different valid keys', async () => {
  const many = Array.from({ length: 65 }, (_, i) => `key=${i}`).join('&')
  for (const query of ['', 'key=', 'key=a&key=a', `key=${'x'.repeat(129)}`, many])
    assert.is((await fetch(`${cluster.urls[0]}/api/values?${query}`)).status, 400, query)
})

test('a subscription ends each batch with its proof and the cursor', async () => {
  const { manifest, urls } = cluster
  const { batches, socket } = await subscribe(peer)
  const keyless = newTransaction(manifest, { deps: [], payload: new Uint8Array() })
  await post(urls[0], [put('g', 1), keyless, put('h', 1)])
  await submit(urls[1], put('g', 2))
  await until('all transactions arrive', () => batches.flatMap(({ results }) => results).length >= 3)
  socket.close()
  for (const { results, end } of batches) {
    assertProves(manifest, end, receiptFacts([end.batch], results))
    assert.is(end.batch.receipts, results.length)
    assert.ok(end.reached && end.history)
    assert.not(results.some((result) => 'reached' in result))
  }
})

test('the proof in a filtered subscription covers the transactions that were sent', async () => {
  const { manifest, urls } = cluster
  const { batches, socket } = await subscribe(urls[0], '&key=doc:wanted')
  await post(urls[0], [put('other', 1), put('wanted', 1), put('other', 2)])
  await until('the batch arrives', () => batches.length > 0)
  socket.close()
  assert.equal(
    batches.flatMap(({ results }) => results.map(({ keys }) => keys)),
    [['doc:wanted']],
  )
  for (const { results, end } of batches) assertProves(manifest, end, receiptFacts([end.batch], results))
})

test('with too few signers, a node says that it has no proof', async () => {
  const { urls, signers } = cluster
  const { txId, receipt } = await submit(urls[0], put('last', 1))
  await Promise.all([signers[1]?.end(), signers[2]?.end()])
  const result = await get<ProvedResult>(urls[0], `/api/transactions/${txId}?prove`)
  assert.equal([result.receipt, result.proof, result.batches], [receipt, null, []])
  assert.match(result.unproved ?? '', 'too few signers')
})

test.run()
