/** A signer keeps asking for the predecessor of a committed batch, and names it (SYNC-24). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { Attack } from '../attack.js'

const [VICTIM, LIAR] = [2, 3]

/** The victim commits a batch whose predecessor it lacks, and hears nothing from honest signers. */
function withholdPredecessor() {
  const attack = new Attack({ n: 4, tolerance: '1/3', liars: [LIAR] })
  const { cluster } = attack
  const earlier = attack.batch(LIAR)
  const later = attack.batchWith(LIAR, 1, cluster.transaction(['k']))
  attack.isHeld = ({ to }) => to === VICTIM
  for (const batch of [earlier, later]) attack.arrive(batch, [0, 1])
  const hasVotes = () => [0, 1].every((signer) => cluster.recordsOf(signer, 'vote').length === 2)
  for (const signer of [0, 1])
    cluster.inject(LIAR, signer, { type: 'propose', batch: later, reference: { heights: new Map(), pending: [] } })
  cluster.runUntil(hasVotes)
  const order = attack.orderOfVotes(later, attack.votes(later, [0, 1, LIAR], [earlier]))
  attack.order(order, [0, 1])
  attack.showLock(later, attack.lock(order), [0, 1])
  const certificate = present(attack.certified(order), 'a certificate')
  cluster.inject(LIAR, VICTIM, { type: 'have', batch: later, certificate })
  return { attack, cluster, earlier, victim: present(cluster.signers[VICTIM], 'the victim') }
}

test('a signer requests a missing predecessor again, even if its fetch has ended', () => {
  const { attack, cluster, earlier, victim } = withholdPredecessor()
  victim.components.certificates.missing.stop()
  attack.isHeld = ({ to, message }) => to === VICTIM && message.type !== 'have'
  assert.ok(cluster.runUntil(() => victim.journal.hasArrived(earlier.id)))
})

test('a signer names the batch for which it waits, until that batch is decided', () => {
  const { attack, cluster, earlier, victim } = withholdPredecessor()
  const { awaited } = victim.components.certificates
  assert.ok(cluster.runUntil(() => (awaited.oldest?.waitedMs ?? 0) > 30_000))
  assert.equal([awaited.oldest?.batchId, awaited.oldest?.isMissing], [earlier.id, true])
  attack.arrive(earlier, [VICTIM])
  assert.is(awaited.oldest?.isMissing, false)
  attack.isHeld = () => false
  assert.ok(cluster.runUntil(() => victim.journal.isDecided(earlier.id), 200_000))
  assert.is(awaited.oldest, undefined)
})

test.run()
