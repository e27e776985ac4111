/**
 * Discards old history after the cluster has agreed to garbage-collect it (protocol/epochs.md). It
 * copies what remains to a new list of summaries and to new indexes in the background, and then
 * switches the running node to both. Until then, checkpoints refer to the old ones.
 */
import {
  decodeEntry,
  decodeSummary,
  encodeEntry,
  toRestorableSummaries,
} from '../../../protocol/core/journal/execution-history-entries.js'
import type { GcHorizon } from '../../../protocol/core/journal/garbage-collection.js'
import type { Journal } from '../../../protocol/core/journal/journal.js'
import { type Clock, sleep } from '../../../system/clock.js'
import type { Executor } from '../../execution/executor.js'
import { runInBackground } from '../../storage/background-task-scheduler.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { SummaryList } from '../../storage/summary-list.js'
import type { AppliedBatches } from './applied-batches.js'
import { entriesIn } from './checkpoint.js'
import { IndexRebuild } from './index-rebuild.js'
import { retainedEntryFilter } from './retained-history.js'

/** How long one step computes log hashes, and the pause while the collector waits. */
const STEP_MS = 5
/**
 * The least progress for each batch that the node applies meanwhile. A collection takes up to seven
 * steps for each batch of a period, and must end within a period even if the node is never idle.
 */
const STEPS_PER_BATCH = 8

interface CollectedNode {
  node: { readonly journal: Journal }
  executor: Executor
  store: Pick<SignerStore, 'files' | 'indexes'>
  clock: Clock
  areTaken: (executed: number) => boolean
}

/** Returns false, and changes nothing, if the node stops or rebuilds its log in the meantime. */
export async function collectGarbage(
  horizon: GcHorizon,
  applied: AppliedBatches,
  parts: CollectedNode,
  stop: AbortSignal,
): Promise<boolean> {
  const { node, store, clock } = parts
  const { logs } = node.journal
  if (logs.count < applied.count) return false
  const retained = store.files.newSummaryList()
  const steps = collectInSteps(horizon, applied, retained, parts)
  await runInBackground(clock, stop, async (yieldPoint) => {
    const { count } = applied
    for (let taken = 1; !stop.aborted && node.journal.logs === logs; taken++) {
      const { done, value } = steps.next()
      if (done) return
      await (value === 'wait' ? sleep(clock, STEP_MS) : yieldPoint(taken < STEPS_PER_BATCH * (applied.count - count)))
    }
  })
  if (applied.summaries === retained) return true
  await retained.close()
  store.files.dropList(retained)
  return false
}

function* collectInSteps(
  horizon: GcHorizon,
  applied: AppliedBatches,
  retained: SummaryList,
  { node: { journal }, executor, store, clock, areTaken }: CollectedNode,
): Iterator<'wait' | undefined> {
  const hashUntil = (end: number) => journal.logs.hash(() => clock.now() >= end)
  while (!hashUntil(clock.now() + STEP_MS)) yield
  const { summaries } = applied
  const retain = retainedEntryFilter(journal, horizon)
  let [copied, indexed] = [0, 0]
  for (; copied < applied.summaryCountAt(journal.logs.countThrough(horizon.change)); yield)
    for (const entry of retain(decodeEntry(summaries.get(copied++)))) {
      if (entry) retained.put(encodeEntry(entry))
      yield
    }
  // The node keeps applying batches, whose summaries are copied too.
  function* unindexed() {
    while (indexed < retained.length) yield decodeSummary(retained.get(indexed++))
    for (; copied < summaries.length; indexed++) {
      const summary = summaries.get(copied++)
      retained.put(summary)
      yield decodeSummary(summary)
    }
  }
  const rebuild = new IndexRebuild(store.indexes, journal, executor, entriesIn(retained))
  for (; ; yield 'wait') {
    for (const entry of toRestorableSummaries(unindexed())) {
      if (entry.type === 'batch' && !journal.isExecuted(entry.id)) return
      rebuild.add(entry)
      yield
    }
    // Snapshots are served meanwhile, and their encoder must get past the discarded summaries.
    if (areTaken(journal.logs.countThrough(horizon.change))) break
  }
  rebuild.finish(journal.manifest.retentionSeconds === undefined)
  applied.summaries = retained
}
