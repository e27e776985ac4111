/**
 * Round-trip times between public cloud regions, in milliseconds, for wide-area simulations. They
 * are typical, rounded figures from providers and public monitors. This project did not measure
 * them, and they vary by a few percent between years and routes.
 */
import type { Timing } from '../protocol/model/manifest.js'

/** The regions in the order in which runs use them; the first three are on three continents. */
export const REGIONS = [
  'Virginia',
  'Ireland',
  'Tokyo',
  'Oregon',
  'Frankfurt',
  'Singapore',
  'São Paulo',
  'Mumbai',
] as const

/**
 * A triangular matrix of round-trip times: row i holds the times from region i to regions 0 to i.
 */
const ROUND_TRIPS_MS: readonly (readonly number[])[] = [
  [1],
  [68, 1],
  [148, 200, 1],
  [65, 120, 98, 1],
  [92, 25, 225, 145, 1],
  [220, 175, 70, 165, 160, 1],
  [115, 178, 257, 175, 202, 325, 1],
  [190, 122, 125, 220, 110, 58, 300, 1],
]

/** Returns the round-trip time between two regions, given as indexes into `REGIONS`. */
function roundTripMs(a: number, b: number): number {
  return ROUND_TRIPS_MS[Math.max(a, b)]?.[Math.min(a, b)] ?? 0
}

/** The region settings of a run. Hosts are assigned to regions round-robin. */
export interface Regions {
  regions: number
  /**
   * The extra delay between two regions. With `wideArea`, the table in this file is used instead.
   */
  regionMs: number
  wideArea: boolean
}

/** The delay that distance adds to a message between two hosts. */
export function distanceMs({ regions, regionMs, wideArea }: Regions, from: number, to: number): number {
  if (regions < 2) return 0
  const [a, b] = [from % regions, to % regions]
  if (wideArea) return roundTripMs(a, b) / 2
  return a === b ? 0 : regionMs
}

/** The longest round trip between the first `count` regions. */
export function longestRoundTripMs(count: number): number {
  return Math.max(0, ...ROUND_TRIPS_MS.slice(0, count).flat())
}

/**
 * Protocol timeouts for wide-area runs. They are longer because one hop takes up to 163 ms, and a
 * path in a tree of 1,023 signers has up to nine hops.
 */
export const WIDE_AREA_TIMING: Partial<Timing> = {
  hopTimeoutMs: 4000,
  orderWaitMs: 200,
  sequenceWaitMs: 1000,
  recoveryTimeoutMs: 30_000,
}
