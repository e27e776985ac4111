/** Runs the compliance tests that every state machine must pass, and tests the counters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientKey, complies, openMachine, positionOf, transactionOf } from 'musig-paxos/machine-compliance'

/** Loads the bundle into the sandbox, as a node does. */
const make = () => openMachine('dist/machine.js')

complies({
  test,
  name: 'counters',
  make,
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
  const counters = await make()
  const add = (amount: number) => {
    const transaction = transactionOf({ deps: ['counter:apples'], payload: { op: 'add', counter: 'apples', amount } })
    return counters.apply(transaction, positionOf(transaction))
  }
  assert.deepEqual(add(3), { ok: true, result: { counter: 'apples', value: 3 } })
  assert.deepEqual(add(-4), { ok: false, reason: 'counter apples would be -1' })
  assert.equal(counters.query('counter:apples'), 3)
  counters.close()
})

test('a client that is not the administrator cannot set a counter', async () => {
  const counters = await make()
  const payload = { op: 'set', counter: 'apples', amount: 3 }
  const transaction = transactionOf({ deps: ['admin', 'counter:apples'], payload, client: clientKey(0) })
  const receipt = counters.apply(transaction, positionOf(transaction))
  assert.deepEqual(receipt, { ok: false, reason: 'only the administrator may set a counter' })
  counters.close()
})
