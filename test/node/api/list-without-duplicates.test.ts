/** The list of a key's transactions, when several root signers have proposed the same ones. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { latestOnKey, type NodeState } from '../../../src/lib/node/api/reads/response-builders.js'

/** The transactions of the batches at heights 1 to 3, which all have the key `k`. */
const BATCHES = [
  ['t1', 't2'],
  ['t1', 't2', 't3'],
  ['t3', 't4'],
]

const state = {
  executor: {
    heightOf: () => BATCHES.length,
    outcome: (txId: string) => {
      const at = BATCHES.findIndex((txIds) => txIds.includes(txId))
      return { batchId: String(at + 1), index: BATCHES[at]?.indexOf(txId) }
    },
  },
  journal: {
    get: (batchId: string) => {
      const txIds = BATCHES[Number(batchId) - 1] ?? []
      return { batch: { txIds, transactions: txIds.map(() => ({ deps: ['k'] })) } }
    },
    logs: {
      heightsOf: (batchId: string) => new Map([['k', Number(batchId)]]),
      acrossRestarts: {
        downFrom: (_: string, top: number) =>
          Array.from({ length: top }, (_, i) => ({ batchId: String(top - i), height: top - i })),
      },
    },
  },
} as unknown as NodeState

test('a transaction in several batches is listed once, where it was executed', () => {
  assert.equal(latestOnKey(state, 'k', 10), ['t4', 't3', 't2', 't1'])
  assert.equal(latestOnKey(state, 'k', 10, 't4'), ['t3', 't2', 't1'])
})

test.run()
