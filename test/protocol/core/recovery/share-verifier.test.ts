/**
 * A coordinator verifies the sums of timeouts, promises and accepts, and single shares only after a
 * sum has failed.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'

const N = 12
const ROOT = 0
/** A well-formed signature that is valid for no statement of the protocol. */
const WRONG = FAKE.bls.sign(new Uint8Array(32).fill(1), utf8('wrong'))

/** Returns a cluster, and the number of single shares that its signers have verified so far. */
function countingCluster(): { cluster: SmallCluster; singles: () => number } {
  let count = 0
  const verifyAll: typeof FAKE.bls.verifyAll = (items) => {
    count++
    return FAKE.bls.verifyAll(items)
  }
  const cluster = new SmallCluster({ n: N, fanout: N - 1, crypto: { ...FAKE, bls: { ...FAKE.bls, verifyAll } } })
  count = 0
  return { cluster, singles: () => count }
}

/** Proposes a batch whose root signer then crashes. */
function abandonBatch(cluster: SmallCluster): { id: string; coordinator: number; other: number } {
  const { id, tree } = cluster.propose(ROOT, ['k'])
  cluster.crash(ROOT)
  return { id, coordinator: tree.permutation[1] ?? 0, other: tree.permutation[N - 1] ?? 0 }
}

function corrupted(message: Message): Message {
  if (message.type === 'timeout') return { ...message, signature: WRONG }
  if (message.type === 'promise') return { ...message, promise: { ...message.promise, signature: WRONG } }
  if (message.type === 'accept' && message.accepts)
    return { ...message, accepts: { ...message.accepts, signature: WRONG } }
  return message
}

test('a recovery without invalid shares verifies no single share', () => {
  const { cluster, singles } = countingCluster()
  const { id } = abandonBatch(cluster)
  assert.ok(cluster.settle(id))
  assert.ok(cluster.sentOf('promise', id).length > 0)
  assert.is(singles(), 0)
})

for (const [type, reason] of [
  ['timeout', 'TIMEOUT with an invalid signature'],
  ['promise', 'an invalid PROMISE'],
  ['accept', 'invalid accept share'],
] as const)
  test(`a signer that repeats an invalid ${type} cannot stop the ballot or make a share be verified twice`, () => {
    const { cluster, singles } = countingCluster()
    const { id, coordinator, other } = abandonBatch(cluster)
    let invalid: Message | undefined
    // The invalid share replaces the valid one, and arrives before the shares of the other signers.
    cluster.delay = ({ from, to, message }) => {
      if (message.type === 'timeout' && message.ballot > 1) return undefined
      if (message.type !== type || to !== coordinator) return HOP_MS
      if (from === other) invalid = corrupted(message)
      return from === other ? undefined : 20 * HOP_MS
    }
    assert.ok(cluster.runUntil(() => invalid !== undefined))
    let repeats = 0
    while (invalid && !cluster.signers[coordinator]?.journal.isDecided(id) && repeats < 400) {
      cluster.inject(other, coordinator, invalid)
      repeats++
      cluster.run(HOP_MS)
    }
    const certificate = cluster.signers[coordinator]?.journal.get(id)?.committed?.certificate
    assert.is(certificate?.type === 'slow' && certificate.ballot, 1)
    const suspicions = cluster.suspicions.filter((suspicion) => suspicion.reason === reason)
    assert.equal([...new Set(suspicions.map(({ signer }) => signer))], [other])
    // Apart from the invalid shares, there is one search, and two valid shares of that signer.
    assert.ok(singles() <= suspicions.length + N + 2, `${singles()} verifications`)
    assert.ok(cluster.settle(id))
  })

test.run()
