// runs in CI
/**
 * A Byzantine signer shows its certificates only to an honest root signer. That signer then executes
 * its untimely batch while others still turn its batches away (PROPOSE-9, TIME-15).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack, HIDING_LOGS } from '../attack.js'

const [ROOT, LIAR] = [0, 6]
const PAUSED = [3, 4, 5]
const [CHAIN, ROUNDS] = [60, 4]

/** Returns whether each batch of one transaction was untimely. */
function verdictsUnderAttack(): boolean[] {
  const attack = new Attack({ n: 7, liars: [LIAR], timeBoundMs: 1000, rules: HIDING_LOGS })
  const { cluster, honest } = attack
  const { hopTimeoutMs, recoveryTimeoutMs } = cluster.manifest.timing
  const { journal } = present(cluster.signers[ROOT], 'the root signer')
  let sequence = 0
  const supply = (signers: readonly number[], keys: string[]) => {
    const batch = attack.batchWith(LIAR, sequence++, cluster.transaction(keys))
    attack.arrive(batch, signers)
    return batch
  }
  const submit = () => cluster.submit(ROOT, cluster.transaction(['a', 'b']))
  /** Keeps the others busy with the liar's log, so that they do not read the root signer's. */
  const list = (batch: Batch | undefined, offset: number) => {
    if (!batch) return
    for (const signer of honest.slice(1)) {
      const { logSync } = present(cluster.signers[signer], 'a signer').components
      const from = logSync.cursorOf(LIAR) + offset
      cluster.inject(LIAR, signer, { type: 'sync', executed: 1_000_000, digest: '00'.repeat(32), from: 0 })
      cluster.inject(LIAR, signer, { type: 'page', from, ids: [batch.id], executed: from + 2, pruned: 0 })
    }
  }
  let txId = ''
  let chain: Batch[] = []
  for (let round = 0; round <= ROUNDS && !journal.hasExecuted(txId); round++) {
    // This batch will wait for the root signer's, which arrives much later and waits for a chain.
    const first = supply(PAUSED, ['a'])
    cluster.run(hopTimeoutMs)
    if (round === 1) txId = submit()
    cluster.run(1.5 * hopTimeoutMs)
    // A further page saves the liar from a penalty for being slow.
    list(chain[1], 1)
    cluster.run(recoveryTimeoutMs - 2.5 * hopTimeoutMs - 1)
    chain = Array.from({ length: CHAIN }, (_, i) => supply(honest, [`k${round} ${i}`, `k${round} ${i + 1}`]))
    const last = supply(honest, ['b', `k${round} ${CHAIN}`])
    if (round === 0) submit()
    cluster.runUntil(() => journal.isDecided(first.id) && journal.isDecided(last.id))
    list(chain[0], 0)
    for (const batch of chain) attack.give(attack.fast(batch, honest), [ROOT])
    cluster.runUntil(() => journal.isExecuted(first.id))
    cluster.forget()
  }
  const attempts = present(cluster.executed[ROOT], 'batches').filter(({ batch }) => batch.txIds.includes(txId))
  return attempts.map(({ value }) => value.untimely === true)
}

test('a pause that outlasts the root signer’s wait does not make every attempt untimely', () => {
  const verdicts = verdictsUnderAttack()
  assert.equal([verdicts[0], verdicts.at(-1)], [true, false])
})

test.run()
