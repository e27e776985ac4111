/** A signer verifies a set of votes once, and the remembered result vouches for nothing else. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { countedCrypto, zeroCryptoCounts } from '../../../src/lib/base/bls/signature-operation-counters.js'
import { VoteSetVerifier } from '../../../src/lib/protocol/model/vote-set-verifier.js'
import { FAKE, HOP_MS, SmallCluster } from '../core/small-cluster.js'
import { ID, Liars, view } from './evidence-samples.js'

test('valid votes stay invalid for another batch, in another epoch and with another signature', () => {
  const liars = new Liars(FAKE)
  const ctx = { crypto: FAKE, manifest: liars.manifest }
  const verifier = new VoteSetVerifier(ctx)
  const votes = liars.votes(ID, [[0, view()]])
  const forged = { ...votes, signature: liars.votes(ID, [[1, view()]]).signature }
  assert.is(verifier.validate(ID, votes), undefined)
  for (let attempt = 0; attempt < 2; attempt++) {
    assert.ok(verifier.validate('cd'.repeat(32), votes))
    assert.ok(verifier.validate(ID, forged))
  }
  ctx.manifest = { ...ctx.manifest, epoch: 1 }
  assert.ok(verifier.validate(ID, votes))
})

for (const deltaMs of [0, 50])
  test(`with a delay bound of ${deltaMs} ms, each signer verifies the votes and the accepts of a slow batch once`, () => {
    const counts = zeroCryptoCounts()
    const cluster = new SmallCluster({ n: 4, fanout: 3, deltaMs, crypto: countedCrypto(FAKE, counts) })
    cluster.run(1000)
    // Signers 0 and 2 receive one batch first, and signers 1 and 3 the other.
    cluster.delay = ({ from, to }) => (from % 2 === to % 2 ? HOP_MS : 2 * HOP_MS)
    const before = counts.verifications
    assert.ok(cluster.settle(cluster.propose(0, ['k'], 'a').id, cluster.propose(1, ['k'], 'b').id))
    assert.equal(
      cluster.executed[0]?.map(({ certificate }) => certificate.type),
      ['slow', 'slow'],
    )
    const [signers, batches, phases] = [4, 2, 2]
    assert.is(counts.verifications - before, signers * batches * phases)
  })

test.run()
