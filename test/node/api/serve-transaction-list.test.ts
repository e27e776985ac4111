/** The list of transactions: its pages, its searches, and the content of its entries. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../src/lib/base/bytes.js'
import type { NodeState } from '../../../src/lib/node/api/reads/response-builders.js'
import { listTransactions } from '../../../src/lib/node/api/reads/serve-transaction-list.js'
import { API_LIMITS } from '../../../src/lib/node/api/request-validation.js'
import { Outcomes } from '../../../src/lib/node/execution/transaction-outcomes.js'
import { Indexes } from '../../../src/lib/protocol/indexes/indexes.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { batchOf, cleanUp, honestNode, txIdsOf } from '../subscription-fixture.js'

test.after.each(cleanUp)

let nonces = 0
function sent(key: string, sender?: number, payload = new Uint8Array(1)): Transaction {
  const client = sender === undefined ? null : new Uint8Array(32).fill(sender)
  return { deps: [key], payload, client, nonce: utf8(`${nonces++}`), expiry: null, signature: null }
}

const list = (state: NodeState, query: string, isAbandoned = () => false) =>
  listTransactions(state, new URL(`http://node/?${query}`), isAbandoned)

/** Follows `next`, and returns the ids on each page. */
async function pages(state: NodeState, query: string): Promise<string[][]> {
  const all: string[][] = []
  for (let before: string | null = ''; before !== null; ) {
    const { transactions, next } = await list(state, before ? `${query}&before=${before}` : query)
    all.push(transactions.map(({ txId }) => txId))
    before = next
  }
  return all
}

test('pages cover every transaction once, and the conditions of a search combine', async () => {
  const batches = [batchOf(0, [sent('a:1', 1), sent('a:2', 2)]), batchOf(1, [sent('b:1', 1), sent('a:1')])]
  const { state } = await honestNode(batches)
  const [first, second, third, fourth] = txIdsOf(...batches)
  assert.equal(await pages(state, 'limit=2'), [
    [fourth, third],
    [second, first],
  ])
  assert.equal(await pages(state, 'limit=2&prefix=a:'), [[fourth, second], [first]])
  assert.equal(await pages(state, 'client=010101'), [[third, first]])
  assert.equal(await pages(state, 'client=010101&prefix=b'), [[third]])
  assert.equal(await pages(state, 'client=010101&key=a:1'), [[first]])
  assert.match(await list(state, 'client=01').then(String, String), /6 to 64 hex digits/)
})

test('one request searches a limited number of transactions, and the next page continues', async () => {
  const old = batchOf(0, [sent('wanted')])
  const count = API_LIMITS.searched / 1000
  const others = Array.from({ length: count }, (_, i) =>
    batchOf(
      i + 1,
      Array.from({ length: 1000 }, () => sent('k')),
    ),
  )
  const { state } = await honestNode([old, ...others])
  assert.equal(await pages(state, 'prefix=w'), [[], old.txIds])
})

test('paging advances over transactions that a garbage collection has retained', async () => {
  const batch = batchOf(0, [sent('d'), sent('a'), sent('b'), sent('c')])
  const { state } = await honestNode([batch])
  const [discarded, first, second, third] = batch.txIds
  const history = new Outcomes(new Indexes().newGroup(), (number) => entryOf(batch.txIds[number + 1]))
  const entryOf = (txId = '') => ({ type: 'keyless', txId, place: null, expiry: 0, receipt: '{"ok":true}' }) as const
  for (const txId of batch.txIds.slice(1)) history.restoreEntry(entryOf(txId))
  const previous = state.executor.outcomes
  state.executor.replaceHistory(history, state.journal.logs.captureHeights())
  state.executor.previousOutcomes = previous
  const after = async (txId = '') => (await list(state, `before=${txId}`)).transactions.map((one) => one.txId)
  assert.equal([await after(third), await after(second), await after(first)], [[second, first], [first], []])
  assert.equal(await after(discarded), [])
})

test('searches run one at a time, and end when their client is gone', async () => {
  const { state } = await honestNode([batchOf(0, [sent('a'), sent('a'), sent('a')])])
  const steps: string[] = []
  const searching = (name: string, patience: number) =>
    list(state, 'prefix=a', () => {
      // Uses up the search's slice, so that it pauses after each transaction.
      for (const end = performance.now() + 6; performance.now() < end; );
      steps.push(name)
      return patience-- === 0
    })
  const found = await Promise.all([searching('leaves', 1), searching('stays', 3)])
  assert.equal(
    found.map(({ transactions }) => transactions.length),
    [1, 3],
  )
  assert.equal(steps, ['leaves', 'leaves', 'stays', 'stays', 'stays'])
})

test('a list leaves out large payloads, and a pruned transaction has only its result', async () => {
  const sizes = [API_LIMITS.listedPayloadBytes, API_LIMITS.listedPayloadBytes + 1]
  const batches = sizes.map((size, i) => batchOf(i, [sent('k', 1, new Uint8Array(size))]))
  const { state, journal } = await honestNode(batches)
  const contents = async (query = '') =>
    (await list(state, query)).transactions.map(({ payloadBytes, payload }) => [payloadBytes, payload?.length])
  assert.equal(await contents(), [
    [4097, undefined],
    [4096, 8192],
  ])
  assert.equal(await contents('brief&limit=1'), [[undefined, undefined]])
  journal.prune(1)
  assert.equal(await contents(), [
    [4097, undefined],
    [undefined, undefined],
  ])
  assert.equal(await pages(state, 'prefix=k'), [batches[1]?.txIds])
})

test.run()
