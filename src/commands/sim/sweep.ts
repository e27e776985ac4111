/**
 * `musig sim sweep`: runs many simulations, each with faults derived from its seed, in one process
 * per core, and prints the aggregated results.
 */
import { spawn } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { createInterface } from 'node:readline'
import { setImmediate } from 'node:timers/promises'
import { Flags } from '@oclif/core'
import { MusigError } from '../../lib/base/errors.js'
import { boundsOf, parseTolerance } from '../../lib/protocol/model/manifest.js'
import { type Scenario, USER_SCENARIO, validateScenario } from '../../lib/simulator/scenario.js'
import { checkSeeds, flagDefinition, SETTINGS, scenarioFrom } from '../../lib/simulator/scenario-flags.js'
import { SweepAggregator, type SweepResult, scenarioForSeed } from '../../lib/simulator/seed-sweep.js'
import { type RunResult, simulate } from '../../lib/simulator/simulate.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { settingFlags } from '../../lib/tools/cli/flags-from-settings.js'

/**
 * The settings that the user chooses. A sweep derives the others from each seed or leaves their
 * defaults.
 */
const FIXED_SETTINGS = SETTINGS.filter(({ name }) =>
  [
    'n',
    'txs',
    'order',
    'priority',
    'tolerance',
    'deltaMs',
    'liars',
    'lie',
    'peers',
    'confirm',
    'limitMs',
    'regions',
    'regionMs',
  ].includes(name),
)

/**
 * The seeds that one process runs: `first`, `first + step`, and so on, up to but excluding `end`.
 */
interface SeedRange {
  first: number
  end: number
  step: number
}

export default class SimSweep extends MusigCommand {
  static override summary = 'Run the protocol in the simulator with many seeds and many kinds of faults.'
  static override description =
    'Each seed determines the delays, contention and faults of its run: permanent crashes that leave at least a quorum running (also of signers that have proposed a batch), restarts, lost messages, and cut or slow links. The command prints a summary and, for each failure, the command that replays it. It exits with code 1 if a run was unsafe or stuck. See docs/simulator.md.'
  static override examples = [
    '<%= config.bin %> sim sweep -n 7 --seeds 2000',
    '<%= config.bin %> sim sweep -n 13 --seeds 500 --first 10000 --json',
  ]
  static override flags = {
    seeds: Flags.integer({ description: 'Number of runs.', min: 1, default: 2000 }),
    first: Flags.integer({ description: 'The first seed.', min: 0, default: 1 }),
    crashes: Flags.integer({
      description:
        'Maximum number of signers that crash permanently in one run (default: the number of signers minus the quorum size).',
      min: 0,
    }),
    ...settingFlags(FIXED_SETTINGS.map(flagDefinition)),
    workers: Flags.integer({ description: 'Number of processes (default: one per core).', min: 1, max: 64 }),
    share: Flags.string({ hidden: true, description: 'Run FIRST:END:STEP and print each result as a line of JSON.' }),
  }

  async run(): Promise<SweepResult | undefined> {
    const { flags } = await this.parse(SimSweep)
    const base = scenarioFrom(USER_SCENARIO, flags)
    const bounds = boundsOf(Math.max(1, base.n), parseTolerance(base.tolerance))
    validateScenario(base, bounds)
    const { crashBound } = bounds
    const crashes = flags.crashes ?? crashBound
    if (crashes > crashBound)
      throw new MusigError(
        'BAD_INPUT',
        `--crashes ${crashes} is more than n − q = ${crashBound}, the number of signers that can crash while a quorum remains`,
      )
    checkSeeds(flags.first, flags.seeds)
    if (flags.share !== undefined) return this.runSeedRange(base, crashes, parseSeedRange(flags.share))
    const sum = new SweepAggregator(base.n, flags.first)
    const workers = Math.min(flags.workers ?? availableParallelism(), flags.seeds)
    const title = `${flags.seeds} runs of ${base.n} signers`
    const run = async (reportProgress: (detail: string) => void) => {
      const add = (result: RunResult) => {
        sum.add(result)
        if (sum.runs % 20 === 0) reportProgress(`${sum.runs} of ${flags.seeds} runs, ${sum.failures} failed`)
      }
      await this.interruptible((signal) => this.runAll(base, crashes, flags.first, flags.seeds, workers, add, signal))
    }
    await this.steps([{ title, run }])
    const { result } = sum
    if (!result.safe || !result.live) this.markCheckFailed()
    this.show(result)
    return result
  }

  private async runAll(
    base: Scenario,
    crashes: number,
    first: number,
    seeds: number,
    workers: number,
    add: (result: RunResult) => void,
    signal: AbortSignal,
  ) {
    const shares = Array.from(
      { length: workers },
      (_, i): SeedRange => ({ first: first + i, end: first + seeds, step: workers }),
    )
    if (workers > 1) {
      await Promise.all(shares.map((share) => this.runInChildProcess(share, add, signal)))
      return
    }
    for (const share of shares) await simulateSeeds(base, crashes, share, add, signal)
  }

  /** Runs a range of seeds in a child process, by starting this command again with `--share`. */
  private async runInChildProcess(
    share: SeedRange,
    add: (result: RunResult) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const own = process.argv.slice(1)
    const flags = own.slice(1).filter((arg) => arg !== '--json')
    const args = [...process.execArgv, own[0] ?? '', ...flags, '--share', `${share.first}:${share.end}:${share.step}`]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'], signal })
    const ended = new Promise<number | null>((resolve, reject) => {
      child.on('error', reject).on('close', resolve)
    })
    const read = async () => {
      for await (const line of createInterface({ input: child.stdout })) add(JSON.parse(line) as RunResult)
    }
    // Await both together, because an aborted child rejects while its output is still being read.
    const [code] = await Promise.all([ended, read()])
    if (code !== 0) throw new MusigError('INTERNAL', `a process of the sweep ended with exit code ${code}`)
  }

  private async runSeedRange(base: Scenario, crashes: number, share: SeedRange): Promise<undefined> {
    const never = new AbortController().signal
    await simulateSeeds(base, crashes, share, (result) => this.logJsonLine(result), never)
    return undefined
  }

  private show(result: SweepResult): void {
    const { verdicts, batches, fastShare, latency, perSigner, failures, unknown, faults } = result
    this.table(
      ['held', 'unsafe', 'stuck', 'unknown', 'batches', 'fast', 'phase 3', 'recovered', 'faults'],
      [
        [
          verdicts.ok,
          verdicts.unsafe,
          verdicts.stuck,
          verdicts.unknown,
          batches.executed,
          batches.fast,
          batches.slow,
          batches.recovered,
          faults,
        ],
      ],
    )
    if (this.jsonEnabled()) return
    this.log('')
    this.log(
      `fast ${Math.round(fastShare * 100)} %, latency ${Math.round(latency.ms)} ms (median of medians), ${Math.round(latency.p95Ms)} ms (95 %)`,
    )
    this.log(
      `per signer and run: ${Math.round(perSigner.messages)} messages, ${Math.round(perSigner.signatures)} signatures, ${Math.round(perSigner.verifications)} verifications`,
    )
    for (const { verdict, violations, command } of failures) {
      this.log()
      this.log(`${verdict}: ${command}`)
      for (const { id, text } of violations.slice(0, 5)) this.log(`  ${id}  ${text}`)
    }
    if (unknown) {
      this.log()
      this.log(`unknown: ${unknown.command}`)
    }
    for (const text of unknown?.reasons ?? []) this.log(`  inconclusive: ${text}`)
  }
}

async function simulateSeeds(
  base: Scenario,
  crashes: number,
  { first, end, step }: SeedRange,
  add: (result: RunResult) => void,
  signal: AbortSignal,
): Promise<void> {
  for (let seed = first; seed < end; seed += step) {
    add(simulate(scenarioForSeed({ base, crashes }, seed), { countBytes: false }))
    // Yield to the event loop, so that Ctrl-C is handled.
    await setImmediate()
    signal.throwIfAborted()
  }
}

function parseSeedRange(text: string): SeedRange {
  const [first = Number.NaN, end = Number.NaN, step = Number.NaN] = text.split(':').map(Number)
  if (![first, end, step].every(Number.isSafeInteger) || step < 1)
    throw new MusigError('BAD_INPUT', `--share “${text}” is not a seed range of the form FIRST:END:STEP`)
  return { first, end, step }
}
