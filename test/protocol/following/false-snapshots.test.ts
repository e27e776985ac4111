// runs in CI
/**
 * State sync gives a peer a correct state, and the peer suspects only Byzantine signers, even if
 * the signer that it asks sends a false snapshot or state. Of seven signers, one may be Byzantine
 * without the guard, and three with it.
 */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { fromHex, toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { statementDigest } from '../../../src/lib/base/hash.js'
import type { BatchTasks } from '../../../src/lib/node/execution/machine-runtime.js'
import { SynchronousRuntime } from '../../../src/lib/node/execution/synchronous-runtime.js'
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import { KeyLogs } from '../../../src/lib/protocol/core/ordering/dependency-key-logs.js'
import type { Position, Receipt } from '../../../src/lib/protocol/machines/state-machine.js'
import type { Message, MessageOf } from '../../../src/lib/protocol/model/message.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import { type StateStatement, stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import type { Transaction } from '../../../src/lib/protocol/model/transaction.js'
import { framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import { LOOKBACK } from '../../../src/lib/protocol/state-sync/snapshot-verification.js'
import { MixingMachine } from '../../../src/lib/simulator/order-sensitive-state-machine.js'
import { longTest } from '../../long-run.js'
import { batchOf, FAKE, HOP_MS, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from './joining-peer.js'

const N = 7
const LIAR = 2
const OTHER = 'ab'.repeat(32)
const MINUTE_MS = 60_000

function withBatches(deltaMs = 0): SmallCluster {
  const cluster = new SmallCluster({ n: N, deltaMs })
  for (let i = 0; i < 8; i++) assert.ok(cluster.settle(cluster.propose(i % N, [`k${i % 3}`]).id))
  return cluster
}

type Says<T extends Message['type']> = (message: MessageOf<T>, cluster: SmallCluster) => Message | undefined

/** Modifies the Byzantine signer's messages of one type. */
function bending<T extends Message['type']>(
  cluster: SmallCluster,
  type: T,
  says: Says<T>,
  liars: readonly number[] = [LIAR],
): NonNullable<BesideOptions['bend']> {
  return (from, message) =>
    liars.includes(from) && message.type === type ? says(message as MessageOf<T>, cluster) : message
}

/** Drops the other signers' state statements until the Byzantine signers have sent theirs. */
function liarsFirst(
  liars: readonly number[],
  bend: NonNullable<BesideOptions['bend']> = (_, message) => message,
): NonNullable<BesideOptions['bend']> {
  const silent = new Set(liars)
  return (from, message) => {
    if (message.type === 'state') silent.delete(from)
    return message.type === 'state' && silent.size > 0 && !liars.includes(from) ? undefined : bend(from, message)
  }
}

/** Signs a statement with the Byzantine signer's own key. */
function signed<M extends StateStatement>(
  cluster: SmallCluster,
  signer: number,
  message: M,
): M & { signature: Uint8Array } {
  const secret = cluster.keys[signer]?.link ?? new Uint8Array()
  return { ...message, signature: FAKE.ed25519.sign(secret, stateDigest(cluster.manifest, message)) }
}

function begins(cluster: SmallCluster, options: BesideOptions): BeginningBeside {
  const beside = new BeginningBeside(cluster, { first: LIAR, ...options })
  beside.run(20 * MINUTE_MS)
  assert.ok(beside.isOver, 'it has not begun')
  const { executor, learner } = beside.nextLife(cluster.executed[0] ?? [])
  const { orderDigest, machineDigest } = beside.digestsOf(0)
  assert.equal([learner.journal.logs.orderDigest, executor.machineDigest], [orderDigest, machineDigest])
  for (const { batch } of cluster.executed[0] ?? []) assert.ok(learner.journal.isExecuted(batch.id))
  return beside
}

/** Checks that the receipts that the peer got through state sync equal those of signer 0. */
function hasReceipts(beside: BeginningBeside): void {
  const { executor } = beside.nextLife()
  let count = 0
  for (const txId of executor.idsWithPrefix('')) {
    assert.equal(executor.outcome(txId)?.receipt, beside.outcomeAt(0, txId)?.receipt)
    count++
  }
  assert.ok(count > 0)
}

/** Checks that only the Byzantine signer is suspected, for a reason that matches `words`. */
function suspects(beside: BeginningBeside, words: RegExp, signers: readonly number[] = [LIAR]): void {
  assert.ok(beside.suspected.length > 0, 'nobody is suspected')
  for (const { signer, reason } of beside.suspected) {
    assert.ok(signers.includes(signer), `signer ${signer}: ${reason}`)
    assert.match(reason, words)
  }
}

/** Replaces the body of the Byzantine signer's snapshot, whatever the signer announces. */
function withBody(
  cluster: SmallCluster,
  change: (entries: HistoryEntry[]) => { entries: HistoryEntry[]; machine?: Uint8Array; rest?: Uint8Array },
  restate = false,
) {
  let body: Uint8Array = new Uint8Array()
  let announced: MessageOf<'snapshot'> | undefined
  let honest: Uint8Array | undefined
  const remake = (offer: MessageOf<'snapshot'>, bytes: Uint8Array): MessageOf<'snapshot'> => {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    const entries: HistoryEntry[] = []
    for (let at = 0; at < offer.pastBytes; ) {
      const end = at + 4 + view.getUint32(at)
      entries.push(decodeEntry(bytes.slice(at + 4, end)))
      at = end
    }
    const changed = change(entries)
    const encoded = changed.entries.map(encodeEntry)
    const machine = changed.machine ?? bytes.slice(offer.pastBytes)
    const past = [...encoded.map(framed), changed.rest ?? new Uint8Array()]
    body = Uint8Array.from([...past.flatMap((entry) => [...entry]), ...machine])
    const digest = new HistoryDigest(cluster.manifest.clusterId)
    for (const entry of encoded) digest.add(entry)
    const sizes = { pastBytes: past.reduce((sum, { length }) => sum + length, 0), machineBytes: machine.length }
    const logs = new KeyLogs(cluster.manifest.clusterId)
    for (const entry of changed.entries) if (entry.type === 'batch') logs.append(entry.id, entry.keys)
    return restate
      ? signed(cluster, LIAR, { ...offer, ...sizes, pastDigest: digest.digest(), orderDigest: logs.orderDigest })
      : { ...offer, ...sizes }
  }
  /** The genuine body is requested from the Byzantine signer beforehand. */
  return (beside: BeginningBeside): NonNullable<BesideOptions['bend']> => {
    honest = beside.heard.flatMap(({ message }) => (message.type === 'part' ? [message.bytes] : []))[0]
    return (from, message) => {
      if (from !== LIAR) return message
      if (message.type === 'snapshot') announced = remake(message, honest ?? new Uint8Array())
      if (message.type === 'snapshot') return announced
      if (message.type !== 'part' || !announced) return message
      return {
        ...message,
        snapshot: toHex(stateDigest(cluster.manifest, announced)),
        bytes: body.slice(message.at, message.at + LIMITS.partBytes),
      }
    }
  }
}

/**
 * Runs state sync honestly first, to learn what the Byzantine signer would send, and then with the
 * false body.
 */
function lyingBody(cluster: SmallCluster, change: Parameters<typeof withBody>[1], restate = false): BeginningBeside {
  const honest = new BeginningBeside(cluster, { first: LIAR })
  honest.run(MINUTE_MS)
  return begins(cluster, { bend: withBody(cluster, change, restate)(honest) })
}

test('a state statement that is signed by another signer, for another cluster, or not at all is rejected', () => {
  const cluster = withBatches()
  const foreign: Says<'snapshot'>[] = [
    (message) => signed(cluster, 3, message),
    (message) => ({ ...message, signature: new Uint8Array(64) }),
    (message) => ({ ...message, machineDigest: OTHER }),
    (message) => ({ ...message, executed: message.executed + 1 }),
    (message) => {
      const digest = stateDigest({ ...cluster.manifest, clusterId: OTHER }, message)
      return { ...message, signature: FAKE.ed25519.sign(cluster.keys[LIAR]?.link ?? new Uint8Array(), digest) }
    },
    (message) => {
      const digest = stateDigest({ ...cluster.manifest, epoch: 1 }, message)
      return { ...message, signature: FAKE.ed25519.sign(cluster.keys[LIAR]?.link ?? new Uint8Array(), digest) }
    },
    (message) => {
      const digest = statementDigest('musig/v1/vote', cluster.manifest.clusterId, utf8(''))
      return { ...message, signature: FAKE.ed25519.sign(cluster.keys[LIAR]?.link ?? new Uint8Array(), digest) }
    },
  ]
  for (const says of foreign)
    suspects(begins(cluster, { bend: bending(cluster, 'snapshot', says) }), /a snapshot that it did not sign/)
})

test('a signer cannot pass off another signer’s state statement as its own', () => {
  const cluster = withBatches()
  const bend = bending(cluster, 'state', (message) => signed(cluster, 4, message))
  const beside = begins(cluster, { first: 0, linked: [0, LIAR, 4], bend: liarsFirst([LIAR], bend) })
  suspects(beside, /a statement of its state that it did not sign/)
})

test('a snapshot that does not match its own state, history or order digest is rejected', () => {
  const cluster = withBatches()
  for (const [field, words] of [
    ['machineDigest', /its state does not match its digest/],
    ['pastDigest', /its history does not match its digest/],
    ['orderDigest', /its order does not match its digest/],
  ] as const) {
    // Parts refer to their snapshot by the statement's digest, so the Byzantine signer relabels the
    // genuine parts with the digest of its false statement.
    let name = ''
    const bend: BesideOptions['bend'] = (from, message) => {
      if (from !== LIAR || (message.type !== 'snapshot' && message.type !== 'part')) return message
      if (message.type === 'part') return { ...message, snapshot: name }
      const lie = signed(cluster, LIAR, { ...message, [field]: OTHER })
      name = toHex(stateDigest(cluster.manifest, lie))
      return lie
    }
    suspects(begins(cluster, { bend: honestParts(cluster, bend) }), words)
  }
})

/** Responds to requests for parts of an unknown snapshot with the parts of the genuine snapshot. */
function honestParts(
  cluster: SmallCluster,
  bend: NonNullable<BesideOptions['bend']>,
): NonNullable<BesideOptions['bend']> {
  const honest = new BeginningBeside(cluster, { first: LIAR })
  honest.run(MINUTE_MS)
  const body =
    honest.heard.flatMap(({ message }) => (message.type === 'part' ? [message.bytes] : []))[0] ?? new Uint8Array()
  return (from, message) => {
    const bent = bend(from, message)
    return from === LIAR && bent?.type === 'part' ? { ...bent, bytes: body } : bent
  }
}

const withReceipts = ({ transactions }: HistoryEntry & { type: 'batch' }, receipt: string) => ({
  ...transactions,
  receipts: transactions.indexes.map(() => receipt).join('\n'),
})

test('a snapshot whose body differs from its statement is rejected: state, receipts, keys, order, missing, added or repeated batches', () => {
  const cluster = withBatches()
  const isBatch = (entry: HistoryEntry): entry is HistoryEntry & { type: 'batch' } => entry.type === 'batch'
  const change =
    (place: number, to: (entry: HistoryEntry & { type: 'batch' }) => HistoryEntry) => (entries: HistoryEntry[]) => ({
      entries: entries.map((entry, i) => (i === place && isBatch(entry) ? to(entry) : entry)),
    })
  const lies: [Parameters<typeof withBody>[1], RegExp][] = [
    [(entries) => ({ entries, machine: utf8('[]') }), /its state does not match its digest/],
    [(entries) => ({ entries, machine: utf8('no state') }), /the state machine cannot read it/],
    [
      change(2, (entry) => ({ ...entry, transactions: withReceipts(entry, '{"ok":true,"result":9}') })),
      /its history does not match/,
    ],
    [
      change(2, (entry) => ({ ...entry, transactions: { ...entry.transactions, txIds: fromHex(OTHER) } })),
      /its history does not match/,
    ],
    [
      change(2, (entry) => ({ ...entry, transactions: { ...entry.transactions, indexes: [2 ** 15] } })),
      /an index that no batch has/,
    ],
    [change(2, (entry) => ({ ...entry, keys: ['k9'] })), /its history does not match/],
    [change(2, (entry) => ({ ...entry, isFast: true })), /a batch with a path/],
    [(entries) => ({ entries: [...entries.slice(3), ...entries.slice(0, 3)] }), /its order does not match/],
    [(entries) => ({ entries: entries.slice(1) }), /7 batches, not 8/],
    [
      (entries) => ({
        entries: [
          ...entries,
          {
            type: 'batch',
            id: OTHER,
            initiator: 0,
            isFast: null,
            keys: [],
            transactions: { txIds: new Uint8Array(), indexes: [], expiries: [], receipts: '' },
          },
        ],
      }),
      /more than 8 batches/,
    ],
    [
      (entries) => ({ entries: [...entries, { type: 'keyless', txId: OTHER, place: null, expiry: 0, receipt: '{}' }] }),
      /its history does not match/,
    ],
    [
      (entries) => ({
        entries: [
          ...entries,
          { type: 'keyless', txId: OTHER, place: { batchId: OTHER, index: 0 }, expiry: 0, receipt: '{}' },
        ],
      }),
      /has a place/,
    ],
    [(entries) => ({ entries, rest: new Uint8Array(2) }), /ends within an entry/],
  ]
  for (const [lie, words] of lies) suspects(lyingBody(cluster, lie), words)
  const repeated = (entries: HistoryEntry[]) => ({ entries: [...entries.slice(1), entries[1] as HistoryEntry] })
  suspects(lyingBody(cluster, repeated, true), /twice/)
})

const untrue: Record<string, Parameters<typeof withBody>[1]> = {
  'receipts that nobody gave': (entries) => ({
    entries: entries.map((entry) =>
      entry.type === 'batch' ? { ...entry, transactions: withReceipts(entry, '{"ok":false,"reason":"no"}') } : entry,
    ),
  }),
  'an order that nobody has, to the same end': (entries) => ({ entries: [...entries].reverse() }),
}

for (const [what, lie] of Object.entries(untrue)) {
  test(`a consistent but false snapshot is not confirmed: ${what}`, () => {
    const beside = lyingBody(withBatches(), lie, true)
    suspects(beside, /signers \d, \d report a different state/)
    hasReceipts(beside)
  })
}

/** A state machine with a different state, but the same receipts as the others. */
class CrookedMachine extends MixingMachine {
  override apply(transaction: Transaction, position: Position): Receipt {
    return super.apply(transaction, { ...position, txId: OTHER })
  }
}

for (const [deltaMs, liars] of [
  [0, [LIAR]],
  [50, [1, LIAR, 3]],
] as const) {
  const machineOf = (signer: number) =>
    (liars as readonly number[]).includes(signer) ? new CrookedMachine() : new MixingMachine()

  test(`the tolerated number of Byzantine signers cannot jointly confirm a false state, with Δ ${deltaMs}`, () => {
    const cluster = withBatches(deltaMs)
    const beside = begins(cluster, { machineOf })
    suspects(beside, /a different state|a state that differs/, liars)
    hasReceipts(beside)
  })

  test(`the tolerated number of Byzantine signers cannot refute a genuine snapshot, with Δ ${deltaMs}`, () => {
    const cluster = withBatches(deltaMs)
    const beside = begins(cluster, { machineOf, first: 0, bend: liarsFirst(liars) })
    suspects(beside, /a state that differs from the one that \d signers report/, liars)
  })
}

test('a peer believes more Byzantine signers than are tolerated, as the fault bound implies', () => {
  const cluster = withBatches()
  const beside = new BeginningBeside(cluster, {
    first: LIAR,
    linked: [LIAR, 3],
    machineOf: (signer) => (signer === LIAR || signer === 3 ? new CrookedMachine() : new MixingMachine()),
  })
  beside.run(MINUTE_MS)
  assert.ok(beside.isOver)
  assert.not.equal(beside.nextLife().executor.machineDigest, beside.digestsOf(0).machineDigest)
})

longTest('a peer abandons a signer that sends parts of a wrong size, or stops sending', () => {
  const cluster = withBatches()
  for (const bytes of [new Uint8Array(1), new Uint8Array(LIMITS.partBytes)])
    suspects(
      begins(cluster, { bend: bending(cluster, 'part', (message) => ({ ...message, bytes })) }),
      /a part of \d+ bytes/,
    )
  const longer = bending(cluster, 'snapshot', (message) => ({
    ...message,
    machineBytes: message.machineBytes + 5 * LIMITS.partBytes,
  }))
  suspects(begins(cluster, { bend: longer }), /a part of \d+ bytes/)
  const entryTooLong = bending(cluster, 'part', (message) => ({
    ...message,
    bytes: new Uint8Array(message.bytes.length).fill(255),
  }))
  suspects(begins(cluster, { bend: entryTooLong }), /an entry of 4294967295 bytes/)
  for (const type of ['snapshot', 'part'] as const)
    assert.equal(begins(cluster, { bend: bending(cluster, type, () => undefined) }).suspected, [])
  const empty = bending(cluster, 'part', (message) => ({ ...message, bytes: new Uint8Array() }))
  assert.equal(begins(cluster, { bend: empty }).suspected, [])
})

/**
 * Runs state sync in a cluster whose signers have executed more batches since the peer got its
 * snapshot.
 */
function goneOn(
  bend: (cluster: SmallCluster, told: number) => NonNullable<BesideOptions['bend']>,
  goOn: (cluster: SmallCluster) => void,
): BeginningBeside {
  const cluster = withBatches()
  const told = cluster.executed[0]?.length ?? 0
  // State statements are dropped until the signers have executed those batches.
  const mute = { isMute: true }
  const bent = bend(cluster, told)
  const beside = new BeginningBeside(cluster, {
    first: 0,
    linked: [0, LIAR, 4],
    bend: (from, message) => (mute.isMute && message.type === 'state' ? undefined : bent(from, message)),
    lateMs: (signer) => (signer === LIAR ? 0 : 200),
  })
  beside.run(5000)
  mute.isMute = false
  goOn(cluster)
  beside.run(20 * MINUTE_MS, () => {
    if (Math.floor(cluster.now / 1000) > told && cluster.now % 1000 < 5) goOn(cluster)
  })
  return beside
}

longTest(
  'a signer that always claims to have executed new or unknown batches first does not block a peer’s state sync',
  () => {
    const lie = (cluster: SmallCluster) =>
      bending(cluster, 'state', (message) =>
        signed(cluster, LIAR, { ...message, executed: message.executed + 1, ids: [...message.ids, OTHER] }),
      )
    const beside = goneOn(lie, (cluster) => cluster.submit(1, cluster.transaction(['k1'])))
    assert.ok(beside.isOver)
    assert.equal(beside.suspected, [])
  },
)

for (const [n, deltaMs, liars, first] of [
  [N, 0, [LIAR], 0],
  [N, 50, [LIAR, 3, 4], 4],
  [13, 50, [LIAR, 3, 4, 5, 6, 7], 0],
] as const)
  test(`${liars.length} of ${n} signers cannot lead the trial past the points of the others for ever`, () => {
    const cluster = new SmallCluster({ n, deltaMs })
    assert.ok(cluster.settle(cluster.propose(0, ['k0']).id))
    const isLiar = (signer: number) => liars.some((liar) => liar === signer)
    // The others report before they have executed this batch, and the point is never reached.
    let next = OTHER
    const lie = (signer: number, message: MessageOf<'state'>): Message => {
      if (signer === LIAR) next = cluster.propose(LIAR, ['k0']).id
      return signed(cluster, signer, { ...message, executed: message.executed + 2, ids: [...message.ids, next, OTHER] })
    }
    const beside = new BeginningBeside(cluster, {
      first,
      bend: (from, message) => (isLiar(from) && message.type === 'state' ? lie(from, message) : message),
      lateMs: (signer) => (isLiar(signer) ? 0 : HOP_MS),
    })
    beside.run(5 * MINUTE_MS)
    assert.ok(beside.isOver)
    assert.is(beside.asked.filter(({ message }) => message.type === 'lasting-snapshot-request').length, 1)
    assert.equal(beside.suspected, [])
  })

test('a signer cannot lead the trial far past a batch that it leaves out', () => {
  const { batches } = LOOKBACK
  LOOKBACK.batches = 8
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
  const commit = (key: string) => {
    const { id } = cluster.propose(LIAR, [key])
    assert.ok(cluster.settle(id))
    return id
  }
  commit('k0')
  let leftOut: string | undefined
  const beside = new BeginningBeside(cluster, {
    lateMs: (signer) => (signer === LIAR ? 0 : HOP_MS),
    bend: (from, message) => {
      if (message.type === 'snapshot' && !leftOut) {
        leftOut = commit('rare')
        for (let i = 0; i < 2 * LOOKBACK.batches; i++) commit(`k${i % 8}`)
      }
      if (from !== LIAR || message.type !== 'state') return message
      // The last batch comes after the points that the others are about to report.
      const ids = [...message.ids.filter((id) => id !== leftOut), cluster.propose(LIAR, ['k0']).id]
      return { ...message, ids, executed: 1_000_000 }
    },
  })
  beside.run(MINUTE_MS)
  LOOKBACK.batches = batches
  assert.is(beside.asked.filter(({ message }) => message.type === 'lasting-snapshot-request').length, 1)
  assert.ok(beside.isOver)
  assert.equal(beside.suspected, [])
})

/** Keeps only the id of the latest transaction, so each one overwrites a false state. */
class OverwritingMachine extends MixingMachine {
  override apply(transaction: Transaction, position: Position): Receipt {
    this.restore(utf8('[]'))
    return super.apply(transaction, position)
  }
}

test('a signer that has contradicted a false state is not suspected once a batch has overwritten it', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
  const commit = () => assert.ok(cluster.settle(cluster.propose(0, ['k0']).id))
  commit()
  const beside = new BeginningBeside(cluster, {
    first: LIAR,
    machineOf: (signer) => (signer === LIAR ? new CrookedMachine() : new OverwritingMachine()),
    trialMachine: () => new OverwritingMachine(),
  })
  for (const signer of [1, 3]) beside.setLink(signer, 'disconnected')
  beside.run(2000)
  assert.ok(beside.heard.some(({ from, message }) => from === 0 && message.type === 'state'))
  assert.not(beside.isOver)
  commit()
  beside.setLink(1, 'connected')
  beside.run(MINUTE_MS)
  assert.ok(beside.isOver)
  assert.equal(beside.suspected, [])
})

test('a signer that is behind does not count as having another state, and is asked again until it has caught up', () => {
  const cluster = withBatches()
  for (let other = 0; other < N; other++) if (other !== 4) cluster.cut(4, other)
  cluster.propose(0, ['k0'])
  cluster.run(2000)
  const beside = new BeginningBeside(cluster, { first: 0, linked: [0, 4] })
  beside.run(5000)
  assert.not(beside.isOver)
  assert.equal(beside.suspected, [])
  for (let other = 0; other < N; other++) if (other !== 4) cluster.join(4, other)
  beside.run(MINUTE_MS)
  assert.ok(beside.isOver)
  assert.is(beside.asked.filter(({ message }) => message.type === 'lasting-snapshot-request').length, 1)
  assert.equal(beside.suspected, [])
})

test('a signer that claims to have omitted an earlier batch does not end the turn', () => {
  const lie = (cluster: SmallCluster, told: number) =>
    bending(cluster, 'state', (message) =>
      message.executed < told + 2
        ? undefined
        : signed(cluster, LIAR, {
            ...message,
            executed: message.executed - 1,
            ids: message.ids.filter((_, i) => i !== told),
          }),
    )
  const beside = goneOn(lie, (cluster) => {
    for (let i = 0; i < 2; i++) assert.ok(cluster.settle(cluster.propose(1, ['k1']).id))
  })
  assert.ok(beside.isOver)
  assert.equal(beside.suspected, [])
  assert.is(beside.asked.filter(({ message }) => message.type === 'lasting-snapshot-request').length, 1)
})

test('an unsolicited state statement is ignored', () => {
  const cluster = withBatches(50)
  const beside = new BeginningBeside(cluster, { first: LIAR, linked: [LIAR, 3] })
  beside.run(MINUTE_MS)
  const { phase, confirmed, needed } = beside.beginning.progress
  assert.equal([phase, confirmed, needed], ['rehearsing', 2, 4])
  const answer = beside.heard.find(({ from, message }) => from === 3 && message.type === 'state')
  assert.ok(answer?.message.type === 'state')
  const message = { ...answer.message, signature: new Uint8Array(64) }
  assert.equal(beside.beginning.step({ type: 'message', now: cluster.now, from: 3, message }), [])
})

test('a snapshot or part from a signer that was not asked is ignored, and the signer that was asked is not blamed for it', () => {
  const cluster = withBatches()
  const offers: MessageOf<'snapshot'>[] = []
  const beside = new BeginningBeside(cluster, {
    first: 3,
    bend: (_, message) => {
      if (message.type === 'snapshot') offers.push(message)
      return message.type === 'part' ? undefined : message
    },
  })
  const runUntil = (phase: string) => {
    for (let i = 0; i < 1000 && beside.beginning.progress.phase !== phase; i++) beside.run(5)
    assert.is(beside.beginning.progress.phase, phase)
  }
  const says = (message: Message) => beside.beginning.step({ type: 'message', now: cluster.now, from: LIAR, message })
  runUntil('asking')
  const statement = { executed: 0, orderDigest: OTHER, machineDigest: OTHER, pastDigest: OTHER }
  assert.equal(says({ type: 'snapshot', ...signed(cluster, LIAR, statement), pastBytes: 1, machineBytes: 1 }), [])
  assert.is(beside.beginning.progress.signer, 3)
  runUntil('fetching')
  const [offer] = offers
  assert.ok(offer)
  assert.equal(
    says({ type: 'part', snapshot: toHex(stateDigest(cluster.manifest, offer)), at: 0, bytes: new Uint8Array(1) }),
    [],
  )
  assert.equal([beside.beginning.progress.signer, beside.beginning.progress.phase], [3, 'fetching'])
})

test('an empty snapshot that claims to contain batches does not crash a peer', () => {
  const cluster = withBatches()
  const pastDigest = new HistoryDigest(cluster.manifest.clusterId).digest()
  const bend = bending(cluster, 'snapshot', (message) => ({
    ...signed(cluster, LIAR, { ...message, pastDigest }),
    pastBytes: 0,
    machineBytes: 0,
  }))
  begins(cluster, { bend })
})

test('the source is not suspected if another signer leads the trial into a fatal transaction', () => {
  const cluster = withBatches()
  const machine = new MixingMachine()
  const { start } = SynchronousRuntime.prototype
  let isHalted = false
  mock.method(SynchronousRuntime.prototype, 'start', function (this: SynchronousRuntime, batch: BatchTasks) {
    if (!Object.is(this.machine, machine)) return start.call(this, batch)
    for (const task of batch.tasks) batch.onFatal(task, 'it crashed')
    isHalted = true
  })
  const beside = new BeginningBeside(cluster, {
    trialMachine: () => (isHalted ? new MixingMachine() : machine),
    bend: (from, message) => {
      if (message.type === 'snapshot' && !isHalted) assert.ok(cluster.settle(cluster.propose(0, ['k0']).id))
      return message.type === 'state' && from !== LIAR && !isHalted ? undefined : message
    },
  })
  try {
    beside.run(MINUTE_MS)
  } finally {
    mock.restoreAll()
  }
  assert.ok(isHalted && beside.isOver)
  assert.equal(beside.suspected, [])
})

test('nobody is suspected if the source lacks a batch from before the lists of the others', () => {
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
  const [source, leftOut] = [3, cluster.propose(1, ['rare']).id]
  cluster.cut(1, source)
  cluster.delay = ({ to, message }) => (to === source && batchOf(message) === leftOut ? undefined : HOP_MS)
  const commit = (key: string, times: number) => {
    for (let i = 0; i < times; i++) {
      const { id } = cluster.propose(0, [key])
      assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(id)))
    }
  }
  const [{ batches }, { idsPerState }] = [LOOKBACK, LIMITS]
  try {
    LOOKBACK.batches = 2
    Object.assign(LIMITS, { idsPerState: 8 })
    commit('k0', 8)
    const beside = new BeginningBeside(cluster, {
      first: source,
      bend: (from, message) => {
        if (from !== source || message.type !== 'snapshot') return message
        assert.ok(message.executed > 4 && !cluster.orderAt(source).includes(leftOut))
        commit('rare', 10)
        return message
      },
    })
    beside.run(5 * MINUTE_MS)
    assert.ok(beside.isOver)
    assert.equal(beside.suspected, [])
  } finally {
    LOOKBACK.batches = batches
    Object.assign(LIMITS, { idsPerState })
  }
})

for (const first of [0, 1])
  test(`${first === 1 ? 'the source' : 'another signer'} is not suspected if counts match by coincidence`, () => {
    const cluster = new SmallCluster({ n: 4, tolerance: '1/3' })
    // Signer 1 alone has one batch, and alone lacks another. The source lacks the earlier one.
    let [kept, missed] = [OTHER, OTHER]
    cluster.delay = ({ to, message }) => {
      if (batchOf(message) !== kept) return batchOf(message) === missed && to === 1 ? undefined : HOP_MS
      return message.type === 'certificate' || cluster.orderAt(1).includes(kept) ? undefined : HOP_MS
    }
    const commitFor = (hasIt: number) => {
      if (hasIt === 1) kept = cluster.propose(1, ['kept']).id
      else missed = cluster.propose(0, ['missed']).id
      const [id, signers] = hasIt === 1 ? [kept, [1]] : [missed, [0, 2, 3]]
      assert.ok(cluster.runUntil(() => signers.every((signer) => cluster.orderAt(signer).includes(id))))
    }
    commitFor(1 - first)
    for (let i = 0; i < 4; i++) assert.ok(cluster.settle(cluster.propose(0, ['k0']).id))
    commitFor(first)
    assert.ok(cluster.signers.every((_, signer) => cluster.orderAt(signer).length === 5))
    const { batches } = LOOKBACK
    try {
      LOOKBACK.batches = 2
      const beside = new BeginningBeside(cluster, { first, lateMs: (signer) => (signer === 1 ? 0 : HOP_MS) })
      beside.run(MINUTE_MS)
      assert.ok(beside.isOver)
      assert.equal(beside.suspected, [])
    } finally {
      LOOKBACK.batches = batches
    }
  })

test('a false state is suspected even if the lists do not cover the epoch', () => {
  const { batches } = LOOKBACK
  try {
    LOOKBACK.batches = 2
    const machineOf = (signer: number) => (signer === LIAR ? new CrookedMachine() : new MixingMachine())
    suspects(begins(withBatches(), { machineOf }), /report a different state/)
  } finally {
    LOOKBACK.batches = batches
  }
})

test('a source cannot keep its turn with logs under which the certificates of the others decide nothing', () => {
  const [cluster, twin] = [new SmallCluster({ n: 4, tolerance: '1/3' }), new SmallCluster({ n: 4, tolerance: '1/3' })]
  assert.ok(twin.settle(twin.propose(1, ['k0']).id))
  const forged = new BeginningBeside(twin, { first: LIAR })
  forged.run(MINUTE_MS)
  // Two votes on the second batch give the first by its height, and the others by its id.
  const first = cluster.propose(0, ['k0']).id
  cluster.delay = ({ to, message }) => (to > 1 && ['certificate', 'page'].includes(message.type) ? undefined : HOP_MS)
  assert.ok(cluster.runUntil(() => cluster.orderAt(1).includes(first)))
  cluster.delay = ({ to, message }) => (to > 1 && batchOf(message) === first ? undefined : HOP_MS)
  const second = cluster.propose(0, ['k0']).id
  assert.ok(cluster.runUntil(() => cluster.orderAt(0).includes(second)))
  cluster.delay = () => HOP_MS
  assert.ok(cluster.settle(first, second))
  const beside = new BeginningBeside(cluster, {
    first: LIAR,
    bend: (from, message) =>
      from === LIAR
        ? forged.heard.find((one) => one.from === LIAR && one.message.type === message.type)?.message
        : message,
  })
  beside.run(5000)
  assert.equal([...beside.beginning.distrusted].sort(), [0, 1, 3])
  beside.run(20 * MINUTE_MS)
  assert.ok(beside.isOver, 'the source has kept its turn')
  assert.equal(beside.suspected, [])
})

/** Starts state sync from a snapshot of many parts, of which these signers send one in each `partMs`. */
function withSlowParts(
  cluster: SmallCluster,
  slow: readonly number[],
  partMs: number,
  limitMs: number,
  bend?: BesideOptions['bend'],
) {
  const { partBytes } = LIMITS
  Object.assign(LIMITS, { partBytes: 128 })
  let [dueAt, withheldBy] = [cluster.now + partMs, undefined as number | undefined]
  const beside = new BeginningBeside(cluster, {
    first: LIAR,
    bend: (from, message) => {
      if (message.type !== 'part' || !slow.includes(from)) return bend ? bend(from, message) : message
      withheldBy = cluster.now < dueAt ? from : undefined
      if (withheldBy === undefined) dueAt = cluster.now + partMs
      return withheldBy === undefined ? message : undefined
    },
  })
  try {
    beside.run(limitMs, () => {
      if (withheldBy === undefined || cluster.now < dueAt) return
      // The node then requests the part again.
      beside.setLink(withheldBy, 'connected')
      withheldBy = undefined
    })
  } finally {
    Object.assign(LIMITS, { partBytes })
  }
  return beside
}

test('a source cannot keep its turn by sending each part just before the timeout', () => {
  assert.ok(withSlowParts(withBatches(), [LIAR], 29_000, MINUTE_MS).isOver)
})

test('a node gets a snapshot although all signers send the parts slowly', () => {
  const beside = withSlowParts(withBatches(), [0, 1, 2, 3, 4, 5, 6], 5000, 10 * MINUTE_MS)
  assert.ok(beside.isOver)
  assert.equal(beside.suspected, [])
})

test('a source gains no time for an unverifiable snapshot by delaying its offer', () => {
  const cluster = withBatches()
  const offerAt = cluster.now + 85_000
  const beside = new BeginningBeside(cluster, {
    first: LIAR,
    bend: (_, message) => {
      const isWithheld = message.type === 'state' || (message.type === 'snapshot' && cluster.now < offerAt)
      return isWithheld ? undefined : message
    },
  })
  beside.run(85_000)
  beside.setLink(LIAR, 'connected')
  beside.run(4 * MINUTE_MS)
  assert.is(beside.beginning.progress.phase, 'rehearsing')
  assert.is(beside.beginning.turnCount, 1)
  beside.run(1.5 * MINUTE_MS)
  assert.is(beside.beginning.turnCount, 2)
})

test.run()
