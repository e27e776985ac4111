/** Tells a signer's `RootShares` what its state machine and its disk do (protocol/shares.md). */
import type { Id } from '../../../base/bytes.js'
import { diskWarningBytes } from '../../../protocol/core/shares/disk-shares.js'
import { RootShares } from '../../../protocol/core/shares/root-shares.js'
import type { Signer } from '../../../protocol/core/signer.js'
import { isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import { checksTimestamps } from '../../../protocol/model/batch-time.js'
import { measureDiskSpace } from '../../../system/disk-space.js'
import { reuseResult } from '../../../system/reuse-result.js'
import type { Replica } from '../replica.js'

const FREE_BYTES_MAX_AGE_MS = 2000

/** Returns undefined with the guard, which needs timely messages, and with fair order. */
export function openRootShares(replica: Replica, signer: () => Signer): RootShares | undefined {
  const { executor, options } = replica
  const { manifest, store } = options.config
  if (!manifest.hasLockRound || manifest.order === 'fair') return undefined
  const shares = new RootShares({
    // Without a time bound, a batch that waits for its share could not be given up.
    limitsWork: () => checksTimestamps(manifest) && isMachineFile(signer().journal.manifest.machine),
    freeBytes: reuseResult(FREE_BYTES_MAX_AGE_MS, watchFreeBytes(store), () => options.clock.now()),
  })
  const onBatchWork = (batchId: Id, durationMs: number) => shares.onApplied(batchId, durationMs, options.clock.now())
  executor.queue.onCommit(({ batch }) => shares.onCommitted(batch.id))
  executor.queue.onProgress(() => {
    // An upgrade can replace the monitor.
    executor.machine.watch.onBatchWork = onBatchWork
    if (signer().awaitsShare) replica.epochs.driver.tick()
  })
  return shares
}

/**
 * Each call returns the previous measurement and starts another, so no step waits for the disk.
 * Below the disk warning, the result is Infinity: a back end that sends all its writes to one signer
 * would otherwise be slowed on a disk that is half empty (SHARE-4).
 */
export function watchFreeBytes(folder: string): () => number {
  let freeBytes = Number.POSITIVE_INFINITY
  let isMeasuring = false
  const measure = async () => {
    isMeasuring = true
    // The store reports a failing disk itself. Some file systems report no size at all.
    const space = await measureDiskSpace(folder).catch(() => undefined)
    if (space && space.used + space.free !== 0)
      freeBytes = space.used >= diskWarningBytes(space.used + space.free) ? space.free : Number.POSITIVE_INFINITY
    isMeasuring = false
  }
  return () => {
    if (!isMeasuring) void measure()
    return freeBytes
  }
}
