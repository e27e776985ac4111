// runs in CI
/**
 * Tests catching up with a long log: how much a node requests at a time, what happens when the data
 * arrives slowly, and what an empty page ends. Also tests how a signer responds to a peer.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Message, MessageOf } from '../../../../src/lib/protocol/model/message.js'
import { Alone, batchOf, batchOn, chained, fast, idsOf, manifest } from '../../following/lone-learner.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const { timing } = manifest
/** Batches of the largest size that fit into one message. */
const AT_ONCE = 8
const UNDER_WAY = 256
const PEER = 4

/** A log of this many batches on one key, each with its certificate. */
function log(count: number): { ids: string[]; haves: MessageOf<'have'>[] } {
  const batches = Array.from({ length: count }, () => batchOn('k'))
  return { ids: idsOf(...batches), haves: chained(...batches) }
}

const page = (from: number, ids: string[], executed: number): Message => ({
  type: 'page',
  from,
  ids,
  executed,
  pruned: 0,
})

/** Returns the ids that were requested since the last call. */
function asked(alone: Alone): string[] {
  const fetches = alone.sent('fetch')
  assert.ok(fetches.every(({ message }) => message.ids.length <= AT_ONCE))
  alone.forgetSent()
  return fetches.flatMap(({ message }) => message.ids)
}

test('a page’s batches are fetched in portions: few at first, then as many as fit on a link', () => {
  const { ids, haves } = log(600)
  const alone = new Alone({ linked: [0] })
  alone.forgetSent()
  alone.tell(0, page(0, ids, 1000))
  alone.pass(1)
  const first = asked(alone)
  assert.equal(first, ids.slice(0, AT_ONCE))
  const all = [...first]
  for (const [i, have] of haves.entries()) {
    alone.tell(0, have)
    all.push(...asked(alone))
    assert.ok(all.length - i - 1 <= UNDER_WAY, `${all.length - i - 1} under way`)
    if (i > 0 && i < 300) assert.ok(all.length - i - 1 > UNDER_WAY / 2, 'the link is kept busy')
  }
  // Each batch is requested once, in log order.
  assert.equal(all, ids)
  assert.equal(alone.executed, ids)
})

test('a node that is far behind requests 16 full batches at a time, after storing the earlier ones', () => {
  const full = batchOf(1024, ['k'])
  const alone = new Alone({ linked: [0] })
  alone.tell(0, page(0, [full.id, ...log(100).ids], 1000))
  alone.pass(1)
  for (const have of chained(full)) alone.tell(0, have)
  assert.not.ok(alone.effects.some((one) => one.type === 'send' && one.message.type === 'fetch' && one.isPassedOn))
  assert.is(asked(alone).length, 16)
})

test('further pages arrive while the batches of the first page are fetched, and their batches are requested without a pause', () => {
  const { ids, haves } = log(700)
  const alone = new Alone({ linked: [0] })
  alone.forgetSent()
  alone.tell(0, page(0, ids.slice(0, 300), 700))
  alone.pass(1)
  asked(alone)
  for (const have of haves.slice(0, 100)) alone.tell(0, have)
  // So few batches are missing that the node requests the rest of the log, from the first missing
  // batch.
  assert.equal(
    alone.sent('sync').map(({ message }) => message.from),
    [44],
  )
  alone.tell(0, page(44, ids.slice(44, 500), 700))
  alone.tell(0, page(500, ids.slice(500), 700))
  alone.pass(1)
  const all = asked(alone)
  for (const have of haves.slice(100)) {
    alone.tell(0, have)
    all.push(...asked(alone))
  }
  assert.equal(new Set(all).size, all.length, 'each once')
  assert.equal(alone.executed, ids)
})

test('a log that repeatedly lists batches that the node already has is not traversed indefinitely', () => {
  const { ids, haves } = log(100)
  const alone = new Alone({ linked: [0, 1] })
  alone.tell(0, page(0, ids, 2 ** 40))
  alone.pass(1)
  for (const have of haves.slice(0, 50)) alone.tell(0, have)
  for (let at = 100; at < 10_000; at += 50) alone.tell(0, page(at, ids.slice(0, 50), 2 ** 40))
  assert.equal([...new Set(alone.suspected)], [0])
})

test('a log whose first batches do not arrive is not listed indefinitely', () => {
  const { ids, haves } = log(10)
  const alone = new Alone({ linked: [0] })
  alone.tell(0, page(0, ids, 2 ** 40))
  alone.pass(1)
  for (const have of haves) alone.tell(0, have)
  let at = ids.length
  const tell = (listed: string[]) => {
    alone.tell(0, page(at, listed, 2 ** 40))
    at += listed.length
  }
  for (let i = 0; i < 9; i++)
    tell(Array.from({ length: 1024 }, (_, j) => (1 + 1024 * i + j).toString(16).padStart(64, '0')))
  // If the node read this page, it would see that the log lists batches twice.
  tell(ids)
  assert.equal(alone.suspected, [])
})

test('a page that makes progress is not abandoned, however long it takes; a stalled page is abandoned', () => {
  const { ids, haves } = log(20)
  const alone = new Alone({ linked: [0, 1] })
  alone.tell(0, page(0, ids, 100))
  for (const have of haves.slice(0, 10)) {
    alone.pass(1.5 * timing.hopTimeoutMs)
    alone.tell(0, have)
  }
  alone.forgetSent()
  alone.pass(3 * timing.hopTimeoutMs)
  assert.ok(alone.sent('fetch').every(({ to }) => to === 0))
  alone.pass(2 * timing.hopTimeoutMs)
  alone.forgetSent()
  // The node ignores this signer's pages for a while, and reads the other signer's pages.
  alone.tell(0, page(0, ids, 100))
  alone.tell(1, page(0, ids, 100))
  alone.pass(1)
  assert.equal([...new Set(alone.sent('fetch').map(({ to }) => to))], [1])
})

test('a batch that waits for its history does not hold up fetching the next ones', () => {
  const far = Array.from({ length: 4 }, () => ({ heights: new Map([['k', 500]]), pending: [] }))
  const batches = Array.from({ length: 2 * AT_ONCE }, () => batchOn('k'))
  const alone = new Alone({ linked: [0] })
  alone.tell(0, page(0, idsOf(...batches), 1000))
  alone.pass(1)
  assert.equal(asked(alone), idsOf(...batches.slice(0, AT_ONCE)))
  for (const batch of batches.slice(0, AT_ONCE)) alone.tell(0, fast(batch, far))
  assert.equal(alone.records, [])
  assert.equal(asked(alone), idsOf(...batches.slice(AT_ONCE)))
})

test('an empty page ends the traversal of a log, whatever its sender claims', () => {
  const alone = new Alone({ linked: [0] })
  alone.forgetSent()
  alone.tell(0, page(0, [], 2 ** 40))
  assert.equal(alone.sent('sync'), [])
  assert.is(alone.learner.reportedCounts.get(0), 2 ** 40)
  alone.pass(timing.syncIntervalMs + 1)
  assert.is(alone.sent('sync').length, 1)
  // Later requests start where the traversal ended, so one page covers the later batches.
  alone.forgetSent()
  alone.tell(0, ...log(7).haves, page(7, [], 7))
  alone.pass(timing.syncIntervalMs + 1)
  assert.equal(
    alone.sent('sync').map(({ message }) => message.from),
    [7],
  )
})

test('a signer that supplies a page too slowly is replaced by the next signer', () => {
  const { ids, haves } = log(100)
  const alone = new Alone({ linked: [0, 1] })
  alone.tell(0, page(0, ids, 1000))
  alone.pass(1)
  const begun = alone.now
  for (const have of haves) {
    if (alone.sent('fetch', 1).length > 0) break
    alone.pass(3 * timing.hopTimeoutMs)
    alone.tell(0, have)
    alone.tell(1, page(0, ids, 1000))
    alone.pass(1)
  }
  assert.ok(alone.now - begun < 4 * timing.recoveryTimeoutMs + 4 * timing.hopTimeoutMs, `${alone.now - begun} ms`)
  assert.ok(alone.executed.length < 10)
})

test('a signer whose log is abandoned loses its turn to a signer that has waited', () => {
  const { ids } = log(3)
  const alone = new Alone({ linked: [0, 1] })
  alone.tell(0, page(0, log(3).ids, 3))
  alone.tell(1, page(0, ids, 3))
  alone.step({ type: 'disconnected', now: alone.now, signer: 0 })
  alone.forgetSent()
  alone.pass(timing.catchUpWaitMs)
  assert.equal(asked(alone), ids)
})

test('a peer’s estimate of the signers’ progress is a value that at least one honest signer reported', () => {
  const alone = new Alone()
  const claims = [2 ** 40, 7, 9, 8]
  assert.is(alone.learner.furthest, undefined)
  alone.tell(0, page(0, [], claims[0] ?? 0))
  // One signer may be Byzantine, so a single report establishes nothing.
  assert.is(alone.learner.furthest, undefined)
  for (const signer of [1, 2, 3]) alone.tell(signer, page(0, [], claims[signer] ?? 0))
  assert.is(alone.learner.furthest, 9)
  // If the peer is linked to only one signer, it relies on that signer's report.
  for (const signer of [1, 2, 3]) alone.step({ type: 'disconnected', now: alone.now, signer })
  assert.is(alone.learner.furthest, 2 ** 40)
})

test('a signer’s progress is known from its pages, and is discarded when the signer disconnects or is distrusted', () => {
  const alone = new Alone({ linked: [0, 1] })
  alone.tell(0, page(0, [], 3))
  alone.tell(1, page(0, [], 5))
  assert.equal(
    [...alone.learner.reportedCounts],
    [
      [0, 3],
      [1, 5],
    ],
  )
  alone.step({ type: 'disconnected', now: alone.now, signer: 1 })
  assert.equal([...alone.learner.reportedCounts], [[0, 3]])
  const [lie] = chained(batchOn('k'))
  const [other] = chained(batchOn('k'))
  if (lie && other) alone.tell(0, { ...lie, certificate: other.certificate })
  assert.equal([...alone.learner.reportedCounts], [])
  assert.equal([...alone.learner.distrusted], [0])
})

test('a signer responds to every SYNC of a peer, even if the peer lacks nothing', () => {
  const cluster = new SmallCluster({ n: 4 })
  assert.ok(cluster.settle(cluster.propose(0, ['k']).id))
  const logs = cluster.signers[0]?.journal.logs
  const digest = cluster.signers[0]?.journal.executedSet.digest
  assert.ok(logs && digest)
  cluster.forget()
  const answer = (message: MessageOf<'sync'>): MessageOf<'page'> | undefined => {
    const from = cluster.sent.length
    cluster.inject(PEER, 0, message)
    cluster.run(100)
    return cluster.sent
      .slice(from)
      .flatMap((sent) => (sent.to === PEER && sent.message.type === 'page' ? [sent.message] : []))[0]
  }
  assert.equal(answer({ type: 'sync', executed: 1, digest, from: 0 }), page(1, [], 1))
  assert.equal(answer({ type: 'sync', executed: 0, digest: '0'.repeat(64), from: 0 })?.ids, logs.executed)
  assert.equal(answer({ type: 'sync', executed: 0, digest: '0'.repeat(64), from: 9 })?.ids, [])
})

/** This many transactions, each on one of two keys and at another of four signers. */
function handIn(cluster: SmallCluster, transactions: number): void {
  for (let i = 0; i < transactions; i++) {
    cluster.submit(i % 4, cluster.transaction([`k${i % 2}`]))
    cluster.run(2 * HOP_MS)
  }
}

/** Four of five signers execute this many transactions while the last signer is offline. */
function leftBehind(transactions: number): SmallCluster {
  const cluster = new SmallCluster({ n: 5, deltaMs: 50 })
  cluster.crash(4)
  handIn(cluster, transactions)
  const journals = cluster.signers.flatMap((signer) => signer?.journal ?? [])
  assert.ok(cluster.runUntil(() => journals.every(({ undecided }) => undecided.size === 0)))
  cluster.forget()
  return cluster
}

test('a signer that is behind requests one page at a time, however many certificates show that it is behind', () => {
  const cluster = leftBehind(10)
  // Batches that were executed this long ago are below the heights of votes.
  cluster.run(2 * cluster.manifest.timing.reachBackMs)
  handIn(cluster, 10)
  cluster.run(cluster.manifest.timing.reachBackMs)
  cluster.delay = ({ to, message }) => (to === 4 && message.type === 'page' ? undefined : HOP_MS)
  cluster.restart(4)
  cluster.run(5 * HOP_MS)
  cluster.forget()
  for (const { batch, committed } of cluster.executed[0]
    ?.slice(-10)
    .flatMap(({ batch: { id } }) => cluster.signers[0]?.journal.get(id) ?? []) ?? [])
    cluster.inject(0, 4, { type: 'have', batch, certificate: committed?.certificate ?? null })
  assert.ok(cluster.sentOf('sync').filter(({ from, to }) => from === 4 && to === 0).length <= 1)
})

test('a page that may still be in flight is not sent again', () => {
  const cluster = leftBehind(10)
  const sync = { type: 'sync', executed: 0, digest: '0'.repeat(64), from: 0 } as const
  const pages = () => cluster.sentOf('page').length
  for (let i = 0; i < 20; i++) cluster.inject(3, 0, sync)
  assert.is(pages(), 1)
  cluster.inject(3, 0, { ...sync, from: 5 })
  assert.is(pages(), 2)
  cluster.run(cluster.manifest.timing.catchUpWaitMs)
  const before = pages()
  cluster.inject(3, 0, { ...sync, from: 5 })
  assert.is(pages(), before + 1, 'it may be lost')
})

test('catching up rarely makes other signers read the outcome of batches from disk', () => {
  const cluster = leftBehind(30)
  cluster.reads = 0
  cluster.restart(4)
  handIn(cluster, 10)
  const [journal] = cluster.signers.flatMap((signer) => signer?.journal ?? [])
  assert.ok(journal)
  assert.ok(cluster.settle(...journal.logs.executed))
  // About three records per batch are read by the four other signers to report the batch as final,
  // and by one signer to send it.
  assert.ok(
    cluster.reads < 20 * journal.logs.count,
    `${cluster.reads} records of ${journal.logs.count} batches were read`,
  )
})

test.run()
