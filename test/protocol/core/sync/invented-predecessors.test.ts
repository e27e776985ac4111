/** With the guard, f_s Byzantine votes can put invented ids into a valid ORDER (SYNC-25). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { newIds } from '../../../held-memory.js'
import { Attack } from '../attack.js'

const LIMIT = 16
const original = { ...THRESHOLDS }
test.before(() => void Object.assign(THRESHOLDS, { mentionedBatches: LIMIT, listedBatches: LIMIT }))
test.after(() => void Object.assign(THRESHOLDS, original))

test('proposed values with invented predecessors start a bounded number of fetches', () => {
  const attack = new Attack({ n: 5, liars: [3, 4], deltaMs: 50 })
  const batch = attack.batch(4)
  attack.arrive(batch, attack.honest)
  const invented = newIds(10 * LIMIT)
  for (let from = 0; from < invented.length; from += LIMIT) {
    const named = invented.slice(from, from + LIMIT).map((id) => ({ ...batch, id }))
    attack.order(attack.orderOfVotes(batch, attack.votes(batch, [0, 1, 3, 4], named)), [0])
  }
  const { missing } = present(attack.cluster.signers[0], 'the victim').components.certificates
  assert.is(invented.filter((id) => missing.isFetching(id)).length, 2 * LIMIT)
})

test.run()
