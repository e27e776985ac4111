// runs in CI
/** Byzantine signers cannot keep a node from reading the logs of honest ones (SYNC-4, 13, 23). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { THRESHOLDS } from '../../../../src/lib/protocol/model/thresholds.js'
import { HOP_MS, SmallCluster } from '../small-cluster.js'

const TIMING = { hopTimeoutMs: 400, recoveryTimeoutMs: 1000, syncIntervalMs: 1000 }
const LIMIT_MS = 40_000
const BEHIND = 3

interface Attacker {
  cluster: SmallCluster
  /** Sends the next page of a Byzantine signer's log. */
  list: (liar: number, batchId: string, position: number) => void
}

const invented = (number: number) => number.toString(16).padStart(64, '0')

/** Expects a signer to get a missed batch that only the logs mention. `round` lets time pass. */
function catchesUp(n: number, liars: number[], round: (attacker: Attacker, number: number) => void): void {
  const cluster = new SmallCluster({ n, tolerance: '1/3', timing: TIMING })
  const others = [...cluster.signers.keys()].filter((signer) => signer !== BEHIND)
  for (const signer of others) cluster.cut(signer, BEHIND)
  const missed = cluster.propose(2, ['rare']).id
  cluster.run(10_000)
  assert.ok(cluster.signers[2]?.journal.isExecuted(missed))
  cluster.delay = ({ from, to, message: { type } }) =>
    liars.includes(from) && to === BEHIND && (type === 'page' || type === 'sync') ? undefined : 5 * HOP_MS
  for (const signer of others) cluster.join(signer, BEHIND)
  const list: Attacker['list'] = (liar, batchId, from) =>
    cluster.inject(liar, BEHIND, { type: 'page', from, ids: [batchId], executed: 1_000_000, pruned: 0 })
  const hasIt = () => cluster.signers[BEHIND]?.journal.isExecuted(missed)
  for (let number = 0, end = cluster.now + LIMIT_MS; cluster.now < end && !hasIt(); number++)
    round({ cluster, list }, number)
  assert.ok(hasIt())
}

test('a silent signer does not keep a signer from reading the other logs', () =>
  catchesUp(4, [0], ({ cluster }) => cluster.run(1000)))

test('nor does one that adds an entry to its log before each timeout', () =>
  catchesUp(4, [0], ({ cluster, list }, number) => {
    list(0, invented(number), number)
    cluster.run(1000)
  }))

test('nor do two that fill the queue of waiting pages for each other', () =>
  catchesUp(7, [0, 1], ({ cluster, list }, number) => {
    const [reading, waiting] = number % 2 === 0 ? [0, 1] : [1, 0]
    if (number === 0) list(reading, invented(0), 0)
    for (let page = 0; page < 64; page++) list(waiting, invented(0), 0)
    cluster.run(1000)
    cluster.cut(reading, BEHIND)
    cluster.join(reading, BEHIND)
  }))

test('nor do five that stall in turn, to restart the periodic comparisons before an honest signer', () => {
  const [n, liars, behind, syncIntervalMs] = [16, 5, 15, 5000]
  const cluster = new SmallCluster({ n, tolerance: '1/3', timing: { ...TIMING, syncIntervalMs } })
  cluster.delay = ({ to, message }) => (to === behind || message.type === 'sync' ? undefined : HOP_MS)
  const missed = cluster.propose(liars, ['rare']).id
  cluster.run(12 * syncIntervalMs + 100 - cluster.now)
  assert.ok(cluster.signers[liars]?.journal.isExecuted(missed))
  cluster.delay = ({ from, to }) => (from < liars || to < liars ? undefined : HOP_MS)
  const hasIt = () => cluster.signers[behind]?.journal.isExecuted(missed)
  // Each liar stalls again when its penalty has ended.
  const stallers = [0, undefined, undefined, 1, undefined, 2]
  for (let interval = 0; interval < 3 * n && !hasIt(); interval++) {
    const liar = stallers[interval % stallers.length]
    for (let to = liars; to < n && liar !== undefined; to++) {
      cluster.inject(liar, to, { type: 'sync', executed: 1_000_000, digest: invented(0), from: 0 })
      cluster.inject(liar, to, { type: 'page', from: 0, ids: [invented(1)], executed: 1_000_000, pruned: 0 })
    }
    cluster.run(syncIntervalMs)
  }
  assert.ok(hasIt())
})

test('nor does one that drips attestations, while another displaces the queries before they are repeated', () => {
  const [displacing, dripping] = [0, 1]
  const cluster = new SmallCluster({ n: 7, tolerance: '1/3', timing: { ...TIMING, syncIntervalMs: 5000 } })
  cluster.delay = ({ to, message }) => (to === BEHIND || message.type === 'sync' ? undefined : HOP_MS)
  for (let i = 0; i < THRESHOLDS.attestedBatches; i++) {
    const { id } = cluster.propose(2, ['k'])
    cluster.runUntil(() => cluster.orderAt(2).includes(id))
  }
  cluster.run(10_000)
  // The honest signers have two different certificates, so further responses matter.
  cluster.delay = ({ from, to, message }) => {
    if (from > 4 && message.type === 'certified')
      message.items = message.items.map(({ batchId, digest }) => ({ batchId, digest: digest && invented(0) }))
    return from <= dripping || to <= dripping ? undefined : HOP_MS
  }
  const reconnect = () => {
    cluster.cut(displacing, BEHIND)
    cluster.join(displacing, BEHIND)
  }
  let [listed, unanswered] = [0, [] as string[]]
  const displace = () => {
    for (let from = 0; from < 4096; from += 1024) {
      const ids = Array.from({ length: 1024 }, () => invented(++listed))
      cluster.inject(displacing, BEHIND, { type: 'page', from, ids, executed: 1_000_000, pruned: 0 })
    }
  }
  cluster.forget()
  reconnect()
  displace()
  const hasAll = () => cluster.orderAt(BEHIND).length === THRESHOLDS.attestedBatches
  for (let step = 0; step < LIMIT_MS / 5 && !hasAll(); step++) {
    const asked = cluster.sentOf('certified-request').findLast(({ to }) => to === dripping)?.message.ids
    cluster.forget()
    if (asked?.at(-1) === cluster.orderAt(2).at(-1)) displace()
    else if (asked) {
      unanswered = [...asked]
      reconnect()
    }
    const batchId = step % 100 === 0 && unanswered.pop()
    if (batchId) cluster.inject(dripping, BEHIND, { type: 'certified', items: [{ batchId, digest: null }] })
    cluster.run(5)
  }
  assert.ok(hasAll())
})

test.run()
