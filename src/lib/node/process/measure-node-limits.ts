/** Measures the limits that signers and peers have in common. */
import { statfsSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import type { Journal } from '../../core/journal/journal.js'
import { LIMITS } from '../../core/model/protocol-limits.js'
import type { Executor } from '../execution/executor.js'
import type { LimitMeasure } from './limit-monitor.js'
import { usageOf } from './limit-warnings.js'

/** The parts of a running node whose limits are measured. */
export interface MeasuredNode {
  /** The folder of the store. */
  folder: string
  store: { readonly durable: number }
  journal: () => Journal
  executor: Executor
}

/** The most entries that a JavaScript `Map` can hold. */
const MAP_ENTRIES = 2 ** 24
/** A `PagedNumbers` array holds this many numbers, each of which is less than this. */
const UINT32_RANGE = 2 ** 32

/** Returns the measures that apply to every node. */
export function nodeLimitMeasures({ folder, store, journal, executor }: MeasuredNode): LimitMeasure[] {
  return [
    () => {
      const { total, free } = diskSpaceOf(folder)
      return [usageOf('disk-space', total - free, total)]
    },
    () => {
      const heap = getHeapStatistics()
      return [usageOf('heap', heap.used_heap_size, heap.heap_size_limit)]
    },
    () => {
      const { logs, epochs } = journal()
      return [
        usageOf('retained-batches', logs.executed.length, MAP_ENTRIES),
        // The id table takes eight numbers per transaction.
        usageOf('retained-transactions', executor.ids.size, UINT32_RANGE / 8),
        usageOf('keys', logs.store.size, MAP_ENTRIES),
        // The index of archived batches takes four numbers per batch. No key's height exceeds the
        // number of batches, so this also covers the limit of 2^32 on heights.
        usageOf('total-batches', logs.count, UINT32_RANGE / 4),
        usageOf('store-records', store.durable, UINT32_RANGE),
        usageOf('reconfigurations', epochs.reconfigurations.length, LIMITS.changesTold),
      ]
    },
  ]
}

/** Returns the size of a folder's file system, and the space that a user can still fill. */
export function diskSpaceOf(folder: string): { total: number; free: number } {
  const { bsize, blocks, bavail } = statfsSync(folder)
  return { total: bsize * blocks, free: bsize * bavail }
}
