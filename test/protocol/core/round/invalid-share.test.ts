// runs in CI
/**
 * An invalid share does not keep the honest signers from deciding a batch in ballot 0. The root
 * signer suspects its author only if the author itself has sent it.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import { utf8 } from '../../../../src/lib/base/bytes.js'
import { present } from '../../../../src/lib/base/errors.js'
import type { Tree } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { rankOf } from '../../../../src/lib/protocol/model/certificate.js'
import type { Message } from '../../../../src/lib/protocol/model/message.js'
import { voteDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import { Attack } from '../attack.js'
import { FAKE, HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const N = 7
const WRONG = FAKE.bls.sign(new Uint8Array(32).fill(1), utf8('wrong'))

/** Lets a leaf or its parent send an invalid share of the leaf in place of each of its votes. */
function suspectsAfter(culprit: 'leaf' | 'parent'): { leaf: number; suspects: number[] } {
  const cluster = new SmallCluster({ n: N })
  const { id, tree } = cluster.propose(0, ['k'])
  const parent = tree.permutation[1] ?? 0
  const leaf = tree.subtreeOf(parent).find((signer) => signer !== parent) ?? 0
  const held: Sent[] = []
  cluster.delay = (sent) => {
    if (sent.message.type !== 'vote' || sent.from !== { leaf, parent }[culprit]) return HOP_MS
    held.push(sent)
    return undefined
  }
  for (let hops = 0; hops < 30; hops++) {
    cluster.run(HOP_MS)
    for (const { from, to, message } of held.splice(0)) {
      if (message.type !== 'vote' || !message.votes) continue
      const entries = message.votes.entries.map((entry) => ({ ...entry, signers: bitmapOf(N, [leaf]) }))
      cluster.inject(from, to, { ...message, votes: { entries, signature: WRONG } })
      // The other shares of the subtree complete a quorum, which the root signer then verifies.
      if (culprit === 'parent') cluster.inject(to, from, { type: 'ask', batchId: id, phase: 'vote', ballot: 0 })
    }
  }
  assert.ok(cluster.settle(id))
  assert.is(cluster.sentOf('propose', id).filter(({ from, to }) => from === 0 && to === leaf).length, 1)
  const invalid = cluster.suspicions.filter(({ reason }) => reason === 'invalid vote share')
  return { leaf, suspects: [...new Set(invalid.map(({ signer }) => signer))] }
}

test('a signer is not suspected if its parent corrupts its share', () => {
  assert.equal(suspectsAfter('parent').suspects, [])
})

test('a leaf that corrupts its own share is suspected, although the batch is decided without it', () => {
  const { leaf, suspects } = suspectsAfter('leaf')
  assert.equal(suspects, [leaf])
})

interface Sabotage {
  /** The faulty signer's index in the batch's permutation. */
  place: number
  /** Returns what the faulty signer sends instead of a message. */
  rewrite(message: Message, tree: Tree, culprit: number): Message | undefined
  /** Whether the faulty signer keeps sending its latest VOTE to the root signer. */
  repeats?: boolean
  /** Whether the batch takes the slow path, because a conflicting batch has reached three signers. */
  isSlow?: boolean
  /** Selects further messages that are lost. */
  isLost?(sent: Sent): boolean
}

/** Runs a batch with one faulty signer, and returns whether ballot 0 decides it. */
function decidesInBallot0({ place, rewrite, repeats, isSlow, isLost }: Sabotage): boolean {
  const cluster = new SmallCluster({ n: N })
  if (isSlow) {
    const body = { epoch: 0, initiator: 1, sequence: 0, time: 0, transactions: [cluster.transaction(['k'])] }
    const batch = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, cluster.keys[1]?.link ?? WRONG, body)
    for (const to of [2, 3]) cluster.inject(1, to, { type: 'have', batch, certificate: null })
  }
  const { id, tree } = cluster.propose(0, ['k'])
  const culprit = tree.permutation[place] ?? 0
  const held: Sent[] = []
  cluster.delay = (sent) => (sent.from === culprit ? void held.push(sent) : isLost?.(sent) ? undefined : HOP_MS)
  let latestVote: Message | undefined
  while (cluster.now < cluster.manifest.timing.hopTimeoutMs) {
    cluster.run(1)
    for (const { to, message } of held.splice(0)) {
      const rewritten = rewrite(message, tree, culprit)
      if (rewritten) cluster.inject(culprit, to, rewritten)
      if (rewritten?.type === 'vote') latestVote = rewritten
    }
    if (repeats && latestVote) cluster.inject(culprit, 0, latestVote)
  }
  const certificate = cluster.signers[0]?.journal.get(id)?.committed?.certificate
  return certificate !== undefined && rankOf(certificate) === (isSlow ? 0 : -1)
}

const MALFORMED = new Uint8Array(96)

function withSignature(message: Message, phase: 'vote' | 'accept', signature: Uint8Array): Message | undefined {
  if (message.type === 'vote' && phase === 'vote' && message.votes)
    return { ...message, votes: { ...message.votes, signature } }
  if (message.type === 'accept' && phase === 'accept' && message.accepts)
    return { ...message, accepts: { ...message.accepts, signature } }
  return message.type === 'shares' ? undefined : message
}

for (const [name, signature] of Object.entries({ wrong: WRONG, malformed: MALFORMED }))
  for (const [phase, isSlow] of [
    ['vote', false],
    ['vote', true],
    ['accept', true],
  ] as const)
    test(`a ${name} ${phase} share anywhere in the tree does not stop the ${isSlow ? 'slow' : 'fast'} path`, () => {
      for (let place = 1; place < N; place++)
        for (const limit of [1, Number.POSITIVE_INFINITY]) {
          let sent = 0
          const rewrite = (message: Message) =>
            message.type === phase && sent++ >= limit ? undefined : withSignature(message, phase, signature)
          assert.ok(decidesInBallot0({ place, rewrite, isSlow }), `place ${place}, at most ${limit} shares`)
        }
    })

/** Keeps the batch from the subtree, and claims that all of it has voted. */
function forgeSubtree(message: Message, tree: Tree, culprit: number): Message | undefined {
  if (message.type !== 'vote' || !message.votes) return undefined
  const signers = bitmapOf(tree.permutation.length, tree.subtreeOf(culprit))
  const entries = message.votes.entries.map((entry) => ({ ...entry, signers }))
  return { ...message, votes: { entries, signature: WRONG } }
}

test('a forged aggregate that is sent again and again does not displace the valid shares', () => {
  assert.ok(decidesInBallot0({ place: 1, rewrite: forgeSubtree, repeats: true }))
})

test('the root signer asks the missing signers directly if it does not get the parts of a share', () => {
  const rewrite = (message: Message) => withSignature(message, 'vote', WRONG)
  let asks = 0
  const isLost = ({ message }: Sent) => message.type === 'ask' && asks++ === 0
  assert.ok(decidesInBallot0({ place: 2, rewrite, isLost }))
})

test('a second ORDER of a root signer gets no share under the digest of the first, which would look forged', () => {
  const story = new Attack({ n: 4, liars: [3] })
  const batch = story.batch(3)
  story.arrive(batch, story.honest)
  const order = story.orderOfVotes(batch, story.votes(batch, [0, 1, 2, 3]))
  story.order(story.forged(batch, { ...order.value, tallies: null }, order.proof), [1])
  story.order(order, [1])
  assert.is(story.cluster.recordsOf(1, 'accept').length, 1)
  assert.equal(
    story.cluster.sentOf('accept').flatMap(({ message }) => message.accepts ?? []),
    [],
  )
})

test('a root signer waits only a limited time for the history that a vote claims', () => {
  const cluster = new SmallCluster({ n: N, fanout: N - 1, rules: { shortWaits: false } })
  cluster.delay = ({ from, message }) => {
    if (from !== 1 || message.type !== 'vote') return HOP_MS
    const view = { heights: new Map([['k', 5]]), pending: [] }
    const signature = FAKE.bls.sign(
      present(cluster.keys[1], 'keys').bls,
      voteDigest(cluster.manifest, message.batchId, view),
    )
    message.votes = { entries: [{ view, signers: bitmapOf(N, [1]) }], signature }
    return 0
  }
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  assert.is(cluster.executed[0]?.[0]?.certificate.type, 'fast')
})

test.run()
