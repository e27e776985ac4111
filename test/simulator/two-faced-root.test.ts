// runs in CI
/** The strategy `two-faced-root` contradicts itself even where a root signer orders with a bare quorum. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chooseByzantineSigners } from '../../src/lib/simulator/choose-byzantine-signers.js'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'

const FLAT_TREE = { ...DEFAULT_SCENARIO, n: 7, fanout: '6', tolerance: '1/3', liars: 1, lie: 'two-faced-root' }

test('a two-faced root signer of a flat tree is proved faulty after conflicts', () => {
  const escaped = [1, 2, 3].filter((seed) => {
    const scenario = { ...FLAT_TREE, seed, txs: 28, windowMs: 400, contention: 1 }
    const convicted = simulate(scenario).convicted.map(({ signer }) => signer)
    return String(convicted) !== String([...chooseByzantineSigners(scenario).byzantineSigners])
  })
  assert.equal(escaped, [])
})

test.run()
