/** The value of a key at past, present and future heights, against what each batch left behind. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { newTransaction } from '../../../../src/lib/inspect/public/transactions.js'
import { Executor } from '../../../../src/lib/node/execution/executor.js'
import { committedKeyedMachine } from '../../../../src/lib/node/execution/keyed/committed-keyed-machine.js'
import { KeyedRuntime } from '../../../../src/lib/node/execution/keyed/keyed-runtime.js'
import type { BatchTasks } from '../../../../src/lib/node/execution/machine-runtime.js'
import { MachineMonitor } from '../../../../src/lib/node/execution/state-machine-monitor.js'
import { receiptFactsOf } from '../../../../src/lib/node/replica/results/receipt-facts.js'
import { ValuesByHeight } from '../../../../src/lib/node/replica/results/values-by-height.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { valueHash } from '../../../../src/lib/protocol/machines/keyed-state-digest.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import { signerEntry } from '../../../../src/lib/protocol/model/manifest.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../../src/lib/system/crypto/load-crypto.js'
import { testManifest } from '../../../manifest.js'
import { openValues } from '../../execution/keyed/runtime-bench.js'

const crypto = loadCrypto()
const linkKey = new Uint8Array(32).fill(2)
const manifest = testManifest([signerEntry(crypto, new Uint8Array(32).fill(1), linkKey, 's0')])

/** A payload is the new value, or `keep` or `delete`. A task on the key `slow` never finishes. */
class ScriptedRuntime extends KeyedRuntime {
  protected run(batch: BatchTasks): void {
    const open = this.state.open(batch)
    for (const task of batch.tasks) {
      const [key = '', text] = [task.transaction.deps[0], Buffer.from(task.transaction.payload).toString()]
      if (!open || key === 'slow') continue
      if (text !== 'keep') this.state.write(open, key, text === 'delete' ? undefined : text)
      batch.onReceipt(task, { ok: true, result: text })
    }
  }
  check = async () => []
  keysOf = async () => []
  answer = async () => undefined
  stop = async () => {}
}

async function startNode(limits?: { batches: number; keys: number }) {
  const store = await openValues()
  const executor = new Executor(new ScriptedRuntime(store, committedKeyedMachine(store, new MachineMonitor('test'))))
  const state = { journal: new Journal(manifest), executor }
  const values = new ValuesByHeight(state, limits)
  let sequence = 0
  return {
    state,
    values,
    close: () => store.close(),
    /** Orders a batch with one transaction on each key, and returns its id. */
    order(payloads: Record<string, string>): string {
      const transactions = Object.entries(payloads).map(([key, text]) =>
        newTransaction(manifest, { deps: [key], payload: utf8(text) }),
      )
      const content = { epoch: 0, initiator: 0, sequence: sequence++, time: 0, transactions }
      const batch = makeBatch(crypto.ed25519, manifest.clusterId, linkKey, content)
      const value = { base: new Map(), predecessors: [], tallies: null }
      const signed = { signers: Uint8Array.of(1), signature: new Uint8Array(96) }
      const certificate: Certificate = { type: 'slow', epoch: 0, batchId: batch.id, ballot: 0, value, ...signed }
      state.journal.apply({ type: 'batch', batch })
      for (const executed of state.journal.apply({ type: 'certificate', certificate })) executor.queue.add(executed)
      return batch.id
    },
    /** The hashes of a key's values at the first heights, or why the node has none. */
    hashes: (key: string, count: number) =>
      Array.from({ length: count }, (_, height) => {
        const fact = values.factAt({ epoch: 0, key, height })
        return typeof fact === 'string' ? fact : fact.valueHash
      }),
  }
}

const PAYLOADS = ['1', 'keep', '2', '2', 'delete', 'keep', '3', 'keep']
const HASHES = [undefined, '1', '1', '2', '2', undefined, undefined, '3', '3'].map(
  (text) => valueHash('a', text) ?? null,
)

test('every height has the same value, however many of the batches have committed', async () => {
  for (let committed = 0; committed <= PAYLOADS.length; committed++) {
    const node = await startNode()
    for (const [i, a] of PAYLOADS.entries()) node.order(i === committed ? { a, slow: '' } : { a })
    assert.is(node.state.executor.executedBatches, committed)
    assert.equal(node.hashes('a', HASHES.length + 1), [...HASHES, 'later'])
    assert.equal(node.values.read(['a'], PAYLOADS.length), [{ key: 'a', epoch: 0, height: 8, text: '3' }])
    assert.is(node.values.factAt({ epoch: 1, key: 'a', height: 8 }), 'later')
    await node.close()
  }
})

test('an unfinished task withholds only its own key and the receipts of its own batch', async () => {
  const node = await startNode()
  const [first, second] = [node.order({ slow: '', a: '1' }), node.order({ b: '2' })]
  assert.equal(node.hashes('slow', 2), [null, 'later'])
  assert.is(node.values.read(['a', 'slow'], 2), undefined)
  assert.equal(
    node.values.read(['a', 'b'], 1)?.map(({ text }) => text),
    ['1', null],
  )
  assert.is(receiptFactsOf(node.state, first), 'later')
  const facts = receiptFactsOf(node.state, second)
  assert.equal(typeof facts === 'object' && facts.receipts.map(({ receipt }) => receipt), [{ ok: true, result: '2' }])
  await node.close()
})

test('changes beyond either limit are forgotten, and their heights are never guessed', async () => {
  for (const limits of [
    { batches: 2, keys: 100 },
    { batches: 100, keys: 2 },
  ]) {
    const node = await startNode(limits)
    const [oldest = ''] = ['1', '2', '3', '4'].map((a) => node.order({ a }))
    assert.equal(node.hashes('a', 5), ['never', 'never', ...['2', '3', '4'].map((text) => valueHash('a', text))])
    assert.is(node.values.changesOf(oldest), 'never')
    await node.close()
  }
})

test.run()
