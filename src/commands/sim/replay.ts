/**
 * `musig sim replay`: replays a simulated run from its seed or its trace file, and lists its steps.
 */
import { once } from 'node:events'
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { readJsonText } from '../../lib/base/text-decoding.js'
import {
  formatTraceLine,
  headerLine,
  scenarioOf,
  type TraceLine,
  traceText,
} from '../../lib/simulator/format-event-trace.js'
import type { History } from '../../lib/simulator/history-of-simulated-run.js'
import { checkPlayable, formatFragment } from '../../lib/simulator/playground/shareable-simulation-url.js'
import { type FinalOrder, finalOrder } from '../../lib/simulator/read-final-order.js'
import { USER_SCENARIO } from '../../lib/simulator/scenario.js'
import { flagDefinition, SETTINGS, scenarioFrom } from '../../lib/simulator/scenario-flags.js'
import { type RunResult, simulate } from '../../lib/simulator/simulate.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { settingFlags } from '../../lib/tools/cli/flags-from-settings.js'
import { fileArg } from '../../lib/tools/cli/path-flags.js'
import { nameOf, readTextInput } from '../../lib/tools/cli/read-input.js'
import { Explorer } from '../../lib/tools/explorer/explorer-server.js'

export default class SimReplay extends MusigCommand {
  static override summary = 'Replay a simulated run and list its steps.'
  static override description =
    'Pass a seed with the settings of the run, as sim run and sim sweep print them, or a trace file written by sim run --trace. For a trace file, the command repeats the run and warns if it differs from the file. See docs/simulator.md.'
  static override examples = [
    '<%= config.bin %> sim replay 42 --crashes 1 --signer 3',
    '<%= config.bin %> sim replay run.jsonl',
    '<%= config.bin %> sim replay 42 --crashes 1 --explorer',
  ]
  static override args = { run: fileArg({ description: 'A seed, or a trace file.', required: true }) }
  static override flags = {
    ...settingFlags(SETTINGS.map(flagDefinition)),
    bls: Flags.string({ description: 'BLS signature backend. [default: fake]', options: ['fake', 'noble', 'blst'] }),
    explorer: Flags.boolean({
      description: 'Open the run in the browser, where you can step through it and change it.',
    }),
    signer: Flags.integer({ description: 'List only the steps of this signer.', min: 0, helpValue: 'I' }),
  }

  async run(): Promise<object> {
    const { args, flags } = await this.parse(SimReplay)
    const recorded = /^\d{1,15}$/.test(args.run) ? undefined : await readTrace(args.run)
    const given = ['bls', ...SETTINGS.map((setting) => flagDefinition(setting).flag)].find((flag) => flag in flags)
    if (recorded && given !== undefined)
      throw new MusigError(
        'BAD_INPUT',
        `the trace ${args.run} contains its own settings; use --${given} only with a seed`,
      )
    const { scenario, bls } = recorded ?? {
      scenario: { ...scenarioFrom(USER_SCENARIO, flags), seed: Number(args.run) },
      bls: flags.bls,
    }
    if (flags.explorer) {
      if (bls === 'noble' || bls === 'blst')
        throw new MusigError(
          'BAD_INPUT',
          `cannot open a run with --bls ${bls} in the browser: the page uses fake signatures, which give a different run`,
        )
      checkPlayable(scenario)
      return this.play(this.home(flags), formatFragment({ scenario, acts: [] }))
    }
    const crypto = bls === 'noble' || bls === 'blst' ? { crypto: loadCrypto(bls) } : {}
    const steps: TraceLine[] = [headerLine(scenario, crypto.crypto?.bls.name)]
    let order: FinalOrder | null = null
    const history = (runHistory: History) => {
      if (this.jsonEnabled()) order = finalOrder(runHistory)
    }
    const result = simulate(scenario, { ...crypto, history, trace: (line) => steps.push(line) })
    if (result.safe === false || result.live === false) this.markCheckFailed()
    const shown = steps.filter(({ signer }) => flags.signer === undefined || signer === null || signer === flags.signer)
    if (!this.jsonEnabled()) for (const line of shown.slice(1)) this.logVerbatim(formatTraceLine(line))
    const differs = recorded && firstDifference(recorded.lines, steps)
    if (differs !== undefined)
      this.warn(`the replayed run does not match the trace ${args.run}: line ${differs + 1} differs`)
    this.showEnd(result)
    return { ...result, order, steps: shown }
  }

  /** Serves the play page until Ctrl-C, and opens it in the browser at the URL of a run. */
  private async play(home: string, address: string): Promise<object> {
    const explorer = new Explorer({ home, cluster: 'default' }, loadCrypto())
    return this.interruptible(async (signal) => {
      const url = `${await explorer.listenToPlay()}play#${address}`
      if (!this.jsonEnabled()) this.log(url)
      this.note('Press Ctrl-C to stop.')
      await explorer.show(url)
      if (!signal.aborted) await once(signal, 'abort')
      return { url }
    }).finally(() => explorer.close())
  }

  private showEnd({ verdict, violations, unknown, command }: RunResult): void {
    if (this.jsonEnabled()) return
    this.log('')
    for (const { id, text } of violations) this.log(`${id}  ${text}`)
    for (const text of unknown) this.log(`inconclusive: ${text}`)
    this.log(`${verdict}: ${command}`)
  }
}

async function readTrace(file: string): Promise<NonNullable<ReturnType<typeof scenarioOf>> & { lines: string[] }> {
  const lines = (await readTextInput(file)).split('\n').filter((line) => line !== '')
  const run = scenarioOf(readJsonText(lines[0] ?? '', nameOf(file)) as TraceLine)
  if (!run)
    throw new MusigError('BAD_INPUT', `${nameOf(file)} is neither a seed nor a trace: its first line has no scenario`)
  return { ...run, lines }
}

/**
 * Returns the index of the first line in which a trace and a run differ, or undefined if they
 * match. The first line is the input of the run, and lacks settings that are newer than the trace.
 */
function firstDifference(lines: readonly string[], steps: readonly TraceLine[]): number | undefined {
  const at = steps.findIndex((step, i) => i > 0 && traceText(step) !== lines[i])
  if (at >= 0) return at
  return lines.length === steps.length ? undefined : steps.length
}
