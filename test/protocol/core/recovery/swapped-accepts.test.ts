// runs in CI
/**
 * Two batches have values that omit each other. A Byzantine coordinator moves one signer from one
 * value to the other, so that each is forced in its honest ballots (protocol/recovery.md, NACK-11).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

const N = 6
const LIAR = 5

/** A batch in a ballot of the liar, with the signers that hold the value that omits the other batch. */
interface Side {
  batch: Batch
  ballot: number
  holders: number[]
  omitting: Order
  /** The value of the other signers, if they have one. */
  listing?: Order
}

/** With the guard, the moved signer is offered a forced value to concede while it waits to accept it. */
function decideDespiteSwaps(deltaMs: number): void {
  const attack = new Attack({ n: N, liars: [LIAR], deltaMs })
  const { cluster, honest } = attack
  const { recoveryTimeoutMs } = cluster.manifest.timing
  const [a, b] = [attack.batch(LIAR), attack.batch(LIAR)]
  attack.arrive(a, [0, 1, 2])
  attack.arrive(b, honest)
  attack.arrive(a, [3, 4])
  // The network loses messages until each batch has reached a ballot of the liar.
  attack.isHeld = ({ message }) => message.type === 'promise' || (message.type === 'timeout' && message.ballot === N)
  const sideOf = (batch: Batch, other: Batch, holders: number[]): Side => {
    const omitting = attack.orderOfVotes(batch, attack.votes(batch, [1, 2, 3, 4, LIAR]))
    assert.equal(omitting.value.predecessors, [])
    attack.order(omitting, holders, 0)
    if (deltaMs === 0) return { batch, ballot: N, holders, omitting }
    const listing = attack.orderOfVotes(batch, attack.votes(batch, [1, 2, 3, 4, LIAR], [other]))
    const outsiders = honest.filter((signer) => !holders.includes(signer))
    attack.order(listing, outsiders, 0)
    return { batch, ballot: N, holders, omitting, listing }
  }
  let [held, next] = [sideOf(a, b, [0, 1, 2]), sideOf(b, a, [3, 4])]
  cluster.run(16 * N * recoveryTimeoutMs)
  /** Builds an ORDER of the liar's current ballot without the promise of one signer. */
  const orderWithout = (signer: number, { batch, ballot }: Side, listed: Batch[], accepted?: Order) => {
    const all = [...cluster.sent]
    cluster.sent.splice(0, all.length, ...all.filter(({ from }) => from !== signer))
    const order = attack.orderOfPromises(batch, ballot, listed, accepted && { accepted })
    cluster.sent.splice(0, cluster.sent.length, ...all)
    return order
  }
  /** Returns the two ORDER messages with which the liar makes a signer leave or join the holders. */
  const coordinate = (side: Side, other: Batch) => {
    attack.prepare(side.batch, side.ballot, honest, 0)
    const outsider = honest.find((signer) => !side.holders.includes(signer))
    return {
      leave: orderWithout(present(side.holders[0], 'a holder'), side, [other], side.listing),
      join: orderWithout(present(outsider, 'a signer'), side, [], side.omitting),
    }
  }
  let { join } = coordinate(next, held.batch)
  cluster.run(2 * deltaMs)
  const isAnyDecided = () => [a, b].some((batch) => attack.committed(batch).some((value) => value !== undefined))
  const runHonestBallots = (side: Side) => {
    const [batchId, ballot] = [side.batch.id, side.ballot + 1]
    side.ballot += N
    const key = present(cluster.keys[LIAR], 'keys').bls
    const signature = FAKE.bls.sign(key, timeoutDigest(cluster.manifest, batchId, ballot))
    cluster.forget()
    for (const signer of honest) cluster.inject(LIAR, signer, { type: 'timeout', batchId, ballot, signature })
    const hasEnded = () => cluster.sentOf('timeout', batchId).some(({ message }) => message.ballot === side.ballot)
    attack.answerAtOnce([side.omitting], () => isAnyDecided() || hasEnded())
  }
  // From here on, every message arrives in time.
  for (let turn = 0; turn < 12 && !isAnyDecided(); turn++) {
    const orders = coordinate(held, next.batch)
    attack.isHeld = () => false
    const moved = present(held.holders.shift(), 'a holder')
    attack.order(orders.leave, [moved], 0)
    attack.order(join, [moved], HOP_MS)
    next.holders.push(moved)
    runHonestBallots(next)
    join = orders.join
    ;[held, next] = [next, held]
  }
  assert.ok(isAnyDecided(), 'no batch is decided')
  const isDecided = (batch: Batch) => !attack.committed(batch).includes(undefined)
  assert.ok(cluster.runUntil(() => [a, b].every(isDecided), 64 * recoveryTimeoutMs))
  assert.not.ok(attack.fork(a, b))
}

test('NACK-11: a Byzantine coordinator cannot keep two values that omit each other forced in turn', () =>
  decideDespiteSwaps(0))

test('NACK-11: nor by making a signer concede another value than that of its own ballot', () => decideDespiteSwaps(50))

test.run()
