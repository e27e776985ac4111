/** Measures the memory that a test holds, and makes ids to fill it. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const gc = runInNewContext('gc') as () => void
let ids = 0

/** Returns the megabytes in use after a garbage collection. */
export function heldMb(): number {
  gc()
  const { heapUsed, external } = process.memoryUsage()
  return (heapUsed + external) / 2 ** 20
}

/** Returns a new id on each call. */
export const newId = () => (++ids).toString(16).padStart(64, '0')
export const newIds = (length: number) => Array.from({ length }, newId)
