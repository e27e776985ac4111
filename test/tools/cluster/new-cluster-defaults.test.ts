/** What a new cluster gets without flags, and which reconfigurations may not weaken it. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { boundsOf, parseTolerance } from '../../../src/lib/protocol/model/manifest.js'
import { consensusSettings, localConsensusSettings } from '../../../src/lib/tools/cluster/new-cluster-defaults.js'
import { refuseWeakeningStep } from '../../../src/lib/tools/cluster/refuse-weakening-step.js'
import { inheritRules } from '../../../src/lib/tools/cluster/state-export/cluster-settings.js'

const ORIGINAL = { tolerance: '1/2', deltaMs: 50, fanout: 2 }
const ONE_THIRD = { tolerance: '1/3', deltaMs: 0, fanout: 'auto' }
const bounds = (n: number, tolerance: string) => boundsOf(n, parseTolerance(tolerance))

test('a demo shows the original design, and a cluster with real data has the tolerance 1/3', () => {
  assert.equal(localConsensusSettings({}), { ...ORIGINAL, n: 7 })
  assert.equal(localConsensusSettings({ n: 31 }), { ...ORIGINAL, n: 31 })
  assert.equal(localConsensusSettings({ machineFile: 'a.mjs' }), { ...ONE_THIRD, n: 4 })
  assert.equal(localConsensusSettings({ genesisFile: 'a.jsonl', n: 31 }), { ...ONE_THIRD, n: 31 })
  assert.equal(consensusSettings({ distanceMs: 40 }), ONE_THIRD)
})

test('a demo of any size survives a crash and a Byzantine signer if the tolerance 1/3 would', () => {
  for (let n = 1; n <= 200; n++) {
    const [demo, oneThird] = [bounds(n, localConsensusSettings({ n }).tolerance), bounds(n, '1/3')]
    for (const bound of ['crashBound', 'asyncByzantineBound'] as const)
      assert.ok(demo[bound] >= Math.min(1, oneThird[bound]), `${bound} of ${n} signers`)
  }
})

test('the tolerance 1/2 or a delay bound selects the original design anywhere, with a size that suits it', () => {
  assert.equal(localConsensusSettings({ machineFile: 'a.mjs', tolerance: '0.5' }), {
    ...ORIGINAL,
    tolerance: '0.5',
    n: 7,
  })
  assert.equal(localConsensusSettings({ machineFile: 'a.mjs', deltaMs: 50 }), { ...ORIGINAL, n: 7 })
  assert.equal(localConsensusSettings({ n: 5, deltaMs: 50 }), { ...ORIGINAL, n: 5 })
  assert.equal(consensusSettings({ tolerance: '1/2', distanceMs: 40 }), { ...ORIGINAL, deltaMs: 130 })
  assert.equal(consensusSettings({ deltaMs: 0 }), ONE_THIRD)
})

test('a chosen rule wins over that of an export, and fair order still gets a time bound', () => {
  const recorded = { order: 'default', retentionSeconds: '60', timeBoundMs: 'none' }
  const exported = { settings: Object.entries(recorded).map(([name, value]) => ({ name, value })) }
  assert.equal(inheritRules({ retentionSeconds: 0 }, exported), {
    order: undefined,
    retentionSeconds: 0,
    timeBoundMs: 0,
  })
  assert.equal(inheritRules({ order: 'fair' }, exported), {
    order: 'fair',
    retentionSeconds: 60,
    timeBoundMs: undefined,
  })
})

test('a step is refused only if it opens the original design to a fork by one signer', () => {
  const step = (from: number, to: number, tolerance: string) => () =>
    refuseWeakeningStep(bounds(from, tolerance), bounds(to, tolerance))
  for (const from of [6, 4]) assert.throws(step(from, 5, '1/2'), /could fork.*--force/)
  for (const allowed of [step(7, 6, '1/2'), step(5, 5, '1/2'), step(5, 6, '1/2'), step(6, 6, '1/2'), step(4, 3, '1/3')])
    assert.not.throws(allowed)
})

test.run()
