/** Repeats a scenario for several cluster sizes, topologies and seeds, and summarizes the seeds of each. */
import { MusigError } from '../../base/errors.js'
import { boundsOf, parseTolerance } from '../../protocol/model/manifest.js'
import { quantile } from '../quantile.js'
import { type Scenario, type Topology, USER_SCENARIO, validateScenario, withImpliedTimeBound } from '../scenario.js'
import { changedFlags } from '../scenario-flags.js'
import { FIGURES, type Figure, LOAD_FIGURES, type Measurement, type UnmeasuredRun } from './measure-run.js'

/** One transaction in an idle cluster. Further ones do not conflict, because the mesh could not order them. */
export const SCALE_SCENARIO: Scenario = { ...USER_SCENARIO, txs: 1, contention: 0 }

/** The runs of a comparison. They replace the size, the topology and the seed of `base`. */
export interface ScalePlan {
  base: Scenario
  sizes: readonly number[]
  topologies: readonly Topology[]
  /** The number of runs of each size and topology, whose seeds count up from `first`. */
  seeds: number
  first: number
}

/** How a figure varies over the seeds. */
export interface Spread {
  median: number
  min: number
  max: number
}

/** The result of one size and topology. */
export interface ScaleRow {
  n: number
  topology: Topology
  /** The number of runs that gave figures. */
  runs: number
  figures: Partial<Record<Figure, Spread>>
  /** A run that gave no figures, and the gravest if there are several. */
  leftOut: UnmeasuredRun | null
}

export interface ScaleResult {
  /** The command that repeats the comparison. */
  command: string
  seeds: number
  first: number
  /** What the costs are counted for. */
  per: 'transaction' | 'batch'
  rows: ScaleRow[]
}

const GRAVITY: Record<UnmeasuredRun['verdict'], number> = { unknown: 0, stuck: 1, unsafe: 2 }

/** Throws `BAD_INPUT` unless the settings suit every size and topology, so that no later row fails for them. */
export function validatePlan(plan: ScalePlan): void {
  if (plan.base.txs === 0 && plan.base.load === 0)
    throw new MusigError('BAD_INPUT', '--txs is 0, which leaves nothing to measure; give at least 1')
  for (const scenario of scenariosOf(plan))
    validateScenario(withImpliedTimeBound(scenario), boundsOf(scenario.n, parseTolerance(scenario.tolerance)))
}

/** Carries out a plan. `measure` gets one run at a time, the small clusters first. */
export async function compareSizes(
  plan: ScalePlan,
  measure: (scenario: Scenario) => Promise<Measurement>,
): Promise<ScaleResult> {
  const { base, seeds, first } = plan
  const rows: ScaleRow[] = []
  for (const scenario of scenariosOf(plan)) {
    const measurements: Measurement[] = []
    for (let seed = first; seed < first + seeds; seed++) measurements.push(await measure({ ...scenario, seed }))
    rows.push(rowOf(scenario, measurements))
  }
  return { command: commandOf(plan), seeds, first, per: base.load > 0 ? 'batch' : 'transaction', rows }
}

function scenariosOf({ base, sizes, topologies }: ScalePlan): Scenario[] {
  // The fanout is meant for the tree. If there is none, the validation refuses it.
  const fanoutOf = (topology: Topology) =>
    topology !== 'tree' && topologies.includes('tree') ? SCALE_SCENARIO.fanout : base.fanout
  return sizes.flatMap((n) => topologies.map((topology) => ({ ...base, n, topology, fanout: fanoutOf(topology) })))
}

function rowOf({ n, topology }: Scenario, measurements: readonly Measurement[]): ScaleRow {
  const measured = measurements.flatMap((one) => (one.type === 'measured' ? [one.figures] : []))
  const [leftOut = null] = measurements
    .flatMap((one) => (one.type === 'unmeasured' ? [one.run] : []))
    .sort((a, b) => GRAVITY[b.verdict] - GRAVITY[a.verdict])
  const figures: ScaleRow['figures'] = {}
  for (const figure of [...FIGURES, ...LOAD_FIGURES]) {
    const values = measured.flatMap((one) => one[figure] ?? [])
    if (values.length > 0) figures[figure] = spreadOf(values)
  }
  return { n, topology, runs: measured.length, figures, leftOut }
}

function spreadOf(values: readonly number[]): Spread {
  // Of an even number of values, `quantile` takes the lower middle one, which for two seeds is the minimum.
  const upperMiddle = -quantile(
    values.map((value) => -value),
    0.5,
  )
  return { median: (quantile(values, 0.5) + upperMiddle) / 2, min: quantile(values, 0), max: quantile(values, 1) }
}

function commandOf({ base, sizes, topologies, seeds, first }: ScalePlan): string {
  return [
    `musig sim scale -n ${sizes.join(',')} --topology ${topologies.join(',')} --seeds ${seeds}`,
    ...(first === 1 ? [] : [`--first ${first}`]),
    ...changedFlags(base, SCALE_SCENARIO),
  ].join(' ')
}
