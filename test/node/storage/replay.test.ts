/**
 * Records are replayed one by one at startup, even if the signer had to roll back its order,
 * because a long history does not fit into memory.
 */

import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Executor } from '../../../src/lib/node/execution/executor.js'
import { replayRecords } from '../../../src/lib/node/replica/checkpoints/replay.js'
import { Signer } from '../../../src/lib/protocol/core/signer.js'
import { encodeRecord, recordCodec } from '../../../src/lib/protocol/model/write-ahead-log-records.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { FAKE, SmallCluster } from '../../protocol/core/small-cluster.js'
import { executeNow } from '../execution/execute-now.js'
import { loaded } from '../execution/loaded-machine.js'

const NO_KEY = new Uint8Array(32)

/**
 * Builds a signer that has executed batches and repeatedly rolled back to the given numbers of
 * batches.
 */
function forgetful(stands: readonly number[]): SmallCluster {
  const cluster = new SmallCluster({ n: 3 })
  for (const count of [...stands, 0]) {
    for (let i = 0; i < 6; i++) assert.ok(cluster.settle(cluster.propose(i % 3, ['k']).id))
    if (count === 0) break
    cluster.crash(1)
    cluster.records[1]?.push({ type: 'forget', stands: count })
    cluster.restart(1)
    assert.ok(
      cluster.runUntil(
        () => cluster.signers[1]?.journal.logs.orderDigest === cluster.signers[0]?.journal.logs.orderDigest,
      ),
    )
  }
  return cluster
}

for (const stands of [[], [3], [5, 2], [2, 5], [4, 9, 6]])
  test(`records are replayed one by one, and the state machine applies only the final order, where ${stands.join(', ') || 'all'} batches were kept`, () => {
    const cluster = forgetful(stands)
    const { manifest, keys } = cluster
    const signing = { blsSecretKey: keys[1]?.bls ?? NO_KEY, linkSecretKey: keys[1]?.link ?? NO_KEY }
    const signer = new Signer({ self: 1, manifest, crypto: FAKE, ...signing, check: () => undefined })
    const [again, whole] = [new Executor(loaded(new MixingMachine())), new Executor(loaded(new MixingMachine()))]
    const encoded = (cluster.records[1] ?? []).map((record) => encodeRecord(recordCodec(manifest.clusterId), record))
    replayRecords(encoded, signer.journal, {
      apply: (record) => signer.restore([record]),
      onExecuted: (executed, isValid) => isValid && again.queue.add(executed, true),
      onEpochStarted: () => {},
    })
    for (const executed of cluster.executed[0] ?? []) executeNow(whole, executed)
    assert.equal([again.executedBatches, again.machineDigest], [6 * (stands.length + 1), whole.machineDigest])
  })

test.run()
