/** Captures a node's committed state for an export, without blocking the node for long. */
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { toHex } from '../../base/bytes.js'
import { MusigError } from '../../base/errors.js'
import type { Steps } from '../../base/interruptible-computation.js'
import type { Manifest } from '../../core/model/manifest.js'
import { captureSnapshotOf, slicedDigestOf } from '../../state-machines/key-value-table-with-digest.js'
import type { Executor } from './executor.js'
import type { ExportedState } from './state-export-format.js'

/** How long the work runs before it yields, in milliseconds. */
const SLICE_MS = 10

/** A state that later batches do not change. The caller must close it. */
export type CapturedState = ExportedState & { close(): Promise<void> }

/** Captures the state after the committed batches. Throws `MACHINE_FAILED`. */
export async function captureCommittedState(executor: Executor, manifest: Manifest): Promise<CapturedState> {
  const { machine, executedBatches: batches, executedTransactions: transactions } = executor
  const source = { cluster: manifest.name, clusterId: manifest.clusterId, epoch: manifest.epoch, batches, transactions }
  const [digestSteps, snapshotSteps] = [slicedDigestOf(machine)?.capture(), captureSnapshotOf(machine)]
  const [digest, snapshot] =
    digestSteps && snapshotSteps
      ? [await runInSlices(digestSteps), await runInSlices(snapshotSteps)]
      : [machine.digest(), machine.offer?.()]
  if (!snapshot)
    throw new MusigError('MACHINE_FAILED', 'the state machine failed to take a snapshot; the node’s log has the error')
  const header = { machine: manifest.machine, digest: toHex(digest), source }
  return { header, type: 'snapshot', snapshot, close: async () => {} }
}

async function runInSlices<T>(steps: Steps<T>): Promise<T> {
  for (; ; await yieldToEventLoop())
    for (const end = performance.now() + SLICE_MS; performance.now() < end; ) {
      const step = steps.next()
      if (step.done) return step.value
    }
}
