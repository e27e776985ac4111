// runs in CI
/** A node reads one log at a time, and Byzantine signers cannot keep the turn (SYNC-23). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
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

test.run()
