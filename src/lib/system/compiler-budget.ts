/** Keeps Node 20's optimizing compiler from taking processor time that it does not win back. */
import { setFlagsFromString } from 'node:v8'

/** More nodes than this in one process run every function often enough. */
const MAX_NODES = 16

/**
 * Makes V8 optimize a function six times later than by default. Hundreds of functions run a few
 * times for each batch, and compiling them took a tenth of a busy node's time in its first minutes.
 * Later versions of V8 have no such flag.
 */
export function delayOptimization(nodeCount: number): void {
  if (nodeCount <= MAX_NODES && process.versions.v8.startsWith('11.3.')) setFlagsFromString('--interrupt-budget=400000')
}
