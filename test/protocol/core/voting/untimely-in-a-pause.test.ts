// runs in CI
/**
 * A Byzantine signer can make some signers turn away the batches of an honest root signer
 * (PROPOSE-9). That must not make a transaction untimely again and again (TIME-15, TIME-16).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { timestampAt } from '../../../../src/lib/protocol/model/batch-time.js'
import { type Batch, makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, SmallCluster, START_MS } from '../small-cluster.js'

const [ROOT, LIAR] = [0, 6]
const LATE = [0, 1, 2]
const EARLY = [3, 4, 5]
const [DISTANCE_MS, ROUNDS] = [250, 4]
const timing = { hopTimeoutMs: 6000, recoveryTimeoutMs: 20_000 }

/** Returns whether each batch of one transaction was untimely. A longer chain pauses for longer. */
function verdictsUnderAttack(chain: number): boolean[] {
  const cluster = new SmallCluster({ n: 7, fanout: 6, timeBoundMs: 10_000, timing })
  const { manifest } = cluster
  const { link } = present(cluster.keys[LIAR], 'keys')
  cluster.delay = ({ from, to }) => (from === LIAR || to === LIAR ? undefined : DISTANCE_MS)
  let sequence = 0
  const make = (keys: string[]) => {
    const body = { epoch: 0, initiator: LIAR, sequence: sequence++, transactions: [cluster.transaction(keys)] }
    return makeBatch(FAKE.ed25519, manifest.clusterId, link, {
      ...body,
      ...timestampAt(manifest, START_MS + cluster.now),
    })
  }
  const supply = (signers: number[], batch: Batch) => {
    for (const signer of signers) cluster.inject(LIAR, signer, { type: 'have', batch, certificate: null })
  }
  const submit = (keys: string[]) => cluster.submit(ROOT, cluster.transaction(keys), (START_MS + cluster.now) / 1000)
  let txId = ''
  for (let round = 0; round < ROUNDS; round++) {
    // This batch will wait for an honest one that arrives much later, and that one for a chain.
    const first = make([`a${round}`])
    supply(EARLY, first)
    cluster.run(timing.recoveryTimeoutMs - 1000)
    for (let i = 0; i < chain; i++) supply([...LATE, ...EARLY], make([`k${round} ${i}`, `k${round} ${i + 1}`]))
    cluster.run(1000 - DISTANCE_MS)
    // The last pause has ended, so the liar chooses when the batch that was turned away is decided.
    const attempt = cluster.recordsOf(ROOT, 'batch').findLast(({ batch }) => batch.txIds.includes(txId))
    if (attempt) supply(EARLY, attempt.batch)
    cluster.run(DISTANCE_MS - 10)
    submit([`a${round}`, `k${round} ${chain}`])
    cluster.run(2 * DISTANCE_MS)
    supply(LATE, first)
    if (round === 0) {
      cluster.run(timing.hopTimeoutMs - DISTANCE_MS)
      txId = submit(['b'])
    }
  }
  const attempts = present(cluster.executed[ROOT], 'batches').filter(({ batch }) => batch.txIds.includes(txId))
  return attempts.map(({ value }) => value.untimely === true)
}

test('a batch that was turned away during a short pause is timely', () => {
  assert.equal(verdictsUnderAttack(1), [false])
})

test('after a long pause, the transaction is not proposed into the next one', () => {
  assert.equal(verdictsUnderAttack(4), [true, false])
})

test.run()
