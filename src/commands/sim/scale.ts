/** `musig sim scale`: simulates clusters of several sizes, and prints their latency, messages and bytes. */
import { resolve } from 'node:path'
import { Flags } from '@oclif/core'
import { MusigError, present } from '../../lib/base/errors.js'
import { excerpt } from '../../lib/base/normalize-user-input.js'
import { count } from '../../lib/inspect/drawing/terminal-formatting.js'
import { LIMITS } from '../../lib/protocol/model/protocol-limits.js'
import {
  compareSizes,
  SCALE_SCENARIO,
  type ScalePlan,
  type ScaleResult,
  validatePlan,
} from '../../lib/simulator/scale/compare-sizes.js'
import { scaleSvg } from '../../lib/simulator/scale/comparison-chart-svg.js'
import {
  describeLeftOut,
  describeModel,
  describeSeeds,
  scaleCsv,
  scaleTables,
} from '../../lib/simulator/scale/format-comparison.js'
import { TOPOLOGIES, type Topology } from '../../lib/simulator/scenario.js'
import { checkSeeds, flagDefinition, SETTINGS, scenarioFrom } from '../../lib/simulator/scenario-flags.js'
import { fileIdentity } from '../../lib/system/same-file.js'
import { withSimulationThread } from '../../lib/tools/bench/simulation-thread.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { settingFlags } from '../../lib/tools/cli/flags-from-settings.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'
import type { Step } from '../../lib/tools/cli/progress-display.js'

/** The settings that are the same in all runs. */
const SHARED_SETTINGS = SETTINGS.filter(({ name }) => name !== 'n' && name !== 'topology')
/** Without a terminal, a run is announced only from this size on, where it takes seconds. */
const SLOW_SIGNERS = 200

export default class SimScale extends MusigCommand {
  static override summary = 'Compare latency, messages and bytes for several cluster sizes in the simulator.'
  static override description =
    'By default, each run orders one transaction in an idle cluster. Times are virtual, so the same flags give the same figures on every machine. Each figure is the median over the seeds, with its spread. With --load, a second table shows the throughput. The command exits with code 1 if a run was unsafe or stuck. See docs/simulator.md.'
  static override examples = [
    '<%= config.bin %> sim scale',
    '<%= config.bin %> sim scale -n 7,31,127 --topology tree,star --seeds 5',
    '<%= config.bin %> sim scale --topology tree,star,mesh --svg scale.svg --csv scale.csv',
    '<%= config.bin %> sim scale -n 16,64 --tolerance 1/3 --fanout auto --load 4 --bandwidth 100',
  ]
  static override flags = {
    n: Flags.string({
      char: 'n',
      description: 'The numbers of signers, with commas.',
      default: '7,31,127',
      helpValue: 'N,N…',
    }),
    topology: Flags.string({
      description: `The topologies, with commas: ${TOPOLOGIES.join(', ')}.`,
      default: 'tree,star',
      helpValue: 'NAME,NAME…',
    }),
    seeds: Flags.integer({ description: 'Number of runs for each size and topology.', min: 1, default: 3 }),
    first: Flags.integer({ description: 'The seed of the first of these runs.', min: 0, default: 1 }),
    csv: fileFlag({ description: 'Write the figures to this CSV file, - for stdout.' }),
    svg: fileFlag({ description: 'Write a chart to this SVG file, - for stdout.' }),
    ...settingFlags(
      SHARED_SETTINGS.map((setting) => ({ ...flagDefinition(setting), usual: SCALE_SCENARIO[setting.name] })),
    ),
  }

  async run(): Promise<ScaleResult> {
    const { flags } = await this.parse(SimScale)
    const { n, topology, seeds, first, csv, svg, ...settings } = flags
    const base = scenarioFrom(SCALE_SCENARIO, settings)
    const plan = { base, sizes: parseSizes(n), topologies: parseTopologies(topology), seeds, first }
    checkSeeds(first, seeds)
    validatePlan(plan)
    await this.checkOutputs(csv, svg)
    const result = await this.measure(plan)
    if (result.rows.some(({ leftOut }) => leftOut && leftOut.verdict !== 'unknown')) this.markCheckFailed()
    const isDocumentPrinted = csv === '-' || svg === '-'
    if (!isDocumentPrinted) this.show(plan, result)
    this.showLeftOut(result, (line) => (isDocumentPrinted ? this.note(line) : this.log(line)))
    if (csv !== undefined) this.save('table', csv, scaleCsv(result))
    if (svg !== undefined) this.save('chart', svg, scaleSvg(plan, result))
    return result
  }

  private async checkOutputs(csv: string | undefined, svg: string | undefined): Promise<void> {
    const printed = [csv === '-' && '--csv', svg === '-' && '--svg', this.jsonEnabled() && '--json'].filter(Boolean)
    if (printed.length > 1)
      throw new MusigError(
        'BAD_INPUT',
        `${printed[0]} and ${printed[1]} cannot both go to stdout; give a file name for ${printed[0]}`,
      )
    if (csv && svg && (await fileIdentity(resolve(csv))) === (await fileIdentity(resolve(svg))))
      throw new MusigError('BAD_INPUT', `--csv and --svg both name ${svg}; give each its own file`)
  }

  private async measure(plan: ScalePlan): Promise<ScaleResult> {
    const total = plan.sizes.length * plan.topologies.length * plan.seeds
    let started = 0
    let result: ScaleResult | undefined
    const run: Step['run'] = async (report) => {
      result = await this.interruptible((signal) =>
        withSimulationThread(signal, (measure) =>
          compareSizes(plan, (scenario) => {
            const { n, topology, seed } = scenario
            report(
              `run ${++started} of ${total}: ${topology} of ${count(n, 'signer')}, seed ${seed}`,
              n >= SLOW_SIGNERS,
            )
            return measure(scenario)
          }),
        ),
      )
    }
    await this.steps([{ title: `${count(total, 'run')} of up to ${count(Math.max(...plan.sizes), 'signer')}`, run }])
    return present(result, 'the result of the runs')
  }

  private show(plan: ScalePlan, result: ScaleResult): void {
    for (const { head, rows, spare, notes } of scaleTables(plan, result)) {
      this.table(head, rows, { spare })
      this.log()
      for (const note of notes) this.log(note)
      this.log()
    }
    this.log(describeSeeds(plan, '± is the largest deviation from it'))
    for (const note of describeModel(plan)) this.log(note)
  }

  private showLeftOut(result: ScaleResult, print: (line: string) => void): void {
    for (const line of describeLeftOut(result)) print(line)
    for (const { verdict, reasons, command } of result.rows.flatMap(({ leftOut }) => leftOut ?? [])) {
      print('')
      print(`${verdict}: ${command}`)
      for (const reason of reasons.slice(0, 5)) print(`  ${reason}`)
    }
  }

  /** A write error is only a warning, so that the other outputs of a long measurement are not lost. */
  private save(name: string, file: string, text: string): void {
    try {
      this.saveDocument(name, file, text)
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      this.warn(error.message)
      process.exitCode ||= error.exitCode
    }
  }
}

function wordsOf(list: string): string[] {
  return list.split(',').map((word) => word.trim())
}

/** Returns the sizes in ascending order, and each once. Throws `BAD_INPUT`. */
function parseSizes(list: string): number[] {
  const sizes = wordsOf(list).map((word) => {
    const n = /^\d+$/.test(word) ? Number(word) : 0
    if (n >= 1 && n <= LIMITS.signers) return n
    throw new MusigError(
      'BAD_INPUT',
      `-n has “${excerpt(word)}”; give whole numbers from 1 to ${LIMITS.signers} with commas, as in 7,31,127`,
    )
  })
  return [...new Set(sizes)].sort((a, b) => a - b)
}

/** Returns each topology once. Throws `BAD_INPUT`. */
function parseTopologies(list: string): Topology[] {
  const topologies = wordsOf(list).map((word) => {
    const topology = TOPOLOGIES.find((name) => name === word)
    if (topology) return topology
    throw new MusigError(
      'BAD_INPUT',
      `--topology has “${excerpt(word)}”; give one or more of ${TOPOLOGIES.join(', ')} with commas, as in tree,star`,
    )
  })
  return [...new Set(topologies)]
}
