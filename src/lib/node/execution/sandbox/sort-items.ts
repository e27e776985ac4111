/**
 * Orders the items of an array for `quickjs3`, which calls back into the engine to compare them.
 */
import type { EngineHeap } from './engine-heap.js'
import { STEPS } from './host-costs.js'
import { SORT_ITEM_BYTES } from './memory-layout.js'
import type { QuickJs } from './quickjs-build.js'
import { sortIndexes } from './timsort.js'

/**
 * What a sort adds to the height of the stack. A comparison can sort again, and without this the
 * host's own frames could fill its stack before the budget ends the call.
 */
const STACK_BYTES = 1024

export function sortItems(
  quickJs: QuickJs,
  heap: EngineHeap,
  charge: (steps: number) => void,
  { count, items, state }: { count: number; items: number; state: number },
): void {
  if (count < 2) return
  charge(STEPS.request + STEPS.value * count)
  const bytes = heap.view(items, count * SORT_ITEM_BYTES)
  quickJs.set_frames(quickJs.get_frames() + STACK_BYTES)
  let comparisons = 0
  const order = sortIndexes(count, (a, b) => {
    comparisons++
    return quickJs.compareItems(items + a * SORT_ITEM_BYTES, items + b * SORT_ITEM_BYTES, state) < 0
  })
  quickJs.set_frames(quickJs.get_frames() - STACK_BYTES)
  charge(STEPS.comparison * comparisons)
  const sorted = Buffer.allocUnsafe(bytes.length)
  let to = 0
  for (const index of order)
    for (let at = 0; at < SORT_ITEM_BYTES; at++) sorted[to++] = bytes[index * SORT_ITEM_BYTES + at] as number
  heap.write(items, sorted)
}
