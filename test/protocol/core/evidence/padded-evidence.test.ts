// runs in CI
/** A signer cannot escape evidence by first accusing itself with a padded proof (EVID-31). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { type Evidence, verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import type { SignedStatement } from '../../../../src/lib/protocol/model/evidence-gossip-messages.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import { acceptDigest, promiseDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { Attack } from '../attack.js'
import { FAKE } from '../small-cluster.js'

const LIAR = 3
const INVENTED = Array.from({ length: LIMITS.pendingPerChange }, (_, i) => `${i}`.padStart(64, '0'))

/** The Byzantine signer has sent every signer a proof against itself that is too large to forward. */
function afterPaddedProof() {
  const story = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const { cluster } = story
  const batch = story.batch(LIAR)
  const falseOrder = (pending: string[]) => {
    const entry = { view: { heights: new Map(), pending }, signers: bitmapOf(4, [LIAR]) }
    const votes = { entries: [entry, entry, entry, entry], signature: new Uint8Array(96) }
    return story.forged(batch, { base: new Map(), predecessors: [], tallies: null }, { type: 'votes', votes })
  }
  const padded: Evidence = { type: 'false-order', batch, order: falseOrder(INVENTED) }
  assert.is(verifyEvidence(FAKE, cluster.manifest, padded).type, 'guilty')
  for (const signer of story.honest) cluster.inject(LIAR, signer, { type: 'proof', evidence: padded })
  const accusers = () => {
    const all = cluster.done.filter(({ effect }) => effect.type === 'accuse').map(({ signer }) => signer)
    cluster.forget()
    return all.filter((signer) => signer !== LIAR).sort()
  }
  assert.equal(accusers(), story.honest)
  story.arrive(batch, story.honest)
  return { story, cluster, batch, falseOrder, accusers }
}

test('a later fault of the same kind is reported, and its proof reaches all signers', () => {
  const { story, falseOrder, accusers } = afterPaddedProof()
  story.order(falseOrder([]), [0], 100)
  assert.equal(accusers(), story.honest)
})

test('gossip still finds two ORDER messages that went to different signers', () => {
  const { story, cluster, batch, accusers } = afterPaddedProof()
  story.order(story.orderOfVotes(batch, story.votes(batch, [0, 1, 2])), [0])
  story.order(story.orderOfVotes(batch, story.votes(batch, [0, 1, 2, LIAR])), [1])
  cluster.run(10_000)
  assert.equal(accusers(), story.honest)
})

test('a second padded proof of the same kind is not reported', () => {
  const { cluster, batch, falseOrder, accusers } = afterPaddedProof()
  const evidence = { type: 'false-order', batch, order: falseOrder(INVENTED.slice(1)) } as const
  cluster.inject(LIAR, 0, { type: 'proof', evidence })
  assert.equal(accusers(), [])
})

test('further small statements that contradict a padded one cost no encoding and no verification', () => {
  const story = new Attack({ n: 4, liars: [LIAR], tolerance: '1/3' })
  const { manifest, keys, signers: nodes } = story.cluster
  const [batchId, signers] = [story.batch(LIAR).id, bitmapOf(4, [LIAR])]
  const sign = (digest: Uint8Array) => FAKE.bls.sign(keys[LIAR]?.bls ?? new Uint8Array(), digest)
  const receive = (item: SignedStatement) =>
    nodes[0]?.components.gossip.receive(LIAR, { type: 'halves', items: [item] })
  let reads = 0
  const statement = {
    voteDigest: batchId,
    accepted: null,
    get blockers() {
      reads++
      return INVENTED
    },
    restated: { heights: new Map(INVENTED.map((key) => [key + key, 1])), pending: [] },
    signers,
  }
  const signature = sign(promiseDigest(manifest, batchId, 9, statement))
  receive({ type: 'promises', batchId, promises: { ballot: 9, statements: [statement], signature } })
  const readsFor = (ballot: number) => {
    reads = 0
    const accepts = { valueDigest: batchId, signers, signature: sign(acceptDigest(manifest, batchId, ballot, batchId)) }
    receive({ type: 'accepts', batchId, ballot, accepts })
    return reads
  }
  assert.ok(readsFor(0) > 0)
  // The size of the promise is measured once.
  readsFor(1)
  assert.equal([2, 3].map(readsFor), [0, 0])
  const cached = [...(nodes[0]?.components.gossip.detector.memory.get(batchId)?.statements.values() ?? [])]
  assert.equal(
    cached.map(({ held }) => held[0]?.isValid),
    [true, true, undefined, undefined, undefined],
  )
})

test.run()
