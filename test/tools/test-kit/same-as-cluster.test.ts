// runs in CI
/** The test kit and a cluster under retention run the same transactions. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import type { Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import { TestKit } from '../../../src/state-machine-compliance-tests.js'
import { withCounters } from '../cluster/reconfiguration/counter-cluster.js'
import { bench } from '../cluster/reconfiguration-fixture.js'

const machine = bench.file(
  'evaluate.mjs',
  `import 'musig:sandbox'
export const apply = (transaction, state, position) =>
  ({ ok: true, result: eval(JSON.parse(new TextDecoder().decode(transaction.payload))) })
export const onTimer = () => ({ ok: true, result: null })`,
)
const keys = (count: number) => `for (let i = 0; i < ${count}; i++) state.get('k' + i)`

const CASES: [succeeds: boolean, code: string, deps?: string[]][] = [
  [true, '[transaction.deps, transaction.nonce.length, transaction.client.length, transaction.signature.length]'],
  [true, '[transaction.nonce, transaction.signature].map((bytes) => new Set(bytes).size > 6)'],
  [true, 'Math.round((transaction.expiry - position.timeMs / 1000) / 60)'],
  [
    true,
    '[Object.keys(position), position.txId.length, position.batchId.length, [...position.heights.keys()]]',
    ['b', 'a'],
  ],
  [true, '[position.timeMs, position.batchId, transaction.signature.toHex()]', []],
  [true, 'state.set(transaction.nonce.toHex(), 1)'],
  [true, 'state.set("day" + Math.floor(position.timeMs / 86400000), 1)'],
  [true, 'state.grant(transaction.client, "a")'],
  [true, keys(64)],
  [false, keys(65)],
  [false, 'state.setTimer("t" + position.timeMs, { atMs: position.timeMs + 60000 })'],
  [false, 'state.set(new Date().toISOString(), 1)'],
  [false, 'state.set(position.txId, 1)'],
  [false, 'state.set(position.batchId, 1)'],
  [false, 'state.set(transaction.signature.toHex(), 1)'],
  [false, 'state.set("x".repeat(100) + transaction.nonce.toHex(), 1)'],
  [false, 'state.set("musig:epoch", 1)'],
  [false, 'state.set("\\ufeffa", 1)'],
  [false, 'state.set("musig:reader:all", ["*"])'],
  [false, 'state.get("a")', ['b']],
  [false, '"x".repeat(70000)'],
  [false, 'null', ['']],
  ...[' a ', 'a\nb', 'a\u200b', 'a,b'].map((key): [boolean, string] => [true, `state.set(${JSON.stringify(key)}, 1)`]),
]

/** A refusal is a failed receipt or an error, whose text may contain a time or an id. */
function outcomeOf(submit: () => Promise<Receipt | null>): Promise<unknown> {
  return submit().then(
    (receipt) => (receipt?.ok ? { result: receipt.result } : 'refused'),
    (error: MusigError) => (['BAD_INPUT', 'MACHINE_FAILED'].includes(error.code) ? 'refused' : error.message),
  )
}

test.after(() => bench.remove())

test('both give the same results, and refuse the same transactions', () =>
  withCounters('kit', async (cluster) => {
    await cluster.musig('cluster', 'up', '-n', '1', '--retention', '1d', '--machine', machine)
    const kit = await TestKit.open(machine)
    const differences: unknown[] = []
    for (const [succeeds, code, deps = 'auto' as const] of CASES) {
      const options = { deps, secretKey: new Uint8Array(32).fill(1), maxAttempts: 2, timeoutMs: 60_000 }
      const real = await outcomeOf(async () => (await cluster.client.submitJson(code, options)).receipt)
      const tested = await outcomeOf(async () => kit.submit(code, { as: 'ann', deps }))
      if (JSON.stringify(real) !== JSON.stringify(tested) || succeeds === (real === 'refused'))
        differences.push({ code, real, tested })
    }
    assert.equal(differences, [])
  }))

test('the kit finds a key that changes at a deadline, directly before it and at it', async () => {
  for (const timeMs of [999, 1000]) {
    const kit = await TestKit.open(machine, { timeMs })
    assert.ok(kit.submit('state.set(position.timeMs < 1000 ? "open" : "closed", 1)').ok)
  }
})

test.run()
