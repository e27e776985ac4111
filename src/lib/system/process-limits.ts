/**
 * The limits of this process and its container, and the shares of them that the parts of a node may
 * use (reference/limits.md, *Limits that follow from the process*).
 */
import { readdirSync, readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'

const MIB = 1024 * 1024

/** A node does not start with a lower limit on open files. */
export const MIN_DESCRIPTORS = 192
/** The descriptors of Node itself, of the store, and of the links to a few signers. */
const RESERVED_DESCRIPTORS = 128
/** The descriptors of a worker, with the pipes to its process. */
const WORKER_DESCRIPTORS = 12
/** The memory of a node without its workers, and that of a worker without its sandbox. */
const NODE_BYTES = 768 * MIB
const WORKER_BYTES = 96 * MIB

export interface ProcessLimits {
  descriptors: number
  /** The limit of the container, or else the memory of the host. */
  memoryBytes: number
  heapBytes: number
}

/** The most that each part may use. A part may have a lower limit of its own. */
export interface Shares {
  apiConnections: number
  linkConnections: number
  /** Applies to each of: peers, unfinished TLS handshakes, and unfinished link handshakes. */
  linksOfAKind: number
  inFlightBytes: number
  queryBytes: number
  uncommittedBytes: number
  /** The number of workers that fit if each has a sandbox of this size. */
  workers(sandboxBytes: number): number
}

let limits: ProcessLimits | undefined

export function processLimits(): ProcessLimits {
  limits ??= {
    descriptors: readDescriptorLimit(),
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY),
    heapBytes: getHeapStatistics().heap_size_limit,
  }
  return limits
}

export function sharesOf({ descriptors, memoryBytes, heapBytes }: ProcessLimits = processLimits()): Shares {
  const spare = Math.max(descriptors, MIN_DESCRIPTORS) - RESERVED_DESCRIPTORS
  const usable = Math.min(memoryBytes, heapBytes)
  return {
    apiConnections: Math.floor(spare / 2),
    linkConnections: Math.floor(spare / 4),
    linksOfAKind: Math.floor(spare / 16),
    // The lower bounds leave room for one request that reads 16 MiB of values.
    inFlightBytes: Math.max(40 * MIB, Math.floor(memoryBytes / 10)),
    queryBytes: Math.max(40 * MIB, Math.floor(usable / 16)),
    uncommittedBytes: Math.floor(usable / 16),
    workers(sandboxBytes) {
      const fitting = Math.min(
        spare / 8 / WORKER_DESCRIPTORS,
        (memoryBytes - NODE_BYTES) / (WORKER_BYTES + sandboxBytes),
      )
      // Queries must leave one worker to the transactions.
      return Math.max(2, Math.floor(fitting))
    },
  }
}

/** Returns the number of open descriptors. Throws where the system does not list them. */
export function countOpenDescriptors(): number {
  return readdirSync('/dev/fd').length
}

/** Windows has no such limit. */
function readDescriptorLimit(): number {
  try {
    return Number(/^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? 2 ** 31)
  } catch {
    const { userLimits } = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } }
    return Number(userLimits?.open_files?.soft) || 2 ** 31
  }
}
