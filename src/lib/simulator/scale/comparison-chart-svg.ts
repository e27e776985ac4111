/** Draws a comparison of cluster sizes, with a panel for each figure and a line for each topology. */
import { linearMarks, lineChartSvg, logarithmicMarks, type Panel } from '../../inspect/drawing/line-chart-svg.js'
import type { ScalePlan, ScaleResult } from './compare-sizes.js'
import { describeLeftOut, describeLoad, describeModel, describeSeeds, unitOf } from './format-comparison.js'
import type { Figure } from './measure-run.js'

/** Returns a self-contained SVG. */
export function scaleSvg(plan: ScalePlan, result: ScaleResult): string {
  /** The figures in `sharing` have the same vertical axis, so that their panels can be compared. */
  const panel = (title: string, figure: Figure, marksOf: typeof linearMarks, sharing = [figure]): Panel => {
    const spreads = result.rows.flatMap(({ figures }) => sharing.flatMap((one) => figures[one] ?? []))
    const points = result.rows.flatMap(({ n, topology, figures }) => {
      const spread = figures[figure]
      return spread ? [{ series: topology, n, value: spread.median, range: spread }] : []
    })
    return { title, marks: marksOf(spreads.flatMap(({ min, max }) => [min, max])), points }
  }
  const times: Figure[] = ['latencyVirtualMs', 'everywhereVirtualMs']
  const messages: Figure[] = ['messagesPerSigner', 'messagesOfBusiest']
  const bytes: Figure[] = ['bytesPerSigner', 'bytesOfBusiest']
  const panels = [
    [
      panel('latency, virtual ms', 'latencyVirtualMs', linearMarks, times),
      panel('messages of an average signer', 'messagesPerSigner', logarithmicMarks, messages),
      panel('bytes of an average signer', 'bytesPerSigner', logarithmicMarks, bytes),
    ],
    [
      panel('latency everywhere, virtual ms', 'everywhereVirtualMs', linearMarks, times),
      panel('messages of the busiest signer', 'messagesOfBusiest', logarithmicMarks, messages),
      panel('bytes of the busiest signer', 'bytesOfBusiest', logarithmicMarks, bytes),
    ],
  ]
  const isLoaded = plan.base.load > 0
  if (isLoaded)
    panels.push([
      panel('transactions per virtual second', 'txsPerSecond', linearMarks),
      panel('busiest core, %', 'cpuPercent', linearMarks),
      panel('busiest uplink, Mbit/s', 'uplinkMbit', linearMarks),
    ])
  return lineChartSvg({
    title: `Simulated latency, and what a signer sends, for each ${unitOf(plan)}`,
    description: `Latency, messages and bytes of the ${plan.topologies.join(', ')} among ${plan.sizes.join(', ')} signers.`,
    series: plan.topologies,
    panels,
    notes: [
      'Latency ends when the signer that received a transaction has executed it, and “everywhere” when all honest signers have.',
      'An axis is logarithmic unless it starts at 0.',
      describeSeeds(plan, 'a vertical bar runs from the lowest to the highest'),
      ...describeLeftOut(result),
      ...(isLoaded ? [describeLoad(plan)] : []),
      ...describeModel(plan),
      result.command,
    ],
  })
}
