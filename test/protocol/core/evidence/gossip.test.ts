// runs in CI
/**
 * A fault that two signers can prove together is proved, and all signers learn the proof. The cost
 * of gossip is bounded, and gossip causes no honest signer to be blamed.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../../../src/lib/base/bitmap.js'
import type { ALL_RULES } from '../../../../src/lib/protocol/core/rules-that-tests-can-disable.js'
import { treeOf } from '../../../../src/lib/protocol/model/aggregation-tree.js'
import { areInCanonicalOrder, verifyEvidence } from '../../../../src/lib/protocol/model/evidence.js'
import type { Message, MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../../src/lib/protocol/model/protocol-limits.js'
import type { VoteSet } from '../../../../src/lib/protocol/model/vote-set.js'
import type { Value } from '../../../../src/lib/protocol/model/vote-tally.js'
import { longTest } from '../../../long-run.js'
import { ID, Liars, view } from '../../model/evidence-samples.js'
import { eviction } from '../membership/eviction.js'
import { FAKE, SmallCluster } from '../small-cluster.js'

const N = 7
/** Two signers that are down, in whose names the test signs messages. */
const [LIAR, FELLOW] = [1, 3]
const HONEST = [0, 2, 4, 5, 6]
const [A, B] = [4, 5]
const liars = new Liars(FAKE, N)
const NEXT = 'cd'.repeat(32)

/**
 * Returns a cluster and its signers' accusations so far, each with its kind, the accuser and the
 * faulty signers.
 */
function cluster(rules: Partial<typeof ALL_RULES> = {}) {
  const small = new SmallCluster({ n: N, rules })
  for (const liar of [LIAR, FELLOW]) small.crash(liar)
  const told = () =>
    small.done.flatMap(({ signer, effect }) => {
      if (effect.type !== 'accuse') return []
      const judgement = verifyEvidence(FAKE, small.manifest, effect.evidence)
      return [{ signer, kind: effect.evidence.type, guilty: judgement.type === 'guilty' ? judgement.signers : [] }]
    })
  return { small, told }
}

const value = (named: string[]): Value => ({
  base: new Map(),
  predecessors: named,
  tallies: { m: 7, inc: new Map(named.map((id) => [id, 7])) },
})
const shares = (batchId: string, ...votes: VoteSet[]): Message => ({ type: 'shares', batchId, votes, accepts: [] })

/**
 * Two contradictory messages, each for one signer, and the messages that all signers receive first.
 */
interface Story {
  kind: string
  all?: Message[]
  toA: [number, Message][]
  toB: [number, Message][]
}

function stories(): Story[] {
  const [a, b] = [liars.batch(LIAR, ['k']), liars.batch(0, ['k'])]
  const have = (batch: typeof a): Message => ({ type: 'have', batch, certificate: null })
  const everyone = liars.votes(
    a.id,
    Array.from({ length: N }, (_, signer) => [signer, view()]),
  )
  const notice = (one: Value): Message => ({
    type: 'notice',
    batchId: a.id,
    ballot: 0,
    heights: new Map(),
    round: { type: 'order', ...liars.orderHalf(a, one, everyone) },
  })
  const accept = (digest: string, signer = LIAR): Message => ({
    type: 'accept',
    batchId: a.id,
    ballot: 0,
    accepts: { ballot: 0, ...liars.accepts(a.id, 0, digest, [signer]) },
  })
  const promises = liars.promises(a.id, 2, [[LIAR, { voteDigest: ID, accepted: null, blockers: [] }]])
  const vote = liars.votes(a.id, [[LIAR, view()]])
  const promise: Message = {
    type: 'promise',
    batchId: a.id,
    ballot: 2,
    promise: {
      ...{ voteDigest: ID, accepted: null, blockers: [], view: view(), voteSignature: vote.signature },
      ...{ value: null, backings: [], certificate: null, signature: promises.signature },
    },
  }
  const others = liars.votes(a.id, [[FELLOW, view([NEXT])]])
  return [
    { kind: 'double-order', all: [have(a)], toA: [[LIAR, notice(value([]))]], toB: [[LIAR, notice(value([ID]))]] },
    {
      kind: 'double-vote',
      all: [have(a), shares(a.id, others)],
      toA: [[LIAR, shares(a.id, liars.votes(a.id, [[LIAR, view([ID])]]))]],
      toB: [[LIAR, shares(a.id, vote)]],
    },
    {
      kind: 'incoherent-votes',
      all: [have(a), have(b), shares(a.id, others)],
      toA: [[LIAR, shares(a.id, vote)]],
      toB: [[LIAR, shares(b.id, liars.votes(b.id, [[LIAR, view()]]))]],
    },
    {
      kind: 'double-accept',
      all: [have(a)],
      toA: [
        [LIAR, accept(ID)],
        [FELLOW, accept(NEXT, FELLOW)],
      ],
      toB: [[LIAR, accept(NEXT)]],
    },
    { kind: 'false-promise', all: [have(a)], toA: [[LIAR, promise]], toB: [[LIAR, accept(ID)]] },
  ]
}

function tell({ small }: ReturnType<typeof cluster>, { all = [], toA, toB }: Story): void {
  for (const message of all) for (const to of HONEST) small.inject(LIAR, to, message)
  for (const [from, message] of toA) small.inject(from, A, message)
  for (const [from, message] of toB) small.inject(from, B, message)
}

for (const story of stories())
  test(`${story.kind}: if two signers each hold one of the contradictory statements, all signers get the proof within 10 s; without the rule none does`, () => {
    const joined = cluster()
    tell(joined, story)
    assert.not.ok(joined.told().some(({ kind }) => kind === story.kind))
    joined.small.run(10_000)
    const found = joined.told().filter(({ kind }) => kind === story.kind)
    assert.ok(found.length > 0, JSON.stringify(joined.told()))
    assert.ok(joined.told().every(({ guilty }) => guilty.every((signer) => signer === LIAR)))
    const knowing = new Set(joined.told().map(({ signer }) => signer))
    assert.equal([...knowing].sort(), HONEST)
    const apart = cluster({ gossip: false })
    tell(apart, story)
    apart.small.run(10_000)
    assert.equal(
      apart.told().filter(({ kind }) => kind === story.kind),
      [],
    )
  })

for (const [n, atOnce, declare] of [
  [7, 3, test],
  [31, 6, test],
  [127, 12, longTest],
] as const)
  declare(
    `each of ${n} signers gossips to ${atOnce} others at a time, so that the time to reach all signers grows as the square root of n`,
    () => {
      const many = new Liars(FAKE, n)
      const small = new SmallCluster({ n })
      // The signers whose responses would end the gossip are down, so only one signer gossips.
      for (let signer = 1; signer < n; signer++) if (signer !== 2) small.crash(signer)
      const batch = many.batch(1, ['k'])
      small.inject(2, 0, { type: 'have', batch, certificate: null })
      for (const pending of [[], [ID]])
        small.inject(2, 0, shares(batch.id, many.votes(batch.id, [[pending.length + 3, view(pending)]])))
      for (let signer = 1; signer < n; signer++) if (signer !== 2) small.join(0, signer)
      small.forget()
      const { hopTimeoutMs } = small.manifest.timing
      small.run(hopTimeoutMs + 250 * Math.ceil((n - 1) / atOnce) + 250)
      const heard = small.sentOf('heard').filter(({ from }) => from === 0)
      assert.is(new Set(heard.map(({ to }) => to)).size, n - 1)
      const atTimes = new Map<number, number>()
      for (const { at } of heard) atTimes.set(at, (atTimes.get(at) ?? 0) + 1)
      assert.ok([...atTimes.values()].every((count) => count <= atOnce))
    },
  )

test('honest signers that agree cause no gossip; honest signers that disagree cause gossip, which proves nothing', () => {
  const { told, small } = cluster()
  for (const liar of [LIAR, FELLOW]) small.restart(liar)
  small.run(1000)
  small.propose(0, ['x'])
  small.run(3000)
  assert.equal(small.sentOf('heard'), [])
  for (const signer of [0, 2, 4]) small.submit(signer, small.transaction(['k']))
  small.run(20_000)
  assert.equal([told(), small.sentOf('halves')], [[], []])
})

test('a forged statement is not forwarded, and a signer that received it is not blamed', () => {
  const joined = cluster()
  const a = liars.batch(LIAR, ['k'])
  const forged = { ...liars.votes(a.id, [[0, view([ID])]]), signature: liars.votes(a.id, [[0, view()]]).signature }
  tell(joined, {
    kind: 'none',
    all: [{ type: 'have', batch: a, certificate: null }, shares(a.id, liars.votes(a.id, [[FELLOW, view([NEXT])]]))],
    toA: [[0, shares(a.id, liars.votes(a.id, [[0, view()]]))]],
    toB: [[LIAR, shares(a.id, forged)]],
  })
  joined.small.run(10_000)
  assert.ok(joined.small.sentOf('heard').length > 0)
  assert.equal([joined.told(), joined.small.sentOf('halves').filter(({ from }) => from === B)], [[], []])
})

test('a signer gets one response per interval, with a limited number of signed statements', () => {
  const { small } = cluster()
  const a = liars.batch(0, ['k'])
  small.inject(LIAR, A, { type: 'have', batch: a, certificate: null })
  for (let signer = 0; signer < N; signer++)
    for (let i = 0; i < 4; i++)
      small.inject(
        signer,
        A,
        shares(a.id, liars.votes(a.id, [[signer, view([i.toString(16).padStart(64, `${signer}`)])]])),
      )
  const before = small.sentOf('halves').length
  const line = (signer: number) => ({ type: 'vote' as const, digest: NEXT, view: null, signers: bitmapOf(N, [signer]) })
  const item = { batchId: a.id, said: Array.from({ length: N }, (_, signer) => line(signer)) }
  const asking: MessageOf<'heard'> = { type: 'heard', items: Array.from({ length: 64 }, () => item) }
  for (let i = 0; i < 50; i++) small.inject(3, A, asking)
  const answers = small.sentOf('halves').slice(before)
  // By now each of these signers is proved to have signed two views, and statements of provably
  // faulty signers are no longer sent.
  assert.equal(answers, [])
  const { small: other } = cluster()
  const batches = Array.from({ length: 4 }, (_, i) => liars.batch(0, [`k${i}`], i))
  for (const batch of batches) {
    other.inject(LIAR, A, { type: 'have', batch, certificate: null })
    for (let signer = 0; signer < N; signer++)
      other.inject(signer, A, shares(batch.id, liars.votes(batch.id, [[signer, view()]])))
  }
  for (let i = 0; i < 50; i++)
    other.inject(2, A, { type: 'heard', items: batches.map(({ id }) => ({ ...item, batchId: id })) })
  const [first, ...more] = other.sentOf('halves')
  assert.equal([first?.to, first?.message.items.length, more.length], [2, LIMITS.halvesPerAnswer, 0])
})

test('a proof is forwarded once, also to signers that connect later; senders of invalid proofs are ignored', () => {
  const { small, told } = cluster()
  const [sample] = liars.samples()
  if (!sample) throw new Error('no samples')
  small.crash(6)
  small.inject(2, A, { type: 'proof', evidence: sample.evidence })
  small.run(1000)
  assert.equal(
    told()
      .map(({ signer }) => signer)
      .sort(),
    [0, 2, 4, 5],
  )
  small.restart(6)
  small.run(1000)
  assert.ok(told().some(({ signer }) => signer === 6))
  let verified = 0
  const verify = (...args: Parameters<typeof FAKE.ed25519.verify>): boolean => {
    verified++
    return FAKE.ed25519.verify(...args)
  }
  const counting = {
    ...FAKE,
    ed25519: { ...FAKE.ed25519, verify },
  }
  const flooded = new SmallCluster({ n: N, crypto: counting })
  const twins = [liars.batch(0, ['k']), liars.batch(0, ['x'])].sort((a, b) => (a.id < b.id ? -1 : 1))
  const [first, second] = twins
  if (!first || !second) throw new Error('no batches')
  verified = 0
  for (let i = 0; i < 100; i++) {
    const signature = new Uint8Array(64).fill(i)
    flooded.inject(2, A, { type: 'proof', evidence: { type: 'double-batch', first: { ...first, signature }, second } })
  }
  assert.is(verified, LIMITS.unsoundParts)
})

test('votes that a rollback explains accuse nobody, and are not held against their sender', () => {
  const small = new SmallCluster({ n: N, deltaMs: 50 })
  const guarded = new Liars(FAKE, small)
  const send = (nonce: number, heights: [string, number][]) => {
    const [first, second] = [0, 1]
      .map((sequence) => guarded.batch(0, ['k'], sequence, `${nonce}`))
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map((batch) => ({ batch, votes: guarded.votes(batch.id, [[LIAR, view([], heights)]]) }))
    assert.ok(first && second)
    small.inject(2, A, { type: 'proof', evidence: { type: 'incoherent-votes', first, second } })
    return small.done.some(({ effect }) => effect.type === 'accuse')
  }
  for (let i = 0; i < LIMITS.unsoundParts; i++) assert.not.ok(send(i, [['k', 1]]))
  assert.ok(send(0, []))
})

test('only a limited number of proofs is checked for each sender', () => {
  let verified = 0
  const verify = (...args: Parameters<typeof FAKE.bls.verify>): boolean => {
    verified++
    return FAKE.bls.verify(...args)
  }
  const small = new SmallCluster({ n: N, crypto: { ...FAKE, bls: { ...FAKE.bls, verify } } })
  const proofs = Array.from({ length: 100 }, (_, i) => {
    const id = i.toString(16).padStart(64, '0')
    const votes = [liars.votes(id, [[LIAR, view()]]), liars.votes(id, [[LIAR, view([ID])]])].sort((a, b) =>
      areInCanonicalOrder(a, b) ? -1 : 1,
    )
    return { type: 'double-vote' as const, batchId: id, first: votes[0] as VoteSet, second: votes[1] as VoteSet }
  })
  verified = 0
  for (const evidence of [...proofs, ...proofs]) small.inject(2, A, { type: 'proof', evidence })
  assert.is(verified, 2 * (N + LIMITS.unsoundParts))
})

test('a signer that keeps equivocating does not hide another Byzantine signer', () => {
  const { small, told } = cluster()
  const twice = (signer: number, i: number) => {
    const id = i.toString(16).padStart(64, '0')
    const one = liars.votes(id, [[signer, view()]])
    const other = liars.votes(id, [[signer, view([ID])]])
    small.inject(signer, A, shares(id, one, other))
  }
  for (let i = 0; i < LIMITS.proofsOfAKind + 5; i++) twice(LIAR, i)
  twice(2, 9999)
  const ofA = told().filter(({ signer }) => signer === A)
  assert.is(ofA.filter(({ guilty }) => guilty.includes(LIAR)).length, LIMITS.proofsOfAKind)
  assert.ok(ofA.some(({ guilty }) => guilty.includes(2)))
})

test('a provably faulty signer is contacted last and not waited for, so that it causes no delay when it is unresponsive', () => {
  const took = (isKnown: boolean): number => {
    const small = new SmallCluster({ n: N })
    const sample = liars.samples().find(({ evidence }) => evidence.type === 'double-vote')
    if (!sample) throw new Error('no sample')
    const [guilty = 0] = sample.guilty
    if (isKnown) {
      small.inject(2, A, { type: 'proof', evidence: sample.evidence })
      small.run(1000)
    }
    small.delay = ({ from, message }) => (from === guilty && message.type === 'vote' ? undefined : 10)
    const root = Array.from({ length: N }, (_, signer) => signer).find((signer) => signer !== guilty) ?? 0
    let made = small.propose(root, ['k0'])
    // Finds a batch in whose tree the faulty signer has children.
    for (let i = 1; treeOf(made.id, root, small.manifest).childrenOf(guilty).length === 0; i++) {
      small.settle(made.id)
      made = small.propose(root, [`k${i}`])
    }
    const at = small.now
    assert.ok(small.settle(made.id))
    return small.now - at
  }
  const { hopTimeoutMs } = new SmallCluster({ n: N }).manifest.timing
  assert.ok(took(false) >= hopTimeoutMs / 8)
  assert.ok(took(true) < hopTimeoutMs / 8)
})

for (const isPruned of [true, false])
  test(`an ORDER for ${isPruned ? 'a pruned' : 'a kept'} batch of an evicted root signer stops no signer`, () => {
    // The index of the ninth signer fits into no bitmap of the next epoch.
    const small = new SmallCluster({ n: 9, entersEpochs: true, snapshotEvery: () => (isPruned ? 2 : 0) })
    const rivals = [...small.signers.keys()].reverse().map((root) => small.propose(root, ['k']).id)
    assert.ok(small.settle(...rivals))
    const [batchId = ''] = rivals
    for (let i = 0; i < 4; i++) assert.ok(small.settle(small.propose(0, ['k']).id))
    small.run(isPruned ? 60_000 : 0)
    small.submit(0, eviction(small).transaction)
    assert.ok(small.runUntil(() => small.signers.slice(0, 8).every((signer) => signer?.journal.manifest.n === 8)))
    small.crash(8)
    assert.is(small.signers[0]?.journal.prunedBatchOf(batchId) !== undefined, isPruned)
    const order = { valueDigest: ID, proofDigest: ID, signature: new Uint8Array(64) }
    small.inject(LIAR, 0, { type: 'halves', items: [{ type: 'order', batchId, ballot: 0, order }] })
    small.inject(LIAR, 0, { type: 'recall', epoch: 1, question: 1, from: 0, about: [batchId] })
    assert.ok(small.settle(small.propose(0, ['k']).id))
  })

test.run()
