/** Measures the limits that signers and peers have in common. */

import { getHeapStatistics } from 'node:v8'
import type { Journal } from '../../protocol/core/journal/journal.js'
import { compactKeyLogsOf } from '../../protocol/indexes/key-logs.js'
import { entryCountOf } from '../../protocol/machines/table.js'
import { LIMITS } from '../../protocol/model/protocol-limits.js'
import { type DiskSpace, diskSpaceOf } from '../../system/disk-space.js'
import type { Occupancy } from '../../system/fair-shares.js'
import { countOpenDescriptors, processLimits } from '../../system/process-limits.js'
import { reuseResult } from '../../system/reuse-result.js'
import type { Executor } from '../execution/executor.js'
import type { PruningBlocker } from '../replica/checkpoints/pruning-blockers.js'
import { readDamageRecord } from '../storage/damage-record.js'
import type { LimitMeasure } from './capacity-limit-monitor.js'
import { usageOf } from './capacity-limit-warnings.js'
import { type CertificateReport, certificateUsage } from './web-certificate-usage.js'

/** How much of its room for open pages a node has given away. */
export interface WatchOccupancy {
  watchers: Occupancy
  pushedPages: Occupancy
}

/** The parts of a running node whose limits are measured. */
export interface MeasuredNode {
  /** The folder of the store. */
  folder: string
  storeBytes: () => number
  journal: () => Journal
  executor: Executor
  watchOccupancy: () => WatchOccupancy
  disk: { readonly medianMs: number }
  sinks?: { readonly disks: readonly (DiskSpace & { name: string })[] }
  /** Undefined if the node writes no checkpoints. */
  checkpoints: { readonly blockers: readonly PruningBlocker[] } | undefined
  webCertificate?: { report(): CertificateReport } | undefined
}

/** The most entries that a JavaScript `Map` can hold. */
const MAP_ENTRIES = 2 ** 24
/** The indexes number batches, transactions and entries of key logs with 32 bits. */
const UINT32_RANGE = 2 ** 32
/** The table of keys has 2^32 words, and a key takes at most 66 of them. */
const MAX_KEYS = Math.floor(UINT32_RANGE / (LIMITS.keyBytes / 2 + 2))
/** Pruning normally waits a few seconds for sinks and signers, and a restart takes longer. */
const MAX_BLOCKED_SECONDS = 60
/** A solid-state disk needs a few milliseconds for a durable write, and a hard disk some tens. */
const MAX_WRITE_MS = 100

/** All nodes of a process share these measurements, whose cost grows with the process. */
const openDescriptors = reuseResult(1_000, countOpenDescriptors)
const residentBytes = reuseResult(1_000, () => process.memoryUsage.rss())

/** Returns the measures that apply to every node. */
export function nodeLimitMeasures({
  folder,
  journal,
  executor,
  watchOccupancy,
  disk,
  sinks,
  checkpoints,
  webCertificate,
}: MeasuredNode): LimitMeasure[] {
  return [
    () => {
      const { used, free } = diskSpaceOf(folder)
      return [usageOf('disk-space', used, used + free)]
    },
    () => (sinks?.disks ?? []).map(({ name, used, free }) => usageOf('history-disk-space', used, used + free, name)),
    () => [usageOf('slow-disk', disk.medianMs, MAX_WRITE_MS)],
    () => {
      const damage = readDamageRecord(folder)
      return damage ? [usageOf('store-damage', damage.count, 1, damage.latest)] : []
    },
    () => (webCertificate ? certificateUsage(webCertificate.report()) : []),
    () => {
      const heap = getHeapStatistics()
      return [usageOf('heap', heap.used_heap_size, heap.heap_size_limit)]
    },
    () => [usageOf('memory', residentBytes(), processLimits().memoryBytes)],
    () => [usageOf('file-descriptors', openDescriptors(), processLimits().descriptors)],
    () => {
      const { watchers, pushedPages } = watchOccupancy()
      return [
        usageOf('watchers', watchers.used, watchers.max),
        usageOf('pushed-pages', pushedPages.used, pushedPages.max),
      ]
    },
    () => {
      const { logs, epochs, manifest } = journal()
      const { hashed, unhashed } = compactKeyLogsOf(logs)
      return [
        usageOf('retained-batches', logs.count - logs.first, UINT32_RANGE),
        usageOf('retained-transactions', executor.ids.size, UINT32_RANGE),
        usageOf('key-log-entries', hashed + unhashed, UINT32_RANGE),
        usageOf('keys', logs.store.size, MAX_KEYS),
        // A key's height has 32 bits and never exceeds this count. Under retention it restarts.
        ...(manifest.retentionSeconds === undefined ? [usageOf('total-batches', logs.count, UINT32_RANGE)] : []),
        usageOf('reconfigurations', epochs.chain.length, LIMITS.changesTold),
      ]
    },
    () => {
      const entries = entryCountOf(executor.machine)
      return entries === undefined ? [] : [usageOf('state-entries', entries, MAP_ENTRIES)]
    },
    () =>
      (checkpoints?.blockers ?? []).map((blocker) =>
        usageOf(
          'pruning-blocked',
          (Date.now() - blocker.sinceMs) / 1000,
          MAX_BLOCKED_SECONDS,
          describeBlocker(blocker, journal()),
        ),
      ),
  ]
}

/** Signers appear with their names, because a reconfiguration changes their indexes. */
function describeBlocker({ kind, name }: PruningBlocker, { manifest }: Journal): string {
  if (kind === 'self') return 'the node’s own recovery'
  return `${kind} “${kind === 'signer' ? (manifest.signers[Number(name)]?.name ?? name) : name}”`
}
