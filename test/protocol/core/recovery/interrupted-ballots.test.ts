// runs in CI
/**
 * Byzantine signers make the recovery timers of honest signers expire while a ballot with an honest
 * coordinator is starting or running (protocol/recovery.md, TIMEOUT-15 and NACK-8).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { Order } from '../../../../src/lib/protocol/model/certificate.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS } from '../small-cluster.js'

const N = 7

/** Sends a Byzantine signer's TIMEOUT to all honest signers. */
function request({ cluster, honest }: Attack, liar: number, { id: batchId }: Batch, ballot: number): void {
  const key = present(cluster.keys[liar], 'keys').bls
  const signature = FAKE.bls.sign(key, timeoutDigest(cluster.manifest, batchId, ballot))
  for (const signer of honest) cluster.inject(liar, signer, { type: 'timeout', batchId, ballot, signature })
}

function hasRequested({ cluster }: Attack, batch: Batch, ballot: number): boolean {
  return cluster.sentOf('timeout', batch.id).some(({ message }) => message.ballot === ballot)
}

function isDecided(attack: Attack, batch: Batch): boolean {
  return !attack.committed(batch).includes(undefined)
}

test('NACK-8: a replayed ORDER cannot end every ballot of another batch', () => {
  const liar = 6
  const attack = new Attack({ n: N, liars: [liar] })
  const { cluster, honest } = attack
  const { hopTimeoutMs, recoveryTimeoutMs } = cluster.manifest.timing
  // Each batch has a holder, which accepts a value for it that omits the other batch.
  const a = { batch: attack.batch(liar), holder: 0, ballot: N }
  const b = { batch: attack.batch(liar), holder: 3, ballot: N }
  attack.arrive(a.batch, [0, 1, 2])
  attack.arrive(b.batch, honest)
  attack.arrive(a.batch, honest)
  const without = (signer: number) => [...honest, liar].filter((other) => other !== signer)
  attack.order(attack.orderOfVotes(a.batch, attack.votes(a.batch, without(b.holder))), [a.holder])
  attack.order(attack.orderOfVotes(b.batch, attack.votes(b.batch, without(a.holder))), [b.holder])
  // The network loses messages until both batches have reached a ballot of the liar.
  attack.isHeld = ({ message }) => message.type === 'promise' || (message.type === 'timeout' && message.ballot === N)
  /** Starts the liar's ballot, and returns an ORDER that the other batch's holder refuses. */
  const coordinate = ({ batch, ballot }: typeof a, other: typeof a): Order => {
    request(attack, liar, batch, ballot)
    cluster.run(2 * HOP_MS)
    attack.prepare(batch, ballot, honest, 0)
    for (const sent of cluster.sentOf('promise', batch.id)) {
      sent.message = { ...sent.message, promise: { ...sent.message.promise, backings: [] } }
      if (sent.from === other.holder) cluster.sent.splice(cluster.sent.indexOf(sent), 1)
    }
    return attack.orderOfPromises(batch, ballot, [])
  }
  cluster.run(16 * N * recoveryTimeoutMs)
  const orders = new Map([
    [a, coordinate(a, b)],
    [b, coordinate(b, a)],
  ])
  attack.isHeld = () => false
  let [running, parked] = [a, b]
  for (let turn = 0; turn < 4 && !isDecided(attack, a.batch) && !isDecided(attack, b.batch); turn++) {
    const { batch, holder } = running
    const order = present(orders.get(parked), 'an ORDER')
    const known = present(cluster.signers[holder]?.journal.get(batch.id), 'the batch')
    for (const last = running.ballot + N; ++running.ballot < last && !known.committed; ) {
      const { ballot } = running
      request(attack, liar, batch, ballot)
      cluster.runUntil(() => known.promised >= ballot)
      // The coordinator waits for the liar's promise, and then for its justification.
      for (const signer of honest)
        cluster.inject(liar, signer, { type: 'blockers', batchId: batch.id, ballot, ids: ['0'.repeat(64)] })
      cluster.forget()
      for (let i = 0; i < 20 && !known.committed && !hasRequested(attack, batch, ballot + 1); i++) {
        cluster.inject(liar, holder, { type: 'order', order })
        cluster.runUntil(() => hasRequested(attack, batch, ballot + 1), hopTimeoutMs)
      }
    }
    if (!known.committed) orders.set(running, coordinate(running, parked))
    ;[running, parked] = [parked, running]
  }
  assert.ok([a, b].some(({ batch }) => attack.committed(batch).some((value) => value !== undefined)))
  assert.ok(cluster.runUntil(() => isDecided(attack, a.batch) && isDecided(attack, b.batch), 64 * recoveryTimeoutMs))
  assert.not.ok(attack.fork(a.batch, b.batch))
})

test('TIMEOUT-15: timers that expire just after a ballot was requested cannot skip every honest coordinator', () => {
  const attack = new Attack({ n: N, liars: [5, 6], tolerance: '1/3' })
  const { cluster, honest } = attack
  const { hopTimeoutMs } = cluster.manifest.timing
  const batch = attack.batch(6, [0, 1, 5, 2, 3, 4])
  // The timers of a liar's victims each skip one of the ballots before the next liar's.
  const turns = [
    { liar: 5, victims: [4, 0, 1] },
    { liar: 6, victims: [2, 3] },
  ]
  attack.isHeld = ({ message }) => message.type === 'promise'
  attack.arrive(batch, honest)
  let ballot = 3
  attack.prepare(batch, ballot, honest)
  attack.isHeld = () => false
  attack.delayOf = ({ message }) => (message.type === 'prepare' ? 3 * HOP_MS : 1)
  for (let round = 0; round < 4; round++)
    for (const { liar, victims } of turns) {
      const expiresAt = cluster.now + hopTimeoutMs
      for (const victim of victims) {
        cluster.cut(liar, victim)
        cluster.join(liar, victim)
        cluster.run(4)
      }
      cluster.run(expiresAt - 4 - cluster.now)
      request(attack, liar, batch, ballot + 1)
      ballot += victims.length + 1
      for (const one of [5, 6]) request(attack, one, batch, ballot)
      cluster.runUntil(() => isDecided(attack, batch) || hasRequested(attack, batch, ballot))
      if (isDecided(attack, batch)) return
      attack.prepare(batch, ballot, honest)
    }
  assert.unreachable(`the batch is undecided in ballot ${ballot}`)
})

test.run()
