// runs in CI
/** In a deep tree, the reports name a signer that omits or forges messages, and no honest one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { DEFAULT_SCENARIO } from '../../src/lib/simulator/scenario.js'
import { simulate } from '../../src/lib/simulator/simulate.js'
import { honestSignersNamed, LOCAL_CLUSTER, observeFaults } from './observed-faults.js'

const DEEP_TREE = { ...LOCAL_CLUSTER, n: 15, liars: 1, contention: 0 }

for (const lie of ['silent', 'withhold', 'censor', 'withheld-certificate', 'certificate-to-one', 'half-proposal'])
  test(`only the signer with the strategy ${lie} is suspected of omissions`, () => {
    const { omitting, everOmitting, byzantine } = observeFaults({
      ...DEEP_TREE,
      lie,
      txs: lie === 'half-proposal' ? 150 : 45,
    })
    assert.equal(omitting, [...byzantine])
    assert.equal(everOmitting, [...byzantine])
  })

test('the root signer names the child that forges the votes of its subtree', () => {
  const { accused, byzantine } = observeFaults({ ...DEEP_TREE, lie: 'lie-subtree', txs: 45 })
  assert.equal([...accused.keys()], [...byzantine])
})

for (const lie of ['boast', 'invent', 'flip', 'equivocate', 'bad-share', 'lie-subtree', 'replay-any'])
  test(`no honest signer is blamed for passing on votes of the strategy ${lie} that a quorum needs`, () => {
    const scenario = { ...DEEP_TREE, lie, liars: 4, txs: 10, windowMs: 3000, limitMs: 15_000 }
    const { accused, byzantine } = observeFaults(scenario, { settleMs: 2000 })
    assert.equal(
      [...accused].filter(([signer]) => !byzantine.has(signer)),
      [],
    )
  })

test('a coordinator names the signer whose promise has a blocker without a justification', () => {
  const scenario = { ...DEEP_TREE, lie: 'false-blockers', txs: 8, windowMs: 50, contention: 1, loss: 0.15 }
  const { accused, byzantine, result } = observeFaults(scenario)
  assert.ok(result.batches.recovered > 0)
  assert.equal([...accused.keys()], [...byzantine])
})

test('withholding signers add nothing to a quorum, even as inner or root signers', () => {
  const scenario = { ...DEFAULT_SCENARIO, n: 15, lie: 'withhold', txs: 6, limitMs: 20_000 }
  assert.is(simulate({ ...scenario, liars: 4 }).batches.executed, 0)
  assert.ok(simulate({ ...scenario, liars: 3 }).batches.executed > 0)
})

test('no honest signer is named in disturbed runs', () => {
  assert.equal([3, 7, 21, 24].flatMap(honestSignersNamed), [])
})

test.run()
