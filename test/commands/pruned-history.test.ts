// runs in CI
/** After pruning, nothing presents a payment as rejected, or the remaining history as complete. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { readTransaction, transactionToJson } from '../../src/lib/inspect/public/transactions.js'
import { keyPage, listPage } from '../../src/lib/tools/explorer/transaction-list-pages.js'
import { until } from '../until.js'
import { LiveCluster } from './live-cluster.js'

const APPLICATION = `import 'musig:sandbox'
export const check = ({ payload }) => (payload.length > 0 ? 'past its expiry' : undefined)
export function apply({ deps }, state) {
  state.set(deps[0], (state.get(deps[0]) ?? 0) + 1)
  return { ok: true, result: null }
}`
const [timeoutMs, payload] = [60_000, new Uint8Array()]
const cluster = new LiveCluster()
const fileOf = (name: string) => join(cluster.home, 'clusters', 'default', name)
let client: Client
let saved = ''
let txId = ''

test.before(async () => {
  const machine = join(cluster.folder, 'application.mjs')
  writeFileSync(machine, APPLICATION)
  await cluster.good(['cluster', 'up', '-n', '1', '--retention', '3s', '--machine', machine])
  client = cluster.client()
})
test.after(() => {
  client.close()
  return cluster.end()
})

const submitOther = () => client.submitNew({ deps: ['other'], payload }, { timeoutMs })
const submitSaved = (by: Client, again = true) => by.submit(readTransaction(JSON.parse(saved)), { again, timeoutMs })
const failureOf = (call: Promise<unknown>) =>
  call.then(String, ({ code, definite, message }) => `${code} ${definite} ${message}`)

test('a history without pruning is complete', async () => {
  assert.equal(await client.listPage({ key: 'ann' }), { transactions: [], next: null })
})

test('an application’s rejection is none for the expiry, even with the same words', async () => {
  const transaction = await client.prepare({ deps: ['ann'], payload: Uint8Array.of(1) })
  assert.match(await failureOf(client.submit(transaction, { again: true, timeoutMs })), /^REJECTED .*past its expiry/)
})

test('a saved transaction pays once, and its outcome is unknown after pruning', async () => {
  await submitOther()
  // On a busy machine, a transaction with so short a life can expire before it is ordered.
  await until('two submissions pay once', async () => {
    const before = Number(await client.query('ann').catch(() => 0))
    saved = JSON.stringify(transactionToJson(await client.prepare({ deps: ['ann'], payload, expiresIn: 3 })))
    const result = await submitSaved(client)
      .then(() => submitSaved(client))
      .catch(() => undefined)
    txId = result?.txId ?? ''
    return result?.receipt?.ok === true && (await client.query('ann')) === before + 1
  })
  const isForgotten = () => submitOther().then(async () => /^NOT_FOUND/.test(await failureOf(client.show(txId))))
  await until('the transaction is forgotten', isForgotten, 90_000, 500)
  assert.match(await failureOf(submitSaved(client)), /^TIMED_OUT false .*may have been executed already/)
  await cluster.refused(['tx', 'show', txId], 2, 'NOT_FOUND', /may have been executed and pruned/)
})

test('callers that believe the node get no definite rejection either', async () => {
  const trusting = new Client({ clusterFile: fileOf('cluster.json'), verify: false })
  const failure = await failureOf(submitSaved(trusting, false))
  trusting.close()
  assert.match(failure, /^REJECTED false .*may have been executed already/)
  const [{ url }] = JSON.parse(readFileSync(fileOf('cluster.json'), 'utf8')).signers
  const response = await fetch(new URL('/api/transactions', url), {
    method: 'POST',
    headers: {
      'content-type': 'application/json',
      authorization: `Bearer ${readFileSync(fileOf('token'), 'utf8').trim()}`,
    },
    body: `{"transaction":${saved}}`,
  })
  const { error } = (await response.json()) as { error: { definite: boolean; rejection: string } }
  assert.equal([error.definite, error.rejection], [false, 'pruned'])
})

test('every list says that it is cut, in text, in JSON and in the explorer', async () => {
  const note = /Older transactions were pruned/
  for (const filter of [{}, { key: 'ann' }, { prefix: 'an' }, { client: 'abcdef' }]) {
    const page = await client.listPage({ ...filter, limit: 1000 })
    assert.is(page.isCutByPruning, true)
    assert.match(keyPage('default', 'ann', { ...page, value: 1 }), note)
    assert.match(listPage('default', page, { before: undefined, sender: undefined, prefix: undefined }), note)
  }
  assert.match((await cluster.good(['tx', 'list', '--key', 'ann'])).stdout, note)
  assert.is((await cluster.document(['tx', 'list', '--key', 'ann']))['isCutByPruning'], true)
})

test.run()
