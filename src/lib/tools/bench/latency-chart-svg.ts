/** Draws the latency percentiles of a benchmark as an SVG chart. */

import { axisLines, roundUpToNiceNumber } from '../../inspect/drawing/axis-svg.js'
import { mark, polyline, svgDocument, text } from '../../inspect/drawing/svg-primitives.js'
import type { BenchResult } from './benchmark.js'

const [LEFT, TOP, WIDTH, HEIGHT] = [70, 84, 620, 260]
const PERCENTILES = [
  ['p50', 0.5],
  ['p90', 0.9],
  ['p99', 0.99],
  ['p999', 0.999],
] as const
const NAMES: Record<string, string> = { p50: '50 %', p90: '90 %', p99: '99 %', p999: '99.9 %' }

/**
 * Returns a self-contained SVG. The horizontal axis shows percentiles on a logarithmic scale, and
 * the vertical axis shows latency from 0.
 */
export function benchSvg(result: BenchResult): string {
  const { latencyMs, n, machine, perSecond, fastShare } = result
  const top = roundUpToNiceNumber(latencyMs.p999)
  const x = (share: number) => LEFT + (WIDTH * Math.log10(1 / (1 - share))) / 3.2
  const y = (value: number) => TOP + HEIGHT - (HEIGHT * Math.min(value, top)) / top
  const points = PERCENTILES.map(([name, share]) => ({
    name,
    x: x(share),
    y: y(latencyMs[name]),
    value: latencyMs[name],
  }))
  return svgDocument({
    title: `Latency at ${Math.round(perSecond)} transactions per second`,
    description: PERCENTILES.map(([name]) => `${NAMES[name]} within ${latencyMs[name]} ms`).join(', '),
    width: LEFT + WIDTH + 40,
    height: TOP + HEIGHT + 50,
    body: [
      text(LEFT, 30, `${Math.round(perSecond).toLocaleString('en-US')} transactions per second`, {
        size: 16,
        strong: true,
      }),
      text(LEFT, 52, `n = ${n}, ${machine}, ${Math.round(100 * fastShare)} % decided on the fast path`, {
        tone: 'faint',
      }),
      ...axisLines({ left: LEFT, top: TOP, width: WIDTH, height: HEIGHT, max: top, unit: 'ms' }),
      polyline([[LEFT, y(latencyMs.p50)], ...points.map((point): [number, number] => [point.x, point.y])], 'line0', {
        'stroke-width': 2.5,
      }),
      ...points.flatMap((point) => [
        mark('disc', point.x, point.y, 4, 'line0', `${NAMES[point.name]}: ${point.value} ms`),
        text(point.x, point.y - 13, `${Number(point.value.toPrecision(3))} ms`, {
          anchor: 'middle',
          size: 11,
          halo: true,
        }),
        text(point.x, TOP + HEIGHT + 20, NAMES[point.name] ?? '', { anchor: 'middle', size: 11 }),
      ]),
      text(LEFT + WIDTH / 2, TOP + HEIGHT + 40, 'share of the transactions executed within this latency', {
        anchor: 'middle',
        tone: 'faint',
        size: 11,
      }),
    ],
  })
}
