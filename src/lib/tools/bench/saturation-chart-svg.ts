/**
 * Draws a saturation benchmark as a chart of latency against throughput, with one point per load
 * step. The saturation point (the knee) and the open-loop step are highlighted.
 */

import { axisLines, roundUpToNiceNumber } from '../../inspect/drawing/axis-svg.js'
import { mark, polyline, svgDocument, text } from '../../inspect/drawing/svg-primitives.js'
import type { RampResult, RampStep } from './saturation-benchmark.js'

const [LEFT, TOP, WIDTH, HEIGHT] = [80, 96, 620, 300]
const CURVES = [
  { name: 'p50', shape: 'disc', tone: 'line0', dash: undefined },
  { name: 'p99', shape: 'square', tone: 'line1', dash: '7 3' },
] as const
/** The minimum distance in pixels between point labels. Closer labels would overlap. */
const LABEL_ROOM = 26

/** Returns the chart as a self-contained SVG. */
export function rampSvg(result: RampResult): string {
  const { steps, knee, loaded, n, machine } = result
  const all = loaded ? [...steps, loaded] : steps
  const [right, top] = [
    roundUpToNiceNumber(Math.max(0, ...all.map((step) => step.perSecond))),
    roundUpToNiceNumber(Math.max(0, ...all.map((step) => step.latencyMs.p99))),
  ]
  const x = (step: RampStep) => LEFT + (WIDTH * step.perSecond) / right
  const y = (value: number) => TOP + HEIGHT - (HEIGHT * value) / top
  const title = knee
    ? `${Math.round(knee.perSecond).toLocaleString('en-US')} transactions per second at the knee`
    : 'Throughput against latency'
  return svgDocument({
    title,
    description: all
      .map(
        (step) =>
          `${loadOf(step)}: ${step.perSecond} per second, p50 ${step.latencyMs.p50} ms, p99 ${step.latencyMs.p99} ms`,
      )
      .join('; '),
    width: LEFT + WIDTH + 40,
    height: TOP + HEIGHT + 56,
    body: [
      text(LEFT, 30, title, { size: 16, strong: true }),
      text(LEFT, 52, `n = ${n}, ${machine}; points show the number of clients`, { tone: 'faint' }),
      ...legend(loaded !== null),
      ...axisLines({ left: LEFT, top: TOP, width: WIDTH, height: HEIGHT, max: top, unit: 'ms' }),
      ...Array.from({ length: 5 }, (_, i) => (right * i) / 4).map((value) =>
        text(LEFT + (WIDTH * value) / right, TOP + HEIGHT + 20, value.toLocaleString('en-US'), {
          anchor: 'middle',
          tone: 'faint',
          size: 11,
        }),
      ),
      text(LEFT + WIDTH / 2, TOP + HEIGHT + 42, 'transactions per second', {
        anchor: 'middle',
        tone: 'faint',
        size: 11,
      }),
      ...(knee ? [kneeLine(x(knee))] : []),
      ...CURVES.flatMap(({ name, shape, tone, dash }) => [
        polyline(
          steps.map((step): [number, number] => [x(step), y(step.latencyMs[name])]),
          tone,
          { 'stroke-width': 2, 'stroke-dasharray': dash },
        ),
        ...steps.map((step) => mark(shape, x(step), y(step.latencyMs[name]), 4, tone, tipOf(step, name))),
        ...(loaded ? [mark('open-diamond', x(loaded), y(loaded.latencyMs[name]), 6, tone, tipOf(loaded, name))] : []),
      ]),
      ...clientLabels(
        steps.map((step) => ({ label: String(step.clients), x: x(step), y: y(step.latencyMs.p99) - 10 })),
      ),
    ],
  })
}

function kneeLine(at: number): string {
  return polyline(
    [
      [at, TOP],
      [at, TOP + HEIGHT],
    ],
    'faint',
    { 'stroke-width': 1, 'stroke-dasharray': '2 3' },
  )
}

function legend(hasLoaded: boolean): string[] {
  const entries = [
    ...CURVES,
    ...(hasLoaded ? [{ name: 'open loop', shape: 'open-diamond', tone: 'ink' } as const] : []),
  ]
  return entries.flatMap(({ name, shape, tone }, i) => [
    mark(shape, LEFT + 6 + 90 * i, 72, 4, tone),
    text(LEFT + 16 + 90 * i, 76, name, { size: 11 }),
  ])
}

/**
 * Draws the labels that do not overlap earlier labels. A point without a label still has a tooltip.
 */
function clientLabels(labels: readonly { label: string; x: number; y: number }[]): string[] {
  const shown: (typeof labels)[number][] = []
  for (const one of labels)
    if (shown.every((other) => Math.abs(other.x - one.x) > LABEL_ROOM || Math.abs(other.y - one.y) > LABEL_ROOM / 2))
      shown.push(one)
  return shown.map(({ label, x, y }) => text(x, y, label, { anchor: 'middle', size: 11, halo: true }))
}

function loadOf({ clients, rate }: RampStep): string {
  return clients === null ? `${Math.round(rate)} per second` : `${clients} clients`
}

function tipOf(step: RampStep, name: 'p50' | 'p99'): string {
  return `${loadOf(step)}: ${step.perSecond} per second, ${name} ${step.latencyMs[name]} ms`
}
