/** Captures a node's committed state for an export, without blocking the node for long. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Steps } from '../../base/interruptible-computation.js'
import type { Manifest } from '../../core/model/manifest.js'
import { captureSnapshotOf, slicedDigestOf } from '../../state-machines/key-value-table-with-digest.js'
import type { Executor } from './executor.js'
import type { ExportHeader, OpenState } from './state-export-format.js'

/** How long the work runs before it yields, in milliseconds. */
const SLICE_MS = 10
/** How long a capture waits for the running batch to commit, in milliseconds. */
const COMMIT_WAIT_MS = 60_000

/**
 * Captures the state at the next moment between two batches, or at which the node is halted.
 * `isCurrent` goes into the header. Throws `MACHINE_FAILED` or `TIMED_OUT`.
 */
export async function captureCommittedState(
  executor: Executor,
  { name: cluster, clusterId, epoch, machine }: Manifest,
  isCurrent: boolean,
): Promise<OpenState> {
  const { queue, runtime } = executor
  let captured: Promise<OpenState> | undefined
  const tryCapture = () => {
    if (captured || runtime.canCapture === false || !(queue.isAtCommitBoundary || queue.isHalted)) return
    const { executedBatches: batches, executedTransactions: transactions } = executor
    captured = captureNow(executor, {
      machine,
      source: { cluster, clusterId, epoch, batches, transactions, isCurrent },
    })
    // The caller gets the error, but only after the queue has reported its progress.
    captured.catch(() => {})
  }
  const unsubscribe = queue.onCommit(tryCapture)
  await queue.until(() => {
    tryCapture()
    return captured !== undefined || queue.isHalted
  }, COMMIT_WAIT_MS)
  unsubscribe()
  if (captured) return captured
  throw queue.isHalted
    ? haltedError()
    : new MusigError('TIMED_OUT', 'this node is stopping or is still executing a batch; try again, or use another node')
}

/** Fixes the state before its first `await`. */
async function captureNow({ machine, queue }: Executor, header: Omit<ExportHeader, 'digest'>): Promise<OpenState> {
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
  const [digestSteps, snapshotSteps] = [slicedDigestOf(machine)?.capture(), captureSnapshotOf(machine)]
  if (!snapshotSteps && queue.halt.fatal.length > 0) throw haltedError()
  const [digest, snapshot] =
    digestSteps && snapshotSteps
      ? [await runInSlices(digestSteps), await runInSlices(snapshotSteps)]
      : [machine.digest(), machine.offer?.()]
  if (!snapshot)
    throw new MusigError('MACHINE_FAILED', 'the state machine failed to take a snapshot; the node’s log has the error')
  return { header: { ...header, digest: toHex(digest) }, type: 'snapshot', snapshot, close: async () => {} }
}

function haltedError(): MusigError {
  return new MusigError(
    'MACHINE_FAILED',
    'this node is halted, and its state machine no longer has the state after a whole batch; repair the cluster first (musig cluster status says how), or use an earlier export',
  )
}

async function runInSlices<T>(steps: Steps<T>): Promise<T> {
  for (; ; await yieldToEventLoop())
    for (const end = performance.now() + SLICE_MS; performance.now() < end; ) {
      const step = steps.next()
      if (step.done) return step.value
    }
}
