/** A proof from an automatic epoch stays verifiable after the journal has forgotten that epoch. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { judgeEvidence } from '../../../src/lib/inspect/verification/verify-evidence.js'
import { FaultTracker } from '../../../src/lib/node/signer/fault-tracker.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { renewedManifest } from '../../../src/lib/protocol/model/reconfiguration.js'
import { chainBetween } from '../../../src/lib/protocol/model/reconfiguration-chain.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { FAKE } from '../../protocol/core/small-cluster.js'
import { EpochsFixture } from '../../protocol/model/epochs-fixture.js'
import { Liars } from '../../protocol/model/evidence-samples.js'

test('a proof names its epoch, whose manifest a restarted signer and a command derive', async () => {
  const settings = { n: 7, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {}, retentionSeconds: 60 }
  const { manifest: genesis, keys } = getSigners(FAKE, settings)
  const manifest = renewedManifest(genesis, 40)
  const sample = new Liars(FAKE, { manifest, keys }).samples().find(({ evidence }) => evidence.type === 'double-vote')
  assert.ok(sample)
  const store = mkdtempSync(join(tmpdir(), 'musig-faults-'))
  const trackerIn = (current: Manifest) =>
    new FaultTracker({
      manifests: () => [genesis, current],
      chainTo: () => [],
      crypto: FAKE,
      store,
      log: pino({ enabled: false }),
    })
  try {
    const first = trackerIn(manifest)
    first.recordEvidence(sample.evidence)
    await first.evidence.flushed()
    const restarted = trackerIn(renewedManifest(genesis, 9000))
    await restarted.loadEvidence()
    const [held] = restarted.evidence.held
    assert.equal(held?.signers, sample.guilty)
    const json = JSON.parse(readFileSync(join(store, held?.file ?? ''), 'utf8'))
    const isValidUnder = (one: Manifest) => judgeEvidence(FAKE, [one], json, 'proof').verdict.valid
    assert.equal([genesis, manifest].map(isValidUnder), [true, true])
  } finally {
    rmSync(store, { recursive: true, force: true })
  }
})

test('the proofs against an evicted signer leave room for the signer that inherits its index', async () => {
  const cluster = new EpochsFixture(FAKE, 5)
  const { epochs, genesis } = cluster
  const store = mkdtempSync(join(tmpdir(), 'musig-faults-'))
  const tracker = new FaultTracker({
    manifests: () => epochs.manifests,
    chainTo: (epoch) => chainBetween(epochs, 0, epoch),
    crypto: FAKE,
    store,
    log: pino({ enabled: false }),
  })
  const accuseIndex1 = (sequence: number) => {
    const liars = new Liars(FAKE, { manifest: epochs.manifest, keys: cluster.keysOf(epochs.manifest) })
    const [a, b] = [liars.batch(1, ['a'], sequence), liars.batch(1, ['b'], sequence)]
    const [first, second] = a.id < b.id ? [a, b] : [b, a]
    tracker.recordEvidence({ type: 'double-batch', first, second })
  }
  try {
    for (let sequence = 0; sequence <= LIMITS.proofsOfAKind; sequence++) accuseIndex1(sequence)
    cluster.take(cluster.evict(1))
    accuseIndex1(0)
    await tracker.evidence.flushed()
    const { held } = tracker.evidence
    assert.is(held.length, LIMITS.proofsOfAKind + 1)
    const json = JSON.parse(readFileSync(join(store, held.at(-1)?.file ?? ''), 'utf8'))
    assert.equal([json.epoch, judgeEvidence(FAKE, [genesis], json, 'proof').verdict.valid], [1, true])
  } finally {
    rmSync(store, { recursive: true, force: true })
  }
})

test.run()
