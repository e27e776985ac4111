/** Draws charts of throughput, latency and the fast-path fraction over the last few minutes. */
import { timeText } from '../../base/time.js'
import { roundUpToNiceNumber } from '../../inspect/drawing/axis-svg.js'
import { round } from '../../inspect/drawing/xml-elements.js'
import { Card } from '../../inspect/style/components.js'
import type { LoadSample } from './throughput-history.js'

type Curve = Exclude<keyof LoadSample, 'at'>

const NUMBER = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3, notation: 'compact' })
/** A curve has a gap where the explorer did not poll for this long. */
const GAP_MS = 30_000

/** The three charts, each in a card. */
export function LoadCharts({ samples }: { samples: readonly LoadSample[] }) {
  return (
    <>
      <Chart samples={samples} title="Throughput" unit="tx/s" curve="perSecond" />
      <Chart samples={samples} title="Latency, median and p99" unit="ms" curve="p50Ms" second="p99Ms" />
      <Chart samples={samples} title="On the fast path" unit="%" curve="fastPercent" max={100} />
    </>
  )
}

function Chart(props: {
  samples: readonly LoadSample[]
  title: string
  unit: string
  curve: Curve
  second?: Curve
  max?: number
}) {
  const { samples, title, unit, curve, second } = props
  const latest = samples.at(-1)
  const end = latest?.at ?? Date.now()
  const spanMs = Math.max(60_000, end - (samples[0]?.at ?? end))
  const top = props.max ?? roundUpToNiceNumber(Math.max(1, ...samples.map((sample) => sample[second ?? curve] ?? 0)))
  const [figure, highFigure] = [curve, second].map((name) => {
    const value = name && latest?.[name]
    return typeof value === 'number' ? figureOf(value, unit) : undefined
  })
  const lines = (name: Curve) =>
    runsOf(samples, name).map((run) =>
      run.map(({ at, value }) => [round(100 - (100 * (end - at)) / spanMs), round(100 - (100 * value) / top)] as const),
    )
  const path = (name: Curve) => lines(name).map((points) => `M${points.join('L')}h0`)
  const areas = lines(curve).map((points) => `M${points.join('L')}V100H${points[0]?.[0]}Z`)
  const clock = (share: number) => timeText(end - (1 - share) * spanMs).slice(11, 19)
  return (
    <Card class="chart">
      <h2>{title}</h2>
      <p>
        {figure?.number ?? '–'}{' '}
        <small>
          {figure?.unit ?? (!latest ? 'measuring' : latest.perSecond === null ? 'no response' : 'no traffic')}
          {highFigure && ` · p99 ${highFigure.number} ${highFigure.unit}`}
        </small>
      </p>
      <svg role="img" aria-label={`${title} in ${unit}, from ${clock(0)} to ${clock(1)} UTC`}>
        {[0, 50, 100].map((y) => (
          <>
            <line x2="100%" y1={`${y}%`} y2={`${y}%`} />
            <text x="-6" y={`${y}%`} dy="4" text-anchor="end">
              {tickText(top * (1 - y / 100), unit)}
            </text>
          </>
        ))}
        <text y="100%" dy="1.5em">
          {clock(0)}
        </text>
        <text x="100%" y="100%" dy="1.5em" text-anchor="end">
          {clock(1)} UTC
        </text>
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          <path class="area" d={areas.join('')} />
          {second && <path class="second" d={path(second).join('')} />}
          <path d={path(curve).join('')} />
          <path
            class="dots"
            d={lines(curve)
              .map((points) => `M${points.at(-1)}h0`)
              .join('')}
          />
        </svg>
      </svg>
    </Card>
  )
}

/** Gives long times in seconds, because the short form of their number would read “2.62K ms”. */
function figureOf(value: number, unit: string): { number: string; unit: string } {
  const isLong = unit === 'ms' && Math.round(value) >= 1000
  return isLong ? { number: NUMBER.format(value / 1000), unit: 's' } : { number: NUMBER.format(value), unit }
}

function tickText(value: number, unit: string): string {
  const figure = figureOf(value, unit)
  return figure.unit === unit ? figure.number : `${figure.number} ${figure.unit}`
}

/** Splits a curve into its unbroken parts. */
function runsOf(samples: readonly LoadSample[], curve: Curve): { at: number; value: number }[][] {
  const runs: { at: number; value: number }[][] = []
  for (const [i, { at, [curve]: value }] of samples.entries()) {
    if (value === null) continue
    const before = samples[i - 1]
    if (!before || before[curve] === null || at - before.at > GAP_MS) runs.push([])
    runs.at(-1)?.push({ at, value })
  }
  return runs
}
