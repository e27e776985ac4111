/** A refused batch does not rush through ballots while it waits for another batch (NACK-13). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { HOP_MS } from '../small-cluster.js'

const ROOT = 6
const REFUSER = 3

/**
 * Five signers accept a value for `refused` that omits `blocker`, and the sixth accepts the opposite.
 * The root signer then crashes, so the first value is forced, and the sixth signer is needed for it.
 * The ballots of `blocker` lose their promises.
 */
function forcedValueWithBlocker(): { attack: Attack; refused: Batch; blocker: Batch } {
  const attack = new Attack({ n: 7, liars: [ROOT] })
  const { cluster, honest } = attack
  const [refused, blocker] = [attack.batch(ROOT, [0, 1, 2]), attack.batch(ROOT)]
  attack.arrive(refused, [0, 1, 2])
  attack.arrive(blocker, honest)
  attack.arrive(refused, honest)
  const without = (signer: number) => [...honest, ROOT].filter((other) => other !== signer)
  attack.order(attack.orderOfVotes(blocker, attack.votes(blocker, without(0))), [REFUSER])
  attack.order(attack.orderOfVotes(refused, attack.votes(refused, without(REFUSER))), [0, 1, 2, 4, 5])
  attack.isHeld = ({ message }) => message.type === 'promise' && message.batchId === blocker.id
  cluster.crash(ROOT)
  return { attack, refused, blocker }
}

function highestRequest({ cluster }: Attack, { id }: Batch): number {
  return Math.max(0, ...cluster.sentOf('timeout', id).map(({ message }) => message.ballot))
}

function runUntilRefused({ cluster }: Attack, { id }: Batch, ballot: number): void {
  assert.ok(cluster.runUntil(() => cluster.sentOf('refuse', id).some(({ message }) => message.ballot === ballot)))
}

function isDecided(attack: Attack, batch: Batch): boolean {
  return !attack.committed(batch).includes(undefined)
}

test('NACK-3: ballot 2 follows a refused ballot 1 at once', () => {
  const { attack, refused } = forcedValueWithBlocker()
  runUntilRefused(attack, refused, 1)
  attack.cluster.run(2 * HOP_MS)
  assert.is(highestRequest(attack, refused), 2)
})

test('NACK-13: a refused forced value gets one ballot in each hop timeout while its blocker is undecided', () => {
  const { attack, refused } = forcedValueWithBlocker()
  const { cluster } = attack
  const { hopTimeoutMs } = cluster.manifest.timing
  const highestPrepared = () => Math.max(...cluster.sentOf('prepare', refused.id).map(({ message }) => message.ballot))
  runUntilRefused(attack, refused, 2)
  cluster.run(hopTimeoutMs / 2)
  for (const ballot of [2, 3, 4]) {
    assert.is(highestPrepared(), ballot)
    cluster.run(hopTimeoutMs)
  }
})

test('NACK-13: the commit of the blocker ends the wait', () => {
  const { attack, refused, blocker } = forcedValueWithBlocker()
  const { cluster } = attack
  runUntilRefused(attack, refused, 2)
  attack.isHeld = () => false
  assert.ok(cluster.runUntil(() => isDecided(attack, blocker)))
  assert.ok(cluster.runUntil(() => isDecided(attack, refused), 8 * HOP_MS))
  assert.not.ok(attack.fork(refused, blocker))
})

test.run()
