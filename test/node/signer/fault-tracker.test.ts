/** A proof from an automatic epoch stays verifiable after the journal has forgotten that epoch. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Manifest } from '../../../src/lib/core/model/manifest.js'
import { renewedManifest } from '../../../src/lib/core/model/reconfiguration.js'
import { manifestsForEvidence, verifyEvidenceFile } from '../../../src/lib/inspect/verify-evidence.js'
import { FaultTracker } from '../../../src/lib/node/signer/fault-tracker.js'
import { getSigners } from '../../../src/lib/simulator/signer-keys.js'
import { Liars } from '../../core/model/evidence-samples.js'
import { FAKE } from '../../core/small-cluster.js'

test('a proof names its epoch, whose manifest a restarted signer and a command derive', async () => {
  const settings = { n: 7, tolerance: '1/2', deltaMs: 0, fanout: 2, regions: [], timing: {}, retentionSeconds: 60 }
  const { manifest: genesis, keys } = getSigners(FAKE, settings)
  const manifest = renewedManifest(genesis, 40)
  const sample = new Liars(FAKE, { manifest, keys }).samples().find(({ evidence }) => evidence.type === 'double-vote')
  assert.ok(sample)
  const store = mkdtempSync(join(tmpdir(), 'musig-faults-'))
  const trackerIn = (current: Manifest) =>
    new FaultTracker({ manifests: () => [genesis, current], crypto: FAKE, store, log: pino({ enabled: false }) })
  try {
    const first = trackerIn(manifest)
    first.recordEvidence(sample.evidence)
    await first.evidence.flushed()
    const restarted = trackerIn(renewedManifest(genesis, 9000))
    await restarted.loadEvidence()
    const [held] = restarted.evidence.held
    assert.equal(held?.signers, sample.guilty)
    const json = JSON.parse(readFileSync(join(store, held?.file ?? ''), 'utf8'))
    const isValidUnder = (one: Manifest) => verifyEvidenceFile(FAKE, one, json, 'proof').valid
    assert.equal([genesis, ...manifestsForEvidence([genesis], json)].map(isValidUnder), [true, true])
  } finally {
    rmSync(store, { recursive: true, force: true })
  }
})

test.run()
