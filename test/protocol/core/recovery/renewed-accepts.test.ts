// runs in CI
/**
 * A Byzantine coordinator renews the outdated accepts of some signers in each of its ballots, so that
 * they cannot concede the forced values of the honest ballots in between (protocol/recovery.md, NACK-11).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

const N = 7
const LIAR = 6
const MINORITY = [0, 3]
const MAJORITY = [1, 2, 4, 5]

/** With `changesValues`, the liar uses every other ballot to give the majority an equivalent value. */
function decideDespiteRenewals(changesValues: boolean): void {
  const attack = new Attack({ n: N, liars: [LIAR] })
  const { cluster, honest } = attack
  const { recoveryTimeoutMs } = cluster.manifest.timing
  const batches = [attack.batch(LIAR), attack.batch(LIAR), attack.batch(LIAR)]
  const at = (i: number) => present(batches[i % 3], 'a batch')
  for (const batch of batches) attack.arrive(batch, [0, 1, 2])
  for (const batch of batches.toReversed()) attack.arrive(batch, [3, 4, 5])
  /** Returns a signer of the majority without whose vote the value of `batch` omits `other`. */
  const witness = (batch: Batch, other: Batch) => (batches.indexOf(other) < batches.indexOf(batch) ? 1 : 4)
  const orderOf = (batch: Batch, listed: Batch, omitted: Batch) => {
    const voters = [...honest, LIAR].filter((signer) => signer !== witness(batch, omitted))
    return attack.orderOfVotes(batch, attack.votes(batch, voters, [listed]))
  }
  // The network loses messages until each batch has reached a ballot of the liar.
  attack.isHeld = ({ message }) => message.type === 'promise' || (message.type === 'timeout' && message.ballot === N)
  // The majority accepts a cycle, and the minority the opposite one.
  const forced = batches.map((batch, i) => orderOf(batch, at(i + 2), at(i + 1)))
  for (const order of forced) attack.order(order, MAJORITY, 0)
  for (const [i, batch] of batches.entries()) attack.order(orderOf(batch, at(i + 1), at(i + 2)), MINORITY, 0)
  cluster.run(16 * N * recoveryTimeoutMs)
  const ballots = batches.map(() => N)
  const ballotOf = (i: number) => present(ballots[i % 3], 'a ballot')
  /** Runs the liar's ballot without one promise of the majority, so that no value is forced. */
  const coordinate = (i: number, listed: Batch[], omitted: Batch, signers: number[]) => {
    const batch = at(i)
    attack.prepare(batch, ballotOf(i), honest, 0)
    for (const sent of cluster.sentOf('promise', batch.id)) {
      sent.message = { ...sent.message, promise: { ...sent.message.promise, backings: [] } }
      if (sent.from === witness(batch, omitted)) cluster.sent.splice(cluster.sent.indexOf(sent), 1)
    }
    const order = attack.orderOfPromises(batch, ballotOf(i), listed)
    attack.order(order, signers, HOP_MS)
    return order
  }
  const renew = (i: number) => coordinate(i, [at(i + 1)], at(i + 2), MINORITY)
  /** An invented batch in the liar's vote changes only the tallies of the value. */
  const change = (i: number) => {
    const order = coordinate(i, [at(i + 2), attack.batch(LIAR)], at(i + 1), MAJORITY)
    if (cluster.sentOf('accept', order.batchId).some(({ message }) => message.ballot === order.ballot))
      forced[i % 3] = order
  }
  for (const i of batches.keys()) renew(i)
  attack.isHeld = () => false
  const isAnyDecided = () => batches.some((batch) => attack.committed(batch).some((value) => value !== undefined))
  const runHonestBallots = (i: number) => {
    const { id: batchId } = at(i)
    const ballot = ballotOf(i) + 1
    ballots[i % 3] = ballotOf(i) + N
    const key = present(cluster.keys[LIAR], 'keys').bls
    const signature = FAKE.bls.sign(key, timeoutDigest(cluster.manifest, batchId, ballot))
    cluster.forget()
    for (const signer of honest) cluster.inject(LIAR, signer, { type: 'timeout', batchId, ballot, signature })
    const hasEnded = () => cluster.sentOf('timeout', batchId).some(({ message }) => message.ballot === ballotOf(i))
    attack.answerAtOnce(forced, () => isAnyDecided() || hasEnded())
  }
  // One batch at a time runs through all honest ballots, while the liar holds the others in its own.
  for (let turn = 0; turn < 12; turn++)
    for (const misuseBallot of changesValues ? [change, renew] : [renew]) {
      if (!isAnyDecided()) runHonestBallots(turn)
      if (!isAnyDecided()) misuseBallot(turn)
    }
  assert.ok(isAnyDecided(), 'no batch is decided')
  const isDecided = (batch: Batch) => !attack.committed(batch).includes(undefined)
  assert.ok(cluster.runUntil(() => batches.every(isDecided), 64 * recoveryTimeoutMs))
  for (const [i, batch] of batches.entries()) assert.not.ok(attack.fork(batch, at(i + 1)))
}

test('NACK-11: a Byzantine coordinator cannot renew the accepts that block forced values', () =>
  decideDespiteRenewals(false))

test('NACK-11: nor can it regain that chance by changing the forced values', () => decideDespiteRenewals(true))

test.run()
