// runs in CI
/** A Byzantine root signer deals batches to single honest signers, and uses them one by one. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { maxUnexecutedPerRoot } from '../../../../src/lib/protocol/model/cluster-size-limits.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { coordinatorOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

function stage(n: number, backstop = true) {
  const liar = n - 1
  const attack = new Attack({ n, liars: [liar], tolerance: '1/3', rules: { backstop } })
  const { cluster } = attack
  let sequence = 0
  const deal = (keepers: readonly number[], keys = [`k${sequence}`]) => {
    const batch = attack.batchWith(liar, sequence++, cluster.transaction(keys))
    attack.arrive(batch, keepers)
    return batch
  }
  const journalOf = (signer: number) => present(cluster.signers[signer], 'a signer').journal
  return { attack, cluster, honest: attack.honest, liar, deal, journalOf }
}

test('STALL-3: a batch is announced although commits keep restarting its timer', () => {
  assert.ok(isRequestedWithin(12_000, true))
  assert.not.ok(isRequestedWithin(12_000, false))
})

test('TIMEOUT-2: commits of earlier batches restart a timer only for a while', () => {
  assert.ok(isRequestedWithin(36_000, false))
})

function isRequestedWithin(limitMs: number, backstop: boolean): boolean {
  const { attack, cluster, honest, liar, deal } = stage(4, backstop)
  const stock = Array.from({ length: 12 }, () => deal(honest))
  const target = deal(
    [0],
    stock.flatMap(({ keys }) => keys),
  )
  attack.isHeld = ({ message }) => !message.type.startsWith('heads')
  for (const batch of stock.slice(0, limitMs / 3000)) {
    cluster.run(3000)
    attack.give(attack.fast(batch, [...honest, liar]), [0])
  }
  return cluster.sentOf('timeout', target.id).length > 0
}

test('PROPOSE-12: among four signers, no stock stays private behind the limit on undecided batches', () => {
  const { attack, cluster, deal, journalOf } = stage(4)
  attack.isHeld = ({ message }) => message.type === 'prepare' || message.type === 'fetch-sequence'
  for (let i = 0; i < LIMITS.undecidedPerInitiator; i++) deal([0])
  const stock = Array.from({ length: 30 }, () => deal([1]))
  // A second honest holder would make the batches needed anyway.
  cluster.crash(2)
  assert.ok(cluster.runUntil(() => stock.every(({ id }) => journalOf(0).hasArrived(id)), 15_000))
})

test('LOCK-18: a late blocker does not spoil a higher ballot', () => {
  const { attack, cluster, honest, liar, deal, journalOf } = stage(4, false)
  const blocker = deal(honest, ['k'])
  const target = deal(honest, ['k'])
  const order = attack.orderOfVotes(blocker, attack.votes(blocker, [0, 1, liar]))
  attack.isHeld = ({ message }) =>
    (message.type === 'timeout' && message.batchId === blocker.id) || (message.type === 'prepare' && message.ballot < 2)
  const known = present(journalOf(0).get(target.id), 'the target')
  assert.ok(cluster.runUntil(() => known.promised >= 2))
  cluster.run(2 * HOP_MS)
  attack.order(order, [0])
  const endorsed = () => cluster.recordsOf(0, 'endorse').map((record) => record.order.batchId)
  assert.ok(cluster.runUntil(() => endorsed().length === 2))
  assert.equal(endorsed(), [target.id, blocker.id])
})

test('SYNC-3: a coordinator first asks the signers whose votes list a predecessor', () => {
  for (const choice of [0, 1]) {
    const { attack, cluster, honest, liar } = stage(4, false)
    const hidden = attack.batchWith(liar, 0, cluster.transaction(['k']))
    const target = attack.batchWith(liar, 1, cluster.transaction(['k']))
    const coordinator = coordinatorOf(cluster.manifest, target, 1)
    const keeper = present(honest.filter((signer) => signer !== coordinator)[choice], 'a keeper')
    attack.isHeld = ({ message }) =>
      message.type === 'fetch-sequence' || (message.type === 'timeout' && message.batchId === hidden.id)
    attack.arrive(hidden, [keeper])
    attack.arrive(target, honest)
    assert.ok(cluster.runUntil(() => cluster.sentOf('promise', target.id).length === 2))
    // The coordinator would not wait for the promise of a silent root signer (TIMEOUT-17).
    cluster.inject(liar, coordinator, { type: 'heads-request', heights: new Map() })
    cluster.run(HOP_MS)
    const promise = attack.promise(liar, target, 1, [hidden])
    cluster.inject(liar, coordinator, { type: 'promise', batchId: target.id, ballot: 1, promise })
    assert.equal(
      cluster.sentOf('fetch').map(({ to }) => to),
      [keeper],
    )
  }
})

test('SYNC-26: batches that stay private are no stall, and are not downloaded again until they are needed', () => {
  const { attack, cluster, liar, deal, journalOf } = stage(31)
  attack.isHeld = ({ to, message }) => to > 1 && message.type !== 'heads-request'
  for (let i = 0; i < maxUnexecutedPerRoot(cluster.manifest); i++) deal([0])
  const { id: batchId } = deal([1])
  const copies = () => cluster.sentOf('have', batchId).filter(({ to }) => to === 0).length
  cluster.run(60_000)
  assert.equal([copies(), journalOf(0).hasArrived(batchId), cluster.signers[0]?.backstop.stall], [1, false, undefined])
  for (let holder = liar - 9; holder < liar; holder++) {
    const signature = FAKE.bls.sign(
      present(cluster.keys[holder], 'keys').bls,
      timeoutDigest(cluster.manifest, batchId, 1),
    )
    cluster.inject(holder, 0, { type: 'timeout', batchId, ballot: 1, signature })
  }
  assert.ok(cluster.runUntil(() => journalOf(0).hasArrived(batchId)))
})

test.run()
