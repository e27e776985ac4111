// runs in CI
/** Honest signers on three continents contend for one key, and none of them is named as a burden. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { SeededRandom } from '../../../../src/lib/base/prng.js'
import { LoadedCluster } from '../loaded-cluster.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

/** The one-way delays between Frankfurt, Virginia, Singapore and Tokyo. */
const DELAYS_MS = [
  [0, 45, 80, 110],
  [45, 0, 110, 75],
  [80, 110, 0, 35],
  [110, 75, 35, 0],
]
const USERS_PER_SIGNER = 12
const MAX_PAUSE_MS = 3000
const [SAMPLES, SAMPLE_MS] = [32, 250]

test('a hot key between continents gets no honest signer named as held back', () => {
  const load = new LoadedCluster({ distanceMs: 110, cache: { transactions: 10_000, bytes: 2 ** 26 } })
  const { cluster, honest } = load
  cluster.delay = ({ from, to }) => DELAYS_MS[from]?.[to]
  const random = new SeededRandom('users')
  const nextWriteAt = () => cluster.now + MAX_PAUSE_MS * random.fraction()
  const users = honest.flatMap((root) => Array.from({ length: USERS_PER_SIGNER }, () => ({ root, at: nextWriteAt() })))
  load.scripts.add(() => {
    for (const user of users.filter(({ at }) => at <= cluster.now)) {
      user.at = Number.POSITIVE_INFINITY
      load.write(user.root, [load.transaction(['hot'])], () => {
        user.at = nextWriteAt()
      })
    }
  })
  for (let i = 0; i < SAMPLES; i++) {
    load.run(SAMPLE_MS)
    const named = honest.filter((root) => honest.some((at) => load.usageOf(root, at).heldBackFor))
    assert.equal(named, [], `after ${cluster.now} ms`)
  }
  assert.ok(cluster.orderAt(0).length > SAMPLES, 'the users are served')
})

/** Returns whether all signers vote at once on a batch that conflicts with one on the slow path. */
function votesAtOnce(n: number, tolerance: string): boolean {
  const cluster = new SmallCluster({ n, tolerance, fanout: n - 1 })
  cluster.delay = ({ to, message }) => {
    if (message.type !== 'propose') return message.type === 'accept' ? undefined : HOP_MS
    const { initiator } = message.batch
    return initiator === 2 ? 4 * HOP_MS : initiator === to % 2 ? HOP_MS : 2 * HOP_MS
  }
  for (const root of [0, 1]) cluster.propose(root, ['k'])
  // Signer 2 proposes before it hears of the slow path, and its batch arrives afterwards.
  cluster.run(2.5 * HOP_MS)
  const { id } = cluster.propose(2, ['k'])
  cluster.run(4 * HOP_MS - 1)
  assert.ok(cluster.sentOf('order').length > 0)
  cluster.run(2)
  return cluster.signers.every((signer) => signer?.journal.get(id)?.vote)
}

test('VOTE-8: only small clusters without the tolerance 1/3 postpone votes', () => {
  assert.equal([votesAtOnce(4, '1/3'), votesAtOnce(17, '1/2'), votesAtOnce(4, '1/2')], [true, true, false])
})

test.run()
