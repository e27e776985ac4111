// runs in CI
/** Too few signers hold a batch to report its doubtful certificate as final (GUARD-40, EPOCH-36). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { FinalityConditions } from '../../../src/lib/protocol/core/guard/finality-conditions.js'
import { scenario } from '../../simulation/replicas/scenario.js'

const { isDoubtful } = FinalityConditions.prototype
test.after.each(() => void Object.assign(FinalityConditions.prototype, { isDoubtful }))

test('a signer fetches the ended epoch from the only holder, while too few have pruned it for state sync', () =>
  scenario({ deltaMs: 50, retentionSeconds: 2 }, async (s) => {
    await s.stop(1)
    s.host(1).isArchive = true
    await s.start(1)
    await s.commit(2)
    await s.advance(300)
    s.kill(0)
    const { journal } = s.replica(1)
    const before = journal.logs.count
    for (let i = 0; i < 3; i++) await s.commit(2)
    await s.advance(300)
    const missed = journal.logs.from(before).find((id) => journal.batches.certificateOf(id)?.type === 'fast')
    assert.ok(missed)
    await s.commitUntilPruned(2)
    s.kill(4)
    // This stands in for a Byzantine signer that gave the archive signer a doubtful copy.
    FinalityConditions.prototype.isDoubtful = function (certificate) {
      return certificate.batchId === missed || isDoubtful.call(this, certificate)
    }
    await s.start(0)
    await s.commit(0)
    assert.is(s.replica(0).journal.stateSyncedCount, 0)
  }))

test.run()
