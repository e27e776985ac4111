/**
 * Does deferred hashing in the background: the heads of the key logs, and the incremental digests
 * of the order and of the state machine. Otherwise the first request for a head or a digest would
 * have to compute all missing hashes, which takes seconds after a long run. A process hashes for
 * all its nodes in turn while it has spare time.
 */

import { performance } from 'node:perf_hooks'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { DeferredHashing } from '../../../base/interruptible-computation.js'
import { backgroundSlowdown } from '../../../protocol/model/wide-process.js'
import type { CancelTimer } from '../../../system/clock.js'
import { checkEvery } from '../../../system/periodic-check.js'

/** How often the process checks for missing hashes, in milliseconds. */
const POLL_INTERVAL_MS = 250
/**
 * The process counts as busy if other work takes this share of its time. The share is low, because
 * a signer under load mostly waits for the others, and the next batch would undo its hashing.
 */
const BUSY_SHARE = 0.1
/** The process stays busy for this many checks, because the pause between two large batches can outlast one. */
const BUSY_POLLS = 4
/**
 * How long hashing runs before it yields, in milliseconds, and (below) how long if short slices do
 * not keep up with the batches.
 */
const SLICE_MS = 5
const CATCH_UP_SLICE_MS = 20

/** Deferred hashing of one node. */
export interface HashingTask {
  /** Returns the current work, if any. A node may replace the structures that it hashes. */
  work: () => DeferredHashing | undefined
  /**
   * If more hashes than this are missing, they are computed even in a busy process, because
   * requests would otherwise take too long.
   */
  maxUnhashed: number
}

const tasks = new Set<HashingTask>()
/** The tasks of each node. */
const nodes = new Set<readonly HashingTask[]>()
let intervalsSincePoll = 0
let stopPolling: CancelTimer | undefined
let lastUtilization = performance.eventLoopUtilization()
/** The time spent on hashing since `lastUtilization`. */
let hashingMs = 0
/** The number of checks for which the process still counts as busy. */
let busyPolls = 0
let isWorking = false

/** Works on the given tasks in the background. Returns a function that stops it. */
export function hashInBackground(own: readonly HashingTask[]): () => void {
  for (const task of own) tasks.add(task)
  nodes.add(own)
  stopPolling ??= checkEvery(POLL_INTERVAL_MS, pollIfDue)
  return () => {
    nodes.delete(own)
    for (const task of own) tasks.delete(task)
    if (tasks.size > 0) return
    stopPolling?.()
    stopPolling = undefined
  }
}

/** A wide process polls more rarely, because each poll looks at all its signers. */
function pollIfDue(): void {
  if (++intervalsSincePoll < backgroundSlowdown(nodes.size)) return
  intervalsSincePoll = 0
  void poll()
}

/** Hashes until no task lacks too many hashes, yielding to other work in between. */
async function poll(): Promise<void> {
  const { active, idle } = performance.eventLoopUtilization(lastUtilization)
  busyPolls = active - hashingMs >= BUSY_SHARE * (active + idle) ? BUSY_POLLS : Math.max(0, busyPolls - 1)
  lastUtilization = performance.eventLoopUtilization()
  hashingMs = 0
  if (isWorking) return
  isWorking = true
  for (let isBehind = true; isBehind; ) {
    isBehind = false
    for (const task of tasks) {
      if (!isDue(task)) continue
      if (!hashSlice(task)) isBehind = true
      await yieldToEventLoop()
    }
  }
  isWorking = false
}

function isDue({ work, maxUnhashed }: HashingTask): boolean {
  return (work()?.unhashed ?? 0) > (busyPolls > 0 ? maxUnhashed : 0)
}

/** Hashes for one time slice, and returns whether nothing is left. */
function hashSlice({ work, maxUnhashed }: HashingTask): boolean {
  const hashing = work()
  if (!hashing) return true
  const start = performance.now()
  const end = start + (hashing.unhashed > 2 * maxUnhashed ? CATCH_UP_SLICE_MS : SLICE_MS)
  const isDone = hashing.hash(() => performance.now() >= end)
  hashingMs += performance.now() - start
  return isDone
}
