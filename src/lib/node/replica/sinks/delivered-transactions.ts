/**
 * Determines which transactions of a node's log a sink already holds. Nodes agree only on the order
 * per key, so a sink that was filled by another node, or by this node before it lost its store, may
 * hold the same transactions in a different order. A sink whose history conflicts with the log is
 * rejected (spec/adr/0017-sink-positions.md).
 */
import { bitmapOf, hasBit } from '../../../base/bitmap.js'
import type { Id } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import type { ExecutedLog } from '../../execution/executed-transaction-log.js'
import { LogDigest } from './prefix-digest.js'
import { type HeldRecord, type Sink, SinkGapError, type SinkPosition } from './sink-interface.js'

export interface SinkProgress {
  /** The length of the log prefix that is completely in the sink. */
  prefixLength: number
  /** The number of transactions after that prefix that are also in the sink. */
  later: number
  /**
   * A bitmap of the transactions in the sink, whose first bit stands for the log position `first`.
   * Absent if `later` is 0.
   */
  held?: { first: number; bits: Uint8Array }
}

/** How many transactions the sink holds. */
export function countOf({ prefixLength: reached, later }: SinkProgress): number {
  return reached + later
}

/** Whether the sink already holds the next transaction of the log. */
export function isNextHeld({ prefixLength: reached, held }: SinkProgress): boolean {
  return held !== undefined && hasBit(held.bits, reached - held.first)
}

/** Returns the sink's progress once it also holds the next transaction of the log. */
export function advanceProgress(progress: SinkProgress): SinkProgress {
  const later = progress.later - Number(isNextHeld(progress))
  return { prefixLength: progress.prefixLength + 1, later, ...(later > 0 && progress.held && { held: progress.held }) }
}

export interface Comparison {
  sink: Pick<Sink, 'held' | 'names'>
  log: ExecutedLog
  clusterId: Id
  /** The position that the sink reports. */
  position: SinkPosition
  /** The digest of the log up to the sink's position at the previous check. */
  digest: LogDigest
  signal: AbortSignal
  /** Called if the sink holds transactions that this node has not executed yet. */
  onWaiting: (why: string) => void
}

/**
 * Finds a sink's progress in the log, and the log digest up to that point. If the sink holds
 * transactions that this node has not executed yet, waits for them; returns undefined if `signal`
 * aborts first. Throws `CHECK_FAILED` if the sink contradicts the log.
 */
export async function findProgress(
  comparison: Comparison,
): Promise<{ progress: SinkProgress; digest: LogDigest } | undefined> {
  const { log, clusterId, position } = comparison
  if (position.count < log.collected) throw new SinkGapError(position.count)
  if (position.count <= log.size && (position.logDigest !== null || position.count === 0)) {
    const digest =
      comparison.digest.count <= position.count ? comparison.digest.copy() : LogDigest.empty(log, clusterId)
    await digest.upTo(position.count)
    if (position.count === 0 || digest.value === position.logDigest)
      return { progress: { prefixLength: position.count, later: 0 }, digest }
  }
  const progress = await findProgressByScan(comparison)
  if (!progress) return undefined
  const digest = LogDigest.empty(log, clusterId)
  await digest.upTo(progress.prefixLength)
  return { progress, digest }
}

/**
 * Looks up each transaction of the sink in the log. Of the garbage-collected transactions only the
 * last, a reconfiguration, is compared: every node delivers the same transactions before it.
 */
async function findProgressByScan({
  sink,
  log,
  position,
  signal,
  onWaiting: waits,
}: Comparison): Promise<SinkProgress | undefined> {
  const found: number[] = []
  const { collected } = log
  let count = 0
  for await (const page of sink.held()) {
    for (const held of page) {
      if (++count === collected && held.txId !== log.idAt(collected - 1)) throw historyMismatch(held.txId)
      if (count <= collected) continue
      let progress = log.positionOf(held.txId)
      while (progress === undefined) {
        throwIfHeightPassed(sink, log, held)
        waits(
          `the sink holds ${position.count} transactions, including ${held.txId}, which is not executed here yet; delivery resumes once this node has caught up`,
        )
        await log.waitForGrowth(log.size, signal)
        if (signal.aborted) return undefined
        progress = log.positionOf(held.txId)
      }
      throwUnlessSamePosition(sink, log, held, progress)
      found.push(progress)
    }
    await new Promise((resolve) => setImmediate(resolve))
    if (signal.aborted) return undefined
  }
  if (count !== position.count)
    throw new MusigError(
      'CHECK_FAILED',
      `the sink holds only ${count} of its ${position.count} transactions, so it cannot be compared with this node’s log`,
    )
  return progressFrom(found, collected, log.size)
}

/** Returns the progress of a sink with the first `collected` transactions and those at `found`. */
export function progressFrom(found: readonly number[], collected: number, size: number): SinkProgress {
  // The bitmap leaves out garbage-collected transactions, whose number grows without limit.
  const bits = bitmapOf(
    size - collected,
    found.map((position) => position - collected),
  )
  let reached = collected
  while (reached < size && hasBit(bits, reached - collected)) reached++
  const later = collected + found.length - reached
  return { prefixLength: reached, later, ...(later > 0 && { held: { first: collected, bits } }) }
}

/**
 * Throws if this node has executed other batches at the heights where the sink has a transaction
 * that this node lacks.
 */
function throwIfHeightPassed({ names }: Comparison['sink'], log: ExecutedLog, { txId, position }: HeldRecord): void {
  for (const [name, height] of Object.entries(position)) {
    const key = names.keyOf(name)
    if (key !== undefined && log.heightOf(key) >= height) throw historyMismatch(txId)
  }
}

function throwUnlessSamePosition(
  { names }: Comparison['sink'],
  log: ExecutedLog,
  { txId, batchId, position }: HeldRecord,
  progress: number,
): void {
  const held = Object.entries(position)
  // A keyless transaction may be executed in any of the batches that contain it.
  if (held.length === 0) return
  const heights = log.heightsAt(progress)
  const isKnown = ([name, height]: [string, number]) =>
    heights.get(name) === height || [...heights].some(([key, at]) => at === height && names.of(key).includes(name))
  if (log.outcomeOf(txId).batchId !== batchId || !held.every(isKnown)) throw historyMismatch(txId)
}

function historyMismatch(txId: Id): MusigError {
  return new MusigError(
    'CHECK_FAILED',
    `the sink holds transaction ${txId} at a position that contradicts this node’s order: it was filled from another history`,
  )
}
