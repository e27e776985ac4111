/**
 * Makes the garbage collector of this process use less memory, at the cost of running more often.
 */
import { setFlagsFromString } from 'node:v8'

let isLimited = false

/**
 * Lets the heap of every thread grow by half of what is live between two full collections. By
 * default, V8 lets it grow to four times as much.
 */
export function limitHeapGrowth(): void {
  if (!isLimited) setFlagsFromString('--heap-growing-percent=50')
  isLimited = true
}
