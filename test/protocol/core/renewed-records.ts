/** The records of a signer whose cluster has passed through several garbage-collection epochs. */
import * as assert from 'uvu/assert'
import { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { change } from './membership/eviction.js'
import { SmallCluster } from './small-cluster.js'

export const PERIOD = 100
/** Epoch e begins at `START + e * PERIOD`, in Unix seconds. */
export const START = 1_700_000_000
/** The number of batches in an epoch, including the reconfiguration that ends it. */
export const BATCHES_PER_EPOCH = 3
const EPOCHS = 5

export const renewedCluster = new SmallCluster({ n: 3 })
for (let epoch = 0, { manifest } = renewedCluster; epoch < EPOCHS; epoch++) {
  for (let i = 1; i < BATCHES_PER_EPOCH; i++) {
    renewedCluster.submit(0, renewedCluster.transaction(['k']))
    renewedCluster.run(1000)
  }
  const time = START + (epoch + 1) * PERIOD
  const { transaction, next } = change(renewedCluster, { type: 'renew', time }, manifest)
  manifest = next
  renewedCluster.submit(1, transaction, time)
  renewedCluster.run(5000)
  renewedCluster.restartEach()
  renewedCluster.run(1000)
}
assert.is(renewedCluster.signers[0]?.journal.logs.count, EPOCHS * BATCHES_PER_EPOCH)

/** The records of signer 0. */
export const renewedRecords = renewedCluster.records[0] ?? []

/** A journal for these records that reports a retention period. */
export class JournalWithRetention extends Journal {
  constructor(private readonly settings: Partial<Manifest> = {}) {
    super(renewedCluster.manifest)
  }

  override get manifest(): Manifest {
    return { ...super.manifest, retentionSeconds: PERIOD, ...this.settings }
  }
}

/** Returns the journal of signer 0 at the first point where a condition holds. */
export function journalWhen(holds: (journal: Journal) => boolean, settings?: Partial<Manifest>): Journal {
  const journal = new JournalWithRetention(settings)
  for (const record of renewedRecords) if (!holds(journal)) journal.apply(record)
  assert.ok(holds(journal))
  return journal
}
