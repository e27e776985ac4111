/**
 * Every invariant has a hand-made history that violates only that invariant. The checkers must
 * report it, and must report nothing for a valid history.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import type { ArrivalView } from '../../src/lib/protocol/model/arrival-view.js'
import type { Certificate, Order } from '../../src/lib/protocol/model/certificate.js'
import { EPOCH_KEY } from '../../src/lib/protocol/model/dependency-keys.js'
import { valueDigest } from '../../src/lib/protocol/model/signed-statement-digests.js'
import type { Value } from '../../src/lib/protocol/model/vote-tally.js'
import type { Execution, History, TransactionHistory } from '../../src/lib/simulator/history-of-simulated-run.js'
import { findViolations } from '../../src/lib/simulator/invariant-checkers.js'
import { limitViolations } from '../../src/lib/simulator/performance-bounds-checker.js'
import { quorumsOf } from '../../src/lib/simulator/reference-ordering.js'

const N = 7
const CLUSTER = '00'.repeat(32)
const A = 'aa'.repeat(32)
const B = 'bb'.repeat(32)
const C = 'cc'.repeat(32)
const SIGNATURE = new Uint8Array(96)

const view = (pending: string[] = [], heights: [string, number][] = []): ArrivalView => ({
  heights: new Map(heights),
  pending,
})
const all = Array.from({ length: N }, (_, i) => i)

/** Builds votes from arrival views and the signers of each. */
function votesOf(...entries: [ArrivalView, number[]][]) {
  return {
    entries: entries.map(([one, signers]) => ({ view: one, signers: bitmapOf(N, signers) })),
    signature: SIGNATURE,
  }
}

const fast = (batchId: string, ...entries: [ArrivalView, number[]][]): Certificate => ({
  type: 'fast',
  epoch: 0,
  batchId,
  votes: votesOf(...entries),
})
const value = (predecessors: string[], tallies: Value['tallies'] = null, base: [string, number][] = []): Value => ({
  base: new Map(base),
  predecessors,
  tallies,
})

function execution(batchId: string, certificate: Certificate, decided: Value, at: number): Execution {
  const heights = new Map([['k', batchId === A ? 1 : 2]])
  return {
    at,
    batchId,
    heights,
    certificate,
    value: decided,
    applied: [`tx ${batchId}`],
    orderDigest: `order ${batchId}`,
    machineDigest: `state ${batchId}`,
  }
}

/** Seven signers that executed A and then B on key k, both fast, B after A in every vote. */
function goodHistory(): History {
  const certificates = [fast(A, [view(), all]), fast(B, [view([A]), [0, 1, 2]], [view([], [['k', 1]]), [3, 4, 5, 6]])]
  const transaction = (batchId: string, submittedAt: number, acknowledgedAt: number): [string, TransactionHistory] => [
    `tx ${batchId}`,
    { txId: `tx ${batchId}`, keys: ['k'], submittedAt, acknowledgedAt },
  ]
  return {
    n: N,
    sizes: new Map([[0, N]]),
    tolerance: { a: 1, b: 2 },
    clusterId: CLUSTER,
    peers: [],
    peerSuspicions: [],
    signers: all.map((signer) => ({
      signer,
      executed: [
        execution(A, certificates[0] as Certificate, value([]), 10),
        execution(B, certificates[1] as Certificate, value([A]), 20),
      ],
      restarts: [],
      arrivals: [A, B],
      votes: [
        { batchId: A, view: view() },
        { batchId: B, view: view([A]) },
      ],
      accepts: [],
      sentBeforeDurable: [],
      executedBeforeLoss: [],
      isUp: true,
    })),
    transactions: new Map([transaction(A, 1, 11), transaction(B, 2, 21)]),
    batches: new Map([
      [A, { epoch: 0, keys: ['k'], initiator: 0, transactions: [`tx ${A}`] }],
      [B, { epoch: 0, keys: ['k'], initiator: 1, transactions: [`tx ${B}`] }],
    ]),
    orders: [],
    accusations: [],
    byzantineSigners: new Set<number>(),
    signersWithStateLoss: new Set<number>(),
    pending: [],
    isProgressRequired: true,
    messages: new Map(),
    isFaultFree: false,
    isGuarded: false,
    attempts: 1,
    faultFreeLatencyMs: null,
  }
}

type Mutation = (history: History) => void
const executions = (history: History, signer: number) => history.signers[signer]?.executed ?? []

/** Replaces one batch's certificate, value or both at every signer. */
function decideAnew(history: History, batchId: string, change: Partial<Execution>): void {
  for (const signer of history.signers)
    signer.executed = signer.executed.map((one) => (one.batchId === batchId ? { ...one, ...change } : one))
}

/** A peer that executed what the signers did. */
function withPeer(history: History): History['peers'][number] {
  const peer = { ...(structuredClone(history.signers[0]) as History['peers'][number]), signer: N }
  history.peers.push(peer)
  return peer
}

/** B decided in phase 3 of a ballot, from an order that was recorded. */
function decideSlowly(history: History, ballot: number, decided: Value, proof: Order['proof']): void {
  const certificate: Certificate = {
    type: 'slow',
    epoch: 0,
    batchId: B,
    ballot,
    value: decided,
    signers: bitmapOf(N, all),
    signature: SIGNATURE,
  }
  decideAnew(history, B, { certificate, value: decided })
  history.orders.push({ epoch: 0, batchId: B, ballot, value: decided, proof, signature: new Uint8Array(64) })
}

const fromVotes = (...entries: [ArrivalView, number[]][]): Order['proof'] => ({
  type: 'votes',
  votes: votesOf(...entries),
})

function fromPromises(
  entries: [ArrivalView, number[]][],
  statements: { accepted: Value | null; blockers: string[]; signers: number[] }[],
): Order['proof'] {
  return {
    type: 'promises',
    promises: {
      votes: votesOf(...entries),
      statements: statements.map(({ accepted, blockers, signers }) => ({
        voteDigest: CLUSTER,
        accepted: accepted && { ballot: 0, valueDigest: valueDigest(CLUSTER, accepted) },
        blockers,
        signers: bitmapOf(N, signers),
      })),
      signature: SIGNATURE,
      values: [],
      // Every blocker has a justification: an order for the blocker that omits this batch.
      backings: statements
        .flatMap(({ blockers }) => blockers)
        .map((batchId) => ({
          type: 'order' as const,
          order: {
            epoch: 0,
            batchId,
            ballot: 0,
            value: { base: new Map(), predecessors: [], tallies: null },
            proof: fromVotes(),
            signature: new Uint8Array(64),
          },
        })),
      certificate: null,
    },
  }
}

/** A third batch on another key, executed by nobody but named in `after` of `history`. */
function withC(history: History, keys: string[]): void {
  history.batches.set(C, { epoch: 0, keys, initiator: 2, transactions: [`tx ${C}`] })
  history.transactions.set(`tx ${C}`, { txId: `tx ${C}`, keys, submittedAt: 1 })
}

/**
 * Each case: its title, the violated invariant, the expected message, and other invariants that
 * necessarily fail too.
 */
/** Adds the fence C. It is decided by votes alone, which O1 reports too. */
function fence(history: History): Execution {
  const keys = ['musig:epoch', 'musig:fence']
  history.batches.set(C, { epoch: 0, keys, initiator: 0, transactions: [] })
  const heights = new Map(keys.map((key) => [key, 1]))
  return { ...execution(C, fast(C, [view(), all]), value([]), 30), heights, applied: [] }
}

/** Makes signer 0 end the epoch after A alone, although the other signers have executed B too. */
function closeWithoutB(history: History): void {
  executions(history, 0).splice(1, 1, fence(history))
}

const BROKEN: [title: string, id: string, says: RegExp, mutate: Mutation, also?: string[]][] = [
  ['a fence that votes alone decided', 'O1', /is a fence and/, (h) => executions(h, 0).push(fence(h))],
  [
    'a batch that is executed although it lists a fence',
    'O1',
    /ordered after the fence cccccccc/,
    (h) => {
      fence(h)
      decideAnew(h, B, { value: value([A, C]), certificate: fast(B, [view([A, C]), all]) })
    },
  ],
  [
    'an epoch that ends without a batch of a signer that never reaches the fence',
    'E1',
    /signer 3 executed bbbbbbbb, and signer 0 ended epoch 0 without it/,
    closeWithoutB,
    ['O1'],
  ],
  [
    'an epoch that ends without a batch that a signer executed before it lost its records',
    'E1',
    /signer 3 executed bbbbbbbb/,
    (h) => {
      closeWithoutB(h)
      for (const signer of all.slice(1)) executions(h, signer).pop()
      h.signers[3]?.executedBeforeLoss.push(A, B)
    },
    ['O1'],
  ],
  ['two signers with two orders of a key', 'A1', /height 1 of key k/, (h) => executions(h, 3).reverse(), ['O2']],
  [
    'heights that are not places',
    'A1',
    /signer 3 reports heights .* that do not match/,
    (h) => Object.assign(executions(h, 3)[1] ?? {}, { heights: new Map([['k', 3]]) }),
  ],
  [
    'one batch with two sets of predecessors',
    'A1',
    /different predecessors at signer 3/,
    (h) => Object.assign(executions(h, 3)[1] ?? {}, { value: value([]) }),
  ],
  [
    'one order, two states',
    'A2',
    /the same order but different states/,
    (h) => Object.assign(executions(h, 3)[1] ?? {}, { machineDigest: 'else' }),
  ],
  [
    'an execution that a restart forgot',
    'D1',
    /did not restore it after its restart/,
    (h) => h.signers[2]?.restarts.push({ before: [A, B], restored: [A] }),
  ],
  [
    'a vote sent before its record',
    'D2',
    /before the record was durable/,
    (h) => h.signers[2]?.sentBeforeDurable.push('vote of batch bb'),
  ],
  ['two views for one batch', 'D2', /two views/, (h) => h.signers[2]?.votes.push({ batchId: B, view: view() })],
  [
    'two accepts in one ballot',
    'D2',
    /two values .* ballot 4/,
    (h) =>
      h.signers[2]?.accepts.push({ batchId: B, ballot: 4, valueDigest: A }, { batchId: B, ballot: 4, valueDigest: C }),
  ],
  [
    'a transaction that is applied twice',
    'I1',
    /applied transaction .* twice/,
    (h) => executions(h, 1)[1]?.applied.push(`tx ${A}`),
  ],
  [
    'a batch that is executed twice',
    'I1',
    /executed batch aaaaaaaa twice/,
    (h) => {
      for (const signer of h.signers) signer.executed.push({ ...(signer.executed[0] as Execution), applied: [] })
    },
    ['A1', 'O1', 'O2'],
  ],
  ['a transaction out of nowhere', 'I1', /nobody submitted/, (h) => executions(h, 1)[1]?.applied.push('tx else')],
  [
    'a transaction before its time',
    'I1',
    /before it was submitted/,
    (h) => Object.assign(h.transactions.get(`tx ${B}`) ?? {}, { submittedAt: 20.5, acknowledgedAt: 21 }),
  ],
  [
    'a transaction after its rejection',
    'I1',
    /which was rejected \(no\)/,
    (h) => Object.assign(h.transactions.get(`tx ${B}`) ?? {}, { rejectedAt: 3, rejection: 'no' }),
  ],
  [
    'a fast commit without a quorum',
    'O1',
    /with 5 votes, a quorum is 6/,
    (h) => decideAnew(h, A, { certificate: fast(A, [view(), [0, 1, 2, 3, 4]]) }),
  ],
  [
    'a fast commit with an open pair',
    'O1',
    /although 4 of 7 votes name/,
    (h) => decideAnew(h, B, { certificate: fast(B, [view([A]), [0, 1, 2, 3]], [view(), [4, 5, 6]]) }),
  ],
  [
    'a fast commit with predecessors that nobody named',
    'O1',
    /other predecessors than its votes/,
    (h) => decideAnew(h, B, { certificate: fast(B, [view(), all]), value: value([A]) }),
  ],
  [
    'an execution against the values',
    'O1',
    /their values give the other order/,
    (h) => {
      decideAnew(h, A, { certificate: fast(A, [view([B]), all]), value: value([B]) })
      decideAnew(h, B, { certificate: fast(B, [view(), all]), value: value([]) })
      for (const signer of h.signers) signer.arrivals.reverse()
    },
  ],
  [
    'an execution against what all saw',
    'O1',
    /batch aaaaaaaa was executed before bbbbbbbb, although at most 0 signers/,
    (h) => {
      for (const signer of h.signers) signer.arrivals.reverse()
    },
  ],
  [
    'an execution against all arrival orders, where each value names the other batch',
    'O1',
    /batch aaaaaaaa was executed before bbbbbbbb, although at most 0 signers/,
    (h) => {
      decideAnew(h, A, { certificate: fast(A, [view([B]), all]), value: value([B]) })
      decideAnew(h, B, { certificate: fast(B, [view([A]), all]), value: value([A]) })
      for (const signer of h.signers) signer.arrivals.reverse()
    },
  ],
  [
    'a slow commit of an order that nobody recorded',
    'O1',
    /nobody recorded that order/,
    (h) => {
      decideSlowly(h, 0, value([A], { m: 7, inc: new Map([[A, 5]]) }), fromVotes([view([A]), all]))
      h.orders.length = 0
    },
  ],
  [
    'a slow commit without a quorum of accepts',
    'O1',
    /committed in ballot 0 with 5 accepts, a quorum is 6/,
    (h) => {
      const decided = value([A], { m: 7, inc: new Map([[A, 5]]) })
      decideSlowly(h, 0, decided, fromVotes([view([A]), [0, 1, 2, 3, 4]], [view(), [5, 6]]))
      const certificate = {
        type: 'slow',
        epoch: 0,
        batchId: B,
        ballot: 0,
        value: decided,
        signers: bitmapOf(N, [0, 1, 2, 3, 4]),
      } as const
      decideAnew(h, B, { certificate: { ...certificate, signature: SIGNATURE }, value: decided })
    },
  ],
  [
    'a slow value with the wrong count',
    'O1',
    /counts 4 votes that name aaaaaaaa, there were 5/,
    (h) =>
      decideSlowly(
        h,
        0,
        value([A], { m: 7, inc: new Map([[A, 4]]) }),
        fromVotes([view([A]), [0, 1, 2, 3, 4]], [view(), [5, 6]]),
      ),
  ],
  [
    'a slow value without a predecessor that it must have',
    'O1',
    /other predecessors than votes of ballot 0/,
    (h) =>
      decideSlowly(
        h,
        0,
        value([], { m: 7, inc: new Map([[A, 3]]) }),
        fromVotes([view([A]), [0, 1, 2]], [view(), [3, 4, 5, 6]]),
      ),
  ],
  [
    'a slow value with a predecessor below the threshold',
    'O1',
    /other predecessors than votes of ballot 0/,
    (h) =>
      decideSlowly(
        h,
        0,
        value([A], { m: 7, inc: new Map([[A, 2]]) }),
        fromVotes([view([A]), [0, 1]], [view(), [2, 3, 4, 5, 6]]),
      ),
  ],
  [
    'a blocker that a recovered value leaves out',
    'O1',
    /other predecessors than promises of ballot 2/,
    (h) =>
      decideSlowly(
        h,
        2,
        value([], { m: 6, inc: new Map() }),
        fromPromises([[view(), [0, 1, 2, 3, 4, 5]]], [{ accepted: null, blockers: [A], signers: [0, 1, 2, 3, 4, 5] }]),
      ),
  ],
  [
    'a forced value that was not taken',
    'O1',
    /against the value that promises forced/,
    (h) =>
      decideSlowly(
        h,
        1,
        value([A], { m: 6, inc: new Map([[A, 6]]) }),
        fromPromises(
          [[view([A]), [0, 1, 2, 3, 4, 5]]],
          [
            { accepted: value([A]), blockers: [], signers: [0, 1, 2, 3] },
            { accepted: null, blockers: [], signers: [4, 5] },
          ],
        ),
      ),
  ],
  [
    'an order of two keys that goes in a circle',
    'O2',
    /has a cycle/,
    (h) => {
      for (const batch of h.batches.values()) Object.assign(batch, { keys: ['k', 'l'] })
      h.batches.set(A, { epoch: 0, keys: ['k'], initiator: 0, transactions: [`tx ${A}`] })
      withC(h, ['k', 'l'])
      // On k: A, B, C. A stray history of signer 6 has C before B on l.
      const stray = {
        ...(executions(h, 0)[1] as Execution),
        batchId: C,
        certificate: fast(C, [view([A, B]), all]),
        value: value([A, B]),
        applied: [],
      }
      for (const signer of h.signers.slice(0, 6)) signer.executed.push(stray)
      const last = h.signers[6]
      if (last) last.executed = [stray, ...last.executed]
    },
    ['A1'],
  ],
  [
    'an acknowledged transaction behind a later one',
    'R1',
    /was executed before (bbbbbbbb|tx bbbbb)/,
    (h) => {
      Object.assign(h.transactions.get(`tx ${A}`) ?? {}, { submittedAt: 9, acknowledgedAt: 10 })
      Object.assign(h.transactions.get(`tx ${B}`) ?? {}, { submittedAt: 1, acknowledgedAt: 5 })
    },
  ],
  [
    'a peer with another order',
    'A1',
    /^peer 7 executed bbbbbbbb at height 1/,
    (h) => withPeer(h).executed.reverse(),
    ['O2'],
  ],
  [
    'other heights at a peer',
    'A1',
    /^peer 7 reports heights .* that do not match/,
    (h) => Object.assign(withPeer(h).executed[1] ?? {}, { heights: new Map([['k', 1]]) }),
  ],
  [
    'other predecessors at a peer',
    'A1',
    /different predecessors at peer 7 and/,
    (h) => Object.assign(withPeer(h).executed[1] ?? {}, { value: value([]) }),
  ],
  [
    'another state at a peer',
    'A2',
    /and peer 7 have the same order but different states/,
    (h) => Object.assign(withPeer(h).executed[1] ?? {}, { machineDigest: 'x' }),
  ],
  ['a peer that forgot', 'D1', /^peer 7 had executed/, (h) => withPeer(h).restarts.push({ before: [A], restored: [] })],
  ['a peer that executes twice', 'I1', /^peer 7 applied/, (h) => withPeer(h).executed[1]?.applied.push(`tx ${A}`)],
  [
    'an honest signer that a peer suspects',
    'K2',
    /^peer 7 suspects honest signer 3/,
    (h) => h.peerSuspicions.push({ by: N, signer: 3, reason: 'x' }),
  ],
  ['something pending', 'L1', /has no answer/, (h) => h.pending.push('transaction cccccccc has no answer')],
  [
    'a transaction beside a liar that waits',
    'L1',
    /^transaction tx aaaaa, which no Byzantine signer affects, took 10 ms, more than 8/,
    (h) => Object.assign(h, { faultFreeLatencyMs: 4 }),
  ],
  [
    'too many messages in a calm run',
    'L2',
    /^batch aaaaaaaa took 57 messages, more than 56/,
    (h) => Object.assign(h, { isFaultFree: true, messages: new Map([[A, 57]]) }),
  ],
  [
    'too many messages in recovery',
    'L2',
    /^batch aaaaaaaa took 197 messages, more than 196/,
    (h) => Object.assign(h, { messages: new Map([[A, 197]]) }),
  ],
  [
    'too many messages under the guard, also where every other batch conflicts',
    'L2',
    /^batch aaaaaaaa took 9999 messages/,
    (h) => Object.assign(h, { isGuarded: true, messages: new Map([[A, 9999]]) }),
  ],
]

test('a valid history passes, also with a peer that has it or that suspects a Byzantine signer', () => {
  const followed = goodHistory()
  withPeer(followed)
  followed.byzantineSigners = new Set([3])
  followed.peerSuspicions.push({ by: N, signer: 3, reason: 'x' })
  assert.equal(findViolations(followed), [])
  assert.equal(findViolations(goodHistory()), [])
})

test('correctly derived values of the slow path and of a recovery pass', () => {
  const slow = goodHistory()
  decideSlowly(
    slow,
    0,
    value([A], { m: 7, inc: new Map([[A, 5]]) }),
    fromVotes([view([A]), [0, 1, 2, 3, 4]], [view(), [5, 6]]),
  )
  assert.equal(findViolations(slow), [])
  const recovered = goodHistory()
  const statements = [{ accepted: null, blockers: [A], signers: [0, 1, 2, 3, 4, 5] }]
  decideSlowly(
    recovered,
    2,
    value([A], { m: 6, inc: new Map() }),
    fromPromises([[view(), [0, 1, 2, 3, 4, 5]]], statements),
  )
  assert.equal(findViolations(recovered), [])
})

for (const [title, id, says, mutate, also = []] of BROKEN) {
  test(`${id}: ${title}`, () => {
    const history = goodHistory()
    mutate(history)
    const found = findViolations(history)
    assert.ok(
      found.some((violation) => violation.id === id && says.test(violation.text)),
      JSON.stringify(found),
    )
    const others = found.filter((violation) => violation.id !== id && !also.includes(violation.id))
    assert.equal(others, [])
  })
}

test('a group with a Byzantine signer’s batch may wait, and the cost of Byzantine signers is not bounded', () => {
  const history = goodHistory()
  Object.assign(history, { faultFreeLatencyMs: 4, byzantineSigners: new Set([1]), messages: new Map([[A, 1000]]) })
  assert.equal(findViolations(history), [])
})

test('the bound on messages counts every batch as a conflict of a reconfiguration', () => {
  // One recovery attempt may take 4n² messages, and each conflicting batch another n².
  const isExceededWith = (keys: string[]) => {
    const history = goodHistory()
    const batches = new Map([...history.batches, [C, { epoch: 0, keys, initiator: 2, transactions: [] }]])
    const messages = new Map([[C, 6 * N * N]])
    return limitViolations({ ...history, isGuarded: true, batches, messages }).length > 0
  }
  assert.equal([isExceededWith([EPOCH_KEY]), isExceededWith(['other'])], [false, true])
})

test('pending transactions need not be executed if too few signers are running', () => {
  const history = goodHistory()
  history.pending.push('transaction cccccccc has no answer')
  history.isProgressRequired = false
  assert.equal(findViolations(history), [])
})

test('the quorums are those of the table', () => {
  const half = { a: 1, b: 2 }
  for (const [n, quorum, liars, inclusion] of [
    [31, 24, 4, 11],
    [13, 10, 1, 4],
    [7, 6, 1, 2],
    [4, 4, 1, 1],
  ] as const)
    assert.equal(quorumsOf(n, half), {
      n,
      quorum,
      byzantineCount: liars,
      inclusion,
      fastQuorum: quorum,
      hasLockRound: false,
    })
})

test('a batch that only a peer has executed is checked like any other', () => {
  const history = goodHistory()
  const [first] = history.signers
  assert.ok(first)
  const peer = { ...first, signer: N, executed: [...first.executed], arrivals: [], votes: [] }
  for (const signer of history.signers) signer.executed = signer.executed.slice(0, 1)
  const orderViolations = () => findViolations({ ...history, peers: [peer] }).filter(({ id }) => id === 'O1')
  assert.equal(orderViolations(), [])
  peer.executed[1] = execution(B, fast(B, [view(), all]), value([A]), 20)
  assert.match(orderViolations()[0]?.text ?? '', /other predecessors than its votes/)
})

test.run()
