/** A keyed module outside the sandbox that leaves asynchronous work unfinished (UPGRADE-22). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { startBlockingKeyedMachine } from '../../../../src/lib/node/execution/keyed/blocking-keyed-machine.js'
import {
  nameInCluster,
  PORTABLE_RULES,
  SYNCHRONOUS_RULES,
} from '../../../../src/lib/protocol/machines/state-machine-versions.js'
import { FINISHED, UNFINISHED } from '../sandbox/unfinished-calls.js'
import { codeOf } from './runtime-bench.js'

const TIMERS = ['setTimeout', 'setImmediate', 'queueMicrotask', 'process.nextTick'].map(
  (schedule) => `${schedule}(() => state.set('b', 10))`,
)
/** Node creates promises when it loads this global, at its first use. */
const SUCCEEDING = [...FINISHED, 'state instanceof FormData']
const CASES = [...UNFINISHED, ...TIMERS, ...SUCCEEDING]
const SOURCE = `const CASES = [${CASES.map((code) => `(state) => ${code}`)}]
export function apply({ payload }, state) {
  state.set('a', (state.get('a') ?? 0) + 1)
  CASES[new TextDecoder().decode(payload)](state)
  return { ok: true }
}
export const keysOf = (path) => (path === 'late' ? [] : undefined)
export const query = () => (Promise.resolve().then(), 1)`

async function run(version: number) {
  const machine = await startBlockingKeyedMachine({ ...(await codeOf(SOURCE)), version }, {})
  const unsigned = { deps: ['a', 'b'], client: null, nonce: new Uint8Array(), expiry: null, signature: null }
  const succeeded = CASES.filter((_, i) => machine.apply({ ...unsigned, payload: utf8(String(i)) }).ok)
  return { machine, succeeded }
}

test('such a call fails, and changes nothing', async () => {
  const { machine, succeeded } = await run(SYNCHRONOUS_RULES)
  assert.equal([succeeded, machine.query('a')], [SUCCEEDING, SUCCEEDING.length])
  assert.throws(() => machine.query('late'), /asynchronous work unfinished/)
  machine.close()
})

test('under earlier rules its result stands, and the node reports it', async () => {
  const { machine, succeeded } = await run(PORTABLE_RULES)
  assert.equal([succeeded, machine.query('a'), machine.query('late')], [CASES, CASES.length, 1])
  assert.is(machine.watch.report().failures.apply, CASES.length - SUCCEEDING.length)
  machine.close()
})

test('only a cluster that began with the rule keeps it after a step', () => {
  const step = 'sha256:ab/5/keyed'
  for (const genesis of ['sha256:cd/6/keyed', 'sha256:cd/quickjs2-1000000-1-64/keyed'])
    assert.is(nameInCluster(step, genesis), 'sha256:ab/6/keyed')
  for (const genesis of ['sha256:cd/5/keyed', 'sha256:cd/quickjs1-1000000-1-64/keyed', 'documents/6'])
    assert.is(nameInCluster(step, genesis), step)
})

test.run()
