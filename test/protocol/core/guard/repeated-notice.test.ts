/** A signer that has turned a batch away has only 4Δ to obtain it after a further NOTICE. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { digestsOf } from '../../../../src/lib/protocol/model/certificate.js'
import { Attack } from '../attack.js'

const DELTA_MS = 50

test('GUARD-6: a repeated NOTICE for a missing batch makes a signer ask its sender at once', () => {
  const attack = new Attack({ n: 5, liars: [3, 4], deltaMs: DELTA_MS })
  const { cluster } = attack
  const batch = attack.batch(4)
  attack.arrive(batch, [0, 1])
  const order = attack.orderOfVotes(batch, attack.votes(batch, [0, 1, 3, 4]))
  const round = { type: 'order', ...digestsOf(cluster.manifest, order) } as const
  const arrivesAfterNotice = (): boolean | undefined => {
    cluster.inject(0, 2, { type: 'notice', batchId: batch.id, ballot: 0, heights: new Map(), round })
    cluster.run(4 * DELTA_MS)
    return cluster.signers[2]?.journal.hasArrived(batch.id)
  }
  // Turning a batch away is the same as losing its message.
  attack.isHeld = ({ to }) => to === 2
  assert.not.ok(arrivesAfterNotice())
  attack.isHeld = () => false
  assert.ok(arrivesAfterNotice())
})

test.run()
