/**
 * Draws the results of scale-table.ts: latency and throughput by the number of signers, with one
 * line per topology.
 */
import { lineChartSvg, rounded } from './line-chart.js'

/** The topologies that the chart compares. */
export const SHAPES = ['tree, random', 'tree, regional', 'star', 'mesh'] as const
export type ShapeName = (typeof SHAPES)[number]

/**
 * The results of a run, with the maximum throughput when all signers propose batches in turn
 * (`all`) and when only one signer proposes (`one`).
 */
export interface ScaleRow {
  n: number
  shape: ShapeName
  load: number
  latencyMs: number
  p95Ms: number
  txsPerSecond: number
  uplinkMbit: number
  cpuShare: number
  all: { txsPerSecond: number; by: 'core' | 'uplink' }
  one: { txsPerSecond: number; by: 'core' | 'uplink' }
}

/** Returns the chart as a self-contained SVG. */
export function scaleSvg(rows: readonly ScaleRow[]): string {
  const panel = (title: string, marks: number[], of: (row: ScaleRow) => number) => ({
    title,
    marks,
    points: rows.map((row) => ({ series: row.shape, n: row.n, value: of(row) })),
  })
  return lineChartSvg({
    title: 'Tree, star and mesh over a wide area',
    description: rows
      .map(
        ({ n, shape, latencyMs, all, one }) =>
          `${n} ${shape}: ${rounded(latencyMs)} ms, ${rounded(all.txsPerSecond)} and ${rounded(one.txsPerSecond)} tx/s`,
      )
      .join('; '),
    series: SHAPES,
    panels: [
      [
        panel('latency, median, ms', [100, 200, 500, 1000, 2000, 5000], (row) => row.latencyMs),
        panel('tx/s at most, all signers initiate', [100, 1000, 10_000, 100_000], (row) => row.all.txsPerSecond),
        panel('tx/s at most, one initiates', [10, 100, 1000, 10_000, 100_000], (row) => row.one.txsPerSecond),
      ],
    ],
  })
}
