/** A checkpoint is taken only if the state machine has applied exactly the journal's batches. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Id } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import { AppliedBatches } from '../../../../src/lib/node/replica/checkpoints/applied-batches.js'
import type { SummaryList } from '../../../../src/lib/node/storage/summary-list.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import { SmallCluster } from '../../../protocol/core/small-cluster.js'

const cluster = new SmallCluster({ n: 1 })
cluster.settle(cluster.propose(0, ['key']).id)
const sample = present(cluster.executed[0]?.[0], 'an executed batch')

/** Each hex digit stands for the id that repeats it. 1 and 2 have the same XOR as 4 and 7. */
function peer() {
  const idsOf = (digits: string) => [...digits].map((digit) => digit.repeat(64))
  const node = { journal: new Journal(cluster.manifest) }
  const [order, verdicts] = [[] as Id[], [] as boolean[]]
  const summaries = { put: () => 0 } as unknown as SummaryList
  const applied = new AppliedBatches(summaries, node, { batchIdAt: (position) => order[position] })
  return {
    verdicts,
    rebuild: () => Object.assign(node, { journal: new Journal(cluster.manifest) }),
    capture: () => applied.whenLevel((isSame) => verdicts.push(isSame)),
    order(digits: string) {
      for (const id of idsOf(digits)) node.journal.logs.append(id, [])
    },
    apply(digits: string) {
      for (const id of idsOf(digits)) {
        order.push(id)
        applied.add({ ...sample, batch: { ...sample.batch, id } }, [])
      }
    },
  }
}

test('the same batches match in any order, and later ones with the same XOR do not', () => {
  const { verdicts, order, apply, capture } = peer()
  order('12')
  capture()
  order('47')
  capture()
  apply('4721')
  assert.equal(verdicts, [false, true])
})

test('rebuilt logs match only once they have the batches that were applied before', () => {
  const { verdicts, order, apply, capture, rebuild } = peer()
  order('12')
  apply('12')
  capture()
  rebuild()
  order('47')
  capture()
  order('12')
  capture()
  apply('47')
  assert.equal(verdicts, [true, false, true])
})

test.run()
