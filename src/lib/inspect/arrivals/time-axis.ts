/**
 * Chooses the time axis of a diagram of arrival times. The axis omits long stretches in which
 * nothing arrived, so neighbours may be hours apart, and absurd times of Byzantine signers
 * cannot stretch it.
 */

import { roundUpToNiceNumber } from '../drawing/axis-svg.js'
import { type ArrivalTimes, type TransactionArrivals, transactionsOf } from './arrival-times.js'

/**
 * A part of the axis, which holds the offsets above `fromUs` up to `toUs`. Offsets count from the
 * majority time of the requested transaction. All bands are equally long, except for the gaps.
 */
export interface Band {
  readonly fromUs: number
  readonly toUs: number
  readonly isGap: boolean
}

const MAX_BANDS = 16
/** The number of bands that the arrivals of one transaction span at most. */
const BANDS_PER_TRANSACTION = 8
/** A longer run of empty bands becomes a gap. */
const MAX_EMPTY_BANDS = 2
/** An arrival is drawn to scale within this many times the honest spread, or `MIN_REACH_US`. */
const REACH = 4
const MIN_REACH_US = 2000

/** Returns consecutive bands that hold all arrival times and the watermark, earliest first. */
export function timeAxisOf(data: ArrivalTimes): Band[] {
  const { majorityTimeUs: originUs, watermarkUs } = data.transaction
  const transactions = transactionsOf(data)
  const typical = transactions.map((one) => typicalTimesOf(one, data.quorum - data.majority))
  const offsets = [...typical.flat(), watermarkUs].map((timeUs) => timeUs - originUs)
  const spreadUs = Math.max(1, ...typical.map((times) => Math.max(...times) - Math.min(...times)))
  let stepUs = roundUpToNiceNumber(Math.ceil(spreadUs / BANDS_PER_TRANSACTION))
  while (bandsOf(offsets, stepUs).length > MAX_BANDS) stepUs = roundUpToNiceNumber(1.5 * stepUs)
  const bands = bandsOf(offsets, stepUs)
  const [lowUs, highUs] = [bands[0]?.fromUs ?? 0, bands.at(-1)?.toUs ?? 0]
  const all = transactions.flatMap(timesOf).map((timeUs) => timeUs - originUs)
  return [
    ...(all.some((us) => us <= lowUs) ? [{ fromUs: Number.NEGATIVE_INFINITY, toUs: lowUs, isGap: true }] : []),
    ...bands,
    ...(all.some((us) => us > highUs) ? [{ fromUs: highUs, toUs: Number.POSITIVE_INFINITY, isGap: true }] : []),
  ]
}

function timesOf({ arrivalsUs }: TransactionArrivals): number[] {
  return arrivalsUs.filter((timeUs) => timeUs !== null)
}

/**
 * Returns the arrival times near the majority time. The `faulty` most distant ones have no say in
 * what is near, because that many signers may be Byzantine.
 */
function typicalTimesOf(transaction: TransactionArrivals, faulty: number): number[] {
  const distanceOf = (timeUs: number) => Math.abs(timeUs - transaction.majorityTimeUs)
  const times = timesOf(transaction)
  const spreadUs = times.map(distanceOf).sort((a, b) => b - a)[faulty] ?? 0
  return times.filter((timeUs) => distanceOf(timeUs) <= Math.max(MIN_REACH_US, REACH * spreadUs))
}

function bandsOf(offsets: readonly number[], stepUs: number): Band[] {
  const occupied = [...new Set(offsets.map((us) => Math.ceil(us / stepUs)))].sort((a, b) => a - b)
  const band = (from: number, to: number): Band => ({ fromUs: from * stepUs, toUs: to * stepUs, isGap: to - from > 1 })
  return occupied.flatMap((end, i) => {
    const start = occupied[i - 1] ?? end - 1
    if (end - start - 1 > MAX_EMPTY_BANDS) return [band(start, end - 1), band(end - 1, end)]
    return Array.from({ length: end - start }, (_, step) => band(start + step, start + step + 1))
  })
}
