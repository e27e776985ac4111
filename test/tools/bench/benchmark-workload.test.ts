// runs in CI
/** Benchmark transactions are valid for their state machine and use the requested keys. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { machineByName } from '../../../src/lib/protocol/machines/built-in-machines.js'
import {
  type Transaction,
  transactionId,
  validateClientSignature,
} from '../../../src/lib/protocol/model/transaction.js'
import { nodeEd25519 } from '../../../src/lib/system/crypto/ed25519.js'
import { BENCH_DEFAULTS, type BenchSettings } from '../../../src/lib/tools/bench/benchmark-settings.js'
import { BenchWorkload } from '../../../src/lib/tools/bench/benchmark-workload.js'
import { isLongRun, longTest } from '../../long-run.js'

const CLUSTER_ID = 'ab'.repeat(32)
const settings = (more: Partial<BenchSettings> = {}): BenchSettings => ({
  ...BENCH_DEFAULTS,
  entries: 1,
  seed: 'test',
  ...more,
})
const traffic = (machine: string, more: Partial<BenchSettings> = {}) =>
  new BenchWorkload({ clusterId: CLUSTER_ID, machine }, settings(more))
const made = (of: BenchWorkload, count: number) => Array.from({ length: count }, () => of.next())

/** How often each hot key is touched. */
function hotCounts(transactions: readonly Transaction[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const { deps } of transactions) {
    const hot = deps.find((key) => key.includes('.hot'))
    if (hot !== undefined) counts.set(hot, (counts.get(hot) ?? 0) + 1)
  }
  return counts
}

for (const name of ['ledger', 'documents'])
  test(`the ${name} state machine executes all generated transactions, in any order`, () => {
    const machine = machineByName(name)
    const of = traffic(name, { conflicts: 0.3, hotKeys: 3 })
    const apply = (transaction: Transaction, i: number) => {
      assert.is(machine.check(transaction), undefined)
      assert.is(validateClientSignature(nodeEd25519, CLUSTER_ID, transaction), undefined)
      const txId = transactionId(CLUSTER_ID, transaction)
      const receipt = machine.apply(transaction, {
        txId,
        batchId: txId,
        index: 0,
        heights: new Map(transaction.deps.map((key) => [key, i + 1])),
      })
      assert.ok(receipt.ok, JSON.stringify(receipt))
    }
    of.setupTransactions()
      .map((create) => create())
      .forEach(apply)
    made(of, isLongRun ? 1500 : 100)
      .reverse()
      .forEach(apply)
  })

test('a conflict-free key is not reused within thousands of transactions', () => {
  for (const machine of ['ledger', 'documents', 'digest-of-a-file']) {
    const keys = made(traffic(machine), 2000).flatMap(({ deps }) => deps)
    assert.is(new Set(keys).size, keys.length, machine)
  }
})

longTest('conflict-free keys are not shared when many clients have requests in flight', () => {
  const keys = made(traffic('ledger', { clients: 16, group: 250 }), 4000).flatMap(({ deps }) => deps)
  assert.is(new Set(keys).size, keys.length)
})

longTest('conflict-free keys are not shared within one second on a fast cluster', () => {
  const keys = made(traffic('append'), 30_000).flatMap(({ deps }) => deps)
  assert.is(new Set(keys).size, keys.length)
})

test('a conflict-free key is reused some time after its response, and never without a response', async () => {
  const of = traffic('append')
  const first = of.request(15_000)
  const second = of.request(15_000)
  first.onResponse()
  const keysOf = ({ transactions }: typeof first) => transactions.flatMap(({ deps }) => deps)
  const known = new Set([...keysOf(first), ...keysOf(second)])
  assert.not.ok(keysOf(of.request(1000)).some((key) => known.has(key)))
  await new Promise((resolve) => setTimeout(resolve, 2_050))
  assert.equal(keysOf(of.request(15_100)).slice(0, 15_000), keysOf(first))
  assert.not.ok(keysOf(of.request(1000)).some((key) => known.has(key)))
})

test('at the key limit, the key with the oldest response is reused', () => {
  const of = new BenchWorkload({ clusterId: CLUSTER_ID, machine: 'append' }, settings(), 14_000)
  const first = of.request(12_000)
  const second = of.request(2000)
  first.onResponse()
  const keysOf = ({ transactions }: typeof first) => transactions.flatMap(({ deps }) => deps)
  assert.equal(keysOf(of.request(12_000)), keysOf(first))
  // No request has a response, so there is no alternative.
  assert.not.ok(keysOf(of.request(10)).some((key) => keysOf(second).includes(key)))
})

test('two benchmarks use different keys', () => {
  const [one, other] = [
    made(traffic('documents', { conflicts: 1 }), 10),
    made(traffic('documents', { conflicts: 1 }), 10),
  ]
  const keys = new Set(one.flatMap(({ deps }) => deps))
  assert.ok(other.every(({ deps }) => deps.every((key) => !keys.has(key))))
})

test('the conflict rate and the distribution of hot keys match the settings', () => {
  const even = hotCounts(made(traffic('documents', { conflicts: 0.25, hotKeys: 4 }), 8000))
  assert.is(even.size, 4)
  const total = [...even.values()].reduce((sum, count) => sum + count, 0)
  assert.ok(Math.abs(total / 8000 - 0.25) < 0.03, `${total}`)
  assert.ok(
    [...even.values()].every((count) => Math.abs(count / total - 0.25) < 0.06),
    JSON.stringify([...even]),
  )
  const zipf = [...hotCounts(made(traffic('documents', { conflicts: 1, hotKeys: 100, zipf: 1 }), 8000)).values()].sort(
    (a, b) => b - a,
  )
  // The most frequent of 100 keys has a share of 1 / H(100) = 19 %.
  assert.ok(Math.abs((zipf[0] ?? 0) / 8000 - 0.193) < 0.03, `${zipf[0]}`)
})

test('payloads have the requested size', () => {
  for (const size of [128, 1000]) {
    const [raw] = made(traffic('digest-of-a-file', { payload: size }), 1)
    assert.is(raw?.payload.length, size)
    const [document] = made(traffic('documents', { payload: size }), 1)
    assert.ok(Math.abs((document?.payload.length ?? 0) - size) <= 16, `${document?.payload.length}`)
  }
})

test.run()
