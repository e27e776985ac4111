/** Runs the compliance tests that every state machine must pass, and tests the counters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { complies, openMachine, TestKit } from 'musig-paxos/machine-compliance'

/** Loads the bundle into the sandbox, with the state of a new cluster. */
const start = () => TestKit.open('dist/machine.js', { initialValues: 'initial-values.yaml' })

complies({
  test,
  name: 'counters',
  make: () => openMachine('dist/machine.js'),
  // Use few counters so that transactions conflict, and amounts that make some of them fail.
  sample(random) {
    const counter = random.pick(['a', 'b', 'c'])
    return { deps: [`counter:${counter}`], payload: { op: 'add', counter, amount: random.upTo(20) - 10 } }
  },
  invariant(counters) {
    for (const counter of ['a', 'b', 'c']) assert.ok(Number(counters.query(`counter:${counter}`) ?? 0) >= 0)
  },
})

test('a counter can be increased and never goes below zero', async () => {
  const kit = await start()
  const add = (amount: number) => kit.submit({ op: 'add', counter: 'apples', amount }, { as: 'ann' })
  assert.deepEqual(add(3), { ok: true, result: { counter: 'apples', value: 3 } })
  assert.deepEqual(add(-4), { ok: false, reason: 'counter apples would be -1' })
  assert.equal(kit.query('counter:apples'), 3)
})

test('only the administrator can set a counter', async () => {
  const kit = await start()
  const set = { op: 'set', counter: 'apples', amount: 3 }
  assert.deepEqual(kit.submit(set, { as: 'ann' }), { ok: false, reason: 'only the administrator may set a counter' })
  assert.deepEqual(kit.submit(set, { as: 'admin' }), { ok: true, result: { counter: 'apples', value: 3 } })
})
