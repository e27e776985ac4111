/** The order files of simulated runs verify, whatever the faults and wherever the range lies. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Signer } from '../../src/lib/protocol/core/signer.js'
import { isReconfiguration } from '../../src/lib/protocol/model/dependency-keys.js'
import type { Manifest } from '../../src/lib/protocol/model/manifest.js'
import { chainBetween } from '../../src/lib/protocol/model/reconfiguration-chain.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { simulateWithPlainMemory } from '../../src/lib/simulator/simulate.js'
import { assertTamperProof, fileOf, provedBy, seed } from './order-file-fixture.js'

/** Runs a fair cluster, and returns the batches of the signer that has executed the most. */
function simulatedOrder(scenario: Partial<Scenario>) {
  const signers: Signer[] = []
  const { violations } = simulateWithPlainMemory(
    { ...DEFAULT_SCENARIO, n: 4, order: 'fair', ...scenario },
    { countBytes: false, make: (options) => signers[signers.push(new Signer(options)) - 1] as Signer },
  )
  assert.equal(violations, [])
  const { journal } = signers.reduce((best, one) => (one.journal.logs.count >= best.journal.logs.count ? one : best))
  const batches = journal.logs.executed.flatMap((batchId) => {
    const { batch, committed } = journal.get(batchId) ?? {}
    return batch && committed && !isReconfiguration(batch.keys) ? { batch, certificate: committed.certificate } : []
  })
  const genesis = journal.epochs.manifests[0] as Manifest
  const file = (listed = batches) =>
    fileOf(genesis.clusterId, listed, (after, until) => chainBetween(journal.epochs, after, until))
  return { genesis, batches, file }
}

test('every range of a simulated run verifies, with restarts, partitions and reconfigurations', () => {
  const faults = [
    { restarts: 2, partitions: 2, delay: '1-200' },
    { admits: 1, evicts: 1, renews: 1 },
    { retentionSeconds: 2 },
  ]
  for (const more of faults) {
    const { genesis, batches, file } = simulatedOrder({ seed, n: 5, txs: 25, windowMs: 6000, ...more })
    const { batches: proved, evidence } = provedBy(genesis, file())
    assert.equal(
      proved.map(({ transactions }) => transactions.map(({ txId }) => txId)),
      batches.map(({ batch }) => batch.txIds),
    )
    assert.equal(evidence, [], `seed ${seed}`)
    for (let i = 1; i < batches.length; i++) provedBy(genesis, file(batches.slice(i, i + 3)))
  }
})

test('changing any field of a fast certificate or a reconfiguration makes a file invalid', () => {
  const { genesis, batches, file } = simulatedOrder({ txs: 12, windowMs: 4000, contention: 1, hotKeys: 1, admits: 1 })
  const end = batches.findIndex(({ batch }) => batch.epoch === 1)
  assert.ok(end >= 2, 'the run has batches in two epochs')
  assertTamperProof(genesis, file(batches.slice(end - 2, end + 1)))
})

test.run()
