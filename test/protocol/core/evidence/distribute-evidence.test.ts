/** In a large cluster, evidence reaches all signers although nobody sends it to all. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { ID, Liars, view } from '../../model/evidence-samples.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const [N, LIAR, FINDER] = [17, 3, 5]
const liars = new Liars(FAKE, N)

/** Shows one signer two votes of a signer that is down, and lets the evidence spread. */
function spread(isLost: (sent: Sent) => boolean): SmallCluster {
  const cluster = new SmallCluster({ n: N, delay: (sent) => (isLost(sent) ? undefined : HOP_MS) })
  cluster.crash(LIAR)
  const votes = [view(), view(['cd'.repeat(32)])].map((one) => liars.votes(ID, [[LIAR, one]]))
  cluster.inject(0, FINDER, { type: 'shares', batchId: ID, votes, accepts: [] })
  cluster.run(2 * cluster.manifest.timing.hopTimeoutMs)
  const informed = cluster.done.filter(({ effect }) => effect.type === 'accuse').map(({ signer }) => signer)
  assert.is(new Set(informed).size, N - 1)
  return cluster
}

test('no signer sends the evidence to more than ⌈log₂ n⌉ others, and nobody has to request it', () => {
  const cluster = spread(() => false)
  const senders = cluster.sentOf('proof').map(({ from }) => from)
  assert.is(Math.max(...senders.map((one) => senders.filter((other) => other === one).length)), 5)
  assert.equal([cluster.sentOf('proof-offer').length, cluster.sentOf('proof-request').length], [N - 2, 0])
})

test('signers of earlier releases, which drop offers, get the evidence too', () => {
  spread(({ message }) => message.type === 'proof-offer')
})

test('if nobody forwards the evidence, the other signers request it from the finder', () => {
  const cluster = spread(({ from, message }) => message.type === 'proof' && from !== FINDER)
  assert.is(cluster.sentOf('proof-request').length, N - 2 - 5)
})

test('repeated requests get one response, and an offer is no evidence', () => {
  const cluster = spread(() => false)
  cluster.forget()
  for (let i = 0; i < 10; i++) cluster.inject(0, FINDER, { type: 'proof-request', signers: bitmapOf(N, [LIAR]) })
  cluster.inject(0, FINDER, { type: 'proof-offer', signers: new Uint8Array(8).fill(255) })
  cluster.run(10 * HOP_MS)
  assert.equal([cluster.sentOf('proof').length, cluster.sentOf('proof-request').length], [1, 1])
  assert.not(cluster.done.some(({ effect }) => effect.type === 'accuse' || effect.type === 'suspect'))
})

test.run()
