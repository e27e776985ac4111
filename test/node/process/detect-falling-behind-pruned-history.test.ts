/** A node starts state sync only if an honest signer has pruned batches that it lacks. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Manifest } from '../../../src/lib/core/model/manifest.js'
import { PruningReports } from '../../../src/lib/replica/snapshots/pruning-reports.js'
import { journalWhen } from '../../core/renewed-records.js'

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

test('without retention, reports of missing batches only make the node look for a later epoch', () => {
  const node = newNode(false, { retentionSeconds: undefined })
  node.report(1, 1)
  assert.is(node.reports.suggestLaterEpoch, false)
  for (const from of [1, 2]) node.report(from, 50)
  assert.equal([node.isLeftBehindAt(60_000), node.reports.suggestRetention], [false, true])
})

test.run()
