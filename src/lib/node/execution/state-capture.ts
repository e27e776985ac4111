/** Captures a node's committed state for an export, without blocking the node for long. */
import { setTimeout as sleep } from 'node:timers/promises'
import { toHex } from '../../base/bytes.js'
import { invariant, MusigError } from '../../base/errors.js'
import type { ExportHeader, OpenState } from '../../protocol/contract/state-export.js'
import type { StateMachine } from '../../protocol/machines/state-machine.js'
import { compatibleName } from '../../protocol/machines/state-machine-versions.js'
import { captureSnapshotOf, slicedDigestOf } from '../../protocol/machines/table.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { runInSlices } from '../../system/run-in-slices.js'
import type { Executor } from './executor.js'

/** How long a capture waits for the running batch to commit, in milliseconds. */
const COMMIT_WAIT_MS = 60_000
/** How long it waits for a halted runtime to rebuild its state, in milliseconds. */
const HALTED_WAIT_MS = 5_000
const POLL_MS = 50

/**
 * Captures the state between two batches. `isCurrent` goes into the header, and `cursorNow` is
 * called at that moment. Throws like `captureBetweenBatches`.
 */
export async function captureCommittedState(
  executor: Executor,
  { name: cluster, clusterId, epoch, machine }: Manifest,
  isCurrent: boolean,
  cursorNow: () => string | undefined,
): Promise<OpenState> {
  return captureBetweenBatches(executor, () => {
    const { executedBatches: batches, executedTransactions: transactions } = executor
    const cursor = cursorNow()
    return captureNow(executor, {
      // The manifest names the next version before execution reaches it.
      machine: compatibleName(executor.runtime.name ?? machine),
      source: { cluster, clusterId, epoch, batches, transactions, isCurrent },
    }).then((state) => ({ ...state, cursor }))
  })
}

/**
 * Calls `capture` at the next moment between two batches, or at which the node is halted. It must
 * fix the state before its first `await`. Throws `MACHINE_FAILED` or `TIMED_OUT`.
 */
export async function captureBetweenBatches<T>({ queue, runtime }: Executor, capture: () => Promise<T>): Promise<T> {
  let captured: Promise<T> | undefined
  const tryCapture = () => {
    if (captured || runtime.canCapture === false || !(queue.isAtCommitBoundary || queue.isHalted)) return
    captured = capture()
    // The caller gets the error, but only after the queue has reported its progress.
    captured.catch(() => {})
  }
  const unsubscribe = queue.onCommit(tryCapture)
  // A runtime can become capturable without a commit, for example when a query ends.
  for (
    let waitedMs = 0;
    !captured && waitedMs < (queue.isHalted ? HALTED_WAIT_MS : COMMIT_WAIT_MS);
    waitedMs += POLL_MS
  ) {
    tryCapture()
    if (!captured) await sleep(POLL_MS, undefined, { ref: false })
  }
  unsubscribe()
  if (captured) return captured
  throw queue.isHalted
    ? new MusigError(
        'MACHINE_FAILED',
        'this node is halted, and its state machine has no state between two batches; repair the cluster first (musig cluster status says how), or use an earlier export',
        { detail: 'halted' },
      )
    : new MusigError('TIMED_OUT', 'this node is still executing a batch; try again, or use another node')
}

/** Fixes the state before its first `await`. */
async function captureNow({ machine }: Executor, header: Omit<ExportHeader, 'digest'>): Promise<OpenState> {
  if (machine.values) {
    const [view, digest] = [machine.values.view(), machine.values.slicedDigest.capture()]
    const close = () => view.close()
    return {
      header: { ...header, digest: toHex(await runInSlices(digest)) },
      type: 'entries',
      entries: view.entries(),
      close,
    }
  }
  const { snapshot, digest } = await (machine.captureInBackground?.() ?? captureTable(machine))
  return { header: { ...header, digest: toHex(digest) }, type: 'snapshot', snapshot, close: async () => {} }
}

/** Captures a built-in state machine that keeps its state in memory. */
async function captureTable(machine: StateMachine): Promise<{ snapshot: Uint8Array; digest: Uint8Array }> {
  const [digest, snapshot] = [slicedDigestOf(machine)?.capture(), captureSnapshotOf(machine)]
  invariant(digest && snapshot, 'a state machine in the protocol thread is a built-in one')
  return { digest: await runInSlices(digest), snapshot: await runInSlices(snapshot) }
}
