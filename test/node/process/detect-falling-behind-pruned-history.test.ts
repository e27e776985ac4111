/** A node starts state sync only if an honest signer has pruned batches that it lacks. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { PruningReports } from '../../../src/lib/node/replica/snapshots/pruning-reports.js'
import type { Effect } from '../../../src/lib/protocol/core/events-and-effects.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { journalWhen } from '../../protocol/core/renewed-records.js'

const ONE_BYZANTINE = { deltaMs: 50, syncByzantineBound: 1 }
const PEER = 3

function newNode(prefersHistory = false, settings: Partial<Manifest> = {}) {
  const journalAt = (count: number) =>
    journalWhen(({ logs }) => logs.count === count, { ...ONE_BYZANTINE, ...settings })
  let journal = journalAt(1)
  const reports = new PruningReports(
    () => journal,
    () => journal.manifest,
    prefersHistory,
  )
  reports.onStep({ type: 'tick', now: 0 })
  return {
    reports,
    report(from: number, pruned: number): void {
      reports.onStep({
        type: 'message',
        now: 0,
        from,
        message: { type: 'page', from: 0, ids: [], executed: 99, pruned },
      })
    },
    isLeftBehindAt(now: number, executed = journal.logs.count): boolean {
      journal = journalAt(executed)
      reports.onStep({ type: 'tick', now })
      return reports.isLeftBehind
    },
  }
}

test('Byzantine signers and peers cannot make a node start state sync', () => {
  const node = newNode()
  for (const from of [1, 1, PEER, PEER + 1]) node.report(from, 50)
  node.report(2, 1)
  assert.equal([node.isLeftBehindAt(60_000), node.reports.suggestLaterEpoch], [false, true])
})

test('more reports than there can be Byzantine signers count once they have stood for a while', () => {
  const node = newNode()
  for (const from of [1, 2]) node.report(from, 2)
  assert.equal([node.isLeftBehindAt(1000), node.isLeftBehindAt(2000)], [false, true])
  assert.is(node.isLeftBehindAt(3000, 2), false)
})

test('a node with sinks keeps fetching for as long as it makes progress', () => {
  for (const prefersHistory of [false, true]) {
    const node = newNode(prefersHistory)
    for (const from of [1, 2]) node.report(from, 50)
    assert.is(node.isLeftBehindAt(2000, 2), !prefersHistory)
    node.isLeftBehindAt(3000)
    assert.is(node.isLeftBehindAt(5000), true)
  }
})

/** Returns the second in which a node with sinks stops waiting for the history, if it does. */
function givesUpAt({ batchesPerSecond = 1, bytes = 100, secondsPerEpoch = 1000, isBusy = false }): number | undefined {
  const { manifest } = journalWhen(({ logs }) => logs.count === 1, ONE_BYZANTINE)
  const journal = { manifest, logs: { count: 0 } }
  const reports = new PruningReports(
    () => journal as Journal,
    () => manifest,
    true,
    () => isBusy,
  )
  const execution = { type: 'execute', executed: { batch: { bytes: new Uint8Array(bytes) } } } as Effect
  const message = { type: 'page' as const, from: 0, ids: [], executed: 10 ** 9, pruned: 10 ** 9 }
  for (let second = 1; second < 600; second++) {
    const now = 1000 * second
    journal.manifest = { ...manifest, epoch: Math.floor(second / secondsPerEpoch) }
    journal.logs.count += batchesPerSecond
    reports.onStep({ type: 'tick', now }, Array(batchesPerSecond).fill(execution))
    for (const from of [1, 2]) reports.onStep({ type: 'message', now, from, message })
    if (reports.isLeftBehind) return second
  }
  return undefined
}

test('a signer cannot keep a node with sinks from state sync by supplying one old batch in each second', () => {
  assert.ok((givesUpAt({}) ?? 600) < 70)
  assert.ok((givesUpAt({ secondsPerEpoch: 30 }) ?? 600) < 100)
})

test('a node with sinks keeps fetching many batches, large ones or short epochs, and while it is slow itself', () => {
  for (const history of [{ batchesPerSecond: 20 }, { bytes: 128 * 1024 }, { secondsPerEpoch: 1 }, { isBusy: true }])
    assert.is(givesUpAt(history), undefined, JSON.stringify(history))
})

test('without retention, reports of missing batches only make the node look for a later epoch', () => {
  const node = newNode(false, { retentionSeconds: undefined })
  node.report(1, 1)
  assert.is(node.reports.suggestLaterEpoch, false)
  for (const from of [1, 2]) node.report(from, 50)
  assert.equal([node.isLeftBehindAt(60_000), node.reports.suggestRetention], [false, true])
})

test.run()
