/** A signer that has executed a batch helps with the ballots that others need (GUARD-28, GUARD-29, GUARD-37). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { isAbstention } from '../../../../src/lib/protocol/model/arrival-view.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

/** All signers execute a batch. Signer 0 then hears only the requests that the test makes for signer 1. */
function afterExecution() {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  const { id: batchId } = cluster.propose(2, ['k'])
  assert.ok(cluster.settle(batchId))
  cluster.delay = () => undefined
  /** Returns the ballots that signer 0 requests in response. */
  const request = (ballot: number): number[] => {
    const signature = FAKE.bls.sign(
      present(cluster.keys[1], 'keys').bls,
      timeoutDigest(cluster.manifest, batchId, ballot),
    )
    cluster.forget()
    cluster.inject(1, 0, { type: 'timeout', batchId, ballot, signature })
    return cluster.sentOf('timeout').flatMap(({ to, message }) => (to === 2 ? message.ballot : []))
  }
  return { request, awaitBackoff: () => cluster.run(cluster.manifest.timing.recoveryTimeoutMs) }
}

test('a signer joins the ballot of one that still needs it after receiving the certificate', () => {
  const { request } = afterExecution()
  assert.equal([request(1), request(1)], [[], [1]])
})

test('a signer repeats its help after a backoff, because it may have been lost', () => {
  const { request, awaitBackoff } = afterExecution()
  assert.equal([request(1), request(1), request(1)], [[], [1], []])
  awaitBackoff()
  assert.equal(request(1), [1])
})

test('a signer approaches a ballot that is two above its own, one ballot at a time', () => {
  const { request, awaitBackoff } = afterExecution()
  assert.equal([request(2), request(2)], [[], [1]])
  awaitBackoff()
  assert.equal(request(2), [2])
})

test('two abstentions on one key have different heights, because equal ones would contradict each other', () => {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.crash(4)
  for (const root of [0, 1]) assert.ok(cluster.settle(cluster.propose(root, ['k']).id))
  cluster.restart(4)
  cluster.run(cluster.manifest.timing.syncIntervalMs)
  const { journal, components } = present(cluster.signers[4], 'the signer')
  const heights = cluster.orderAt(4).map((batchId) => {
    const known = present(journal.get(batchId), 'the batch')
    components.finality.recovery?.voteLate(known)
    const { view } = present(journal.get(batchId)?.vote, 'the vote')
    assert.ok(isAbstention(view))
    return view.heights.get('k')
  })
  assert.is(new Set(heights).size, 2)
})

test.run()
