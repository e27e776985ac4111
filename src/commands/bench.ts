/**
 * `musig bench`: measures the throughput and latency of a cluster, and compares them with the
 * hardware limits of this machine.
 */

import { Flags, type Interfaces, Parser } from '@oclif/core'
import { MusigError } from '../lib/base/errors.js'
import { MACHINE_NAMES } from '../lib/protocol/machines/built-in-machines.js'
import { LIMITS } from '../lib/protocol/model/protocol-limits.js'
import { type BenchResult, type BenchTarget, bench, openBenchTarget } from '../lib/tools/bench/benchmark.js'
import { BENCH_DEFAULTS, BENCH_LIMITS, type RequestedBenchSettings } from '../lib/tools/bench/benchmark-settings.js'
import { benchRows } from '../lib/tools/bench/format-benchmark-results.js'
import { RAMP_HEAD, rampRows, rampSentences } from '../lib/tools/bench/format-saturation-results.js'
import { benchSvg } from '../lib/tools/bench/latency-chart-svg.js'
import { type RampResult, ramp } from '../lib/tools/bench/saturation-benchmark.js'
import { rampSvg } from '../lib/tools/bench/saturation-chart-svg.js'
import { withTemporaryCluster } from '../lib/tools/bench/temporary-cluster.js'
import { importWorkload } from '../lib/tools/bench/workload-module.js'
import { clusterFlag, MusigCommand } from '../lib/tools/cli/base-command.js'
import { shareFlag } from '../lib/tools/cli/flags-from-settings.js'
import { initialValuesOf } from '../lib/tools/cli/initial-values-flag.js'
import { orderFlag } from '../lib/tools/cli/order-flag.js'
import { fileFlag } from '../lib/tools/cli/path-flags.js'
import { retentionFlag } from '../lib/tools/cli/retention-flag.js'
import { allowUnsandboxedFlag, machineOf } from '../lib/tools/cli/state-machine-flag.js'
import { toleranceFlag } from '../lib/tools/cli/tolerance-flag.js'
import { verifyFlag } from '../lib/tools/cli/transaction-flags.js'
import { writeOutput } from '../lib/tools/cli/write-output-file.js'
import { ClusterFolder } from '../lib/tools/cluster/cluster-folder.js'
import { LOCAL_DELTA_MS } from '../lib/tools/cluster/default-timeouts.js'
import { DEFAULTS } from '../lib/tools/cluster/local/start-cluster.js'
import { refuseRunningCopy } from '../lib/tools/cluster/running-copy.js'
import { publicKeyFinder, withInitialValues } from '../lib/tools/cluster/state-export/initial-values.js'

/** A numeric flag between 0 and a maximum. With `isAboveZero`, the value 0 is not allowed. */
const number = Flags.custom<number, { most: number; isAboveZero?: boolean }>({
  parse: async (input, _context, { most: max, isAboveZero = false }) => {
    const value = Number(input)
    if (input.trim() === '' || !(value >= 0 && value <= max) || (isAboveZero && value === 0))
      throw new MusigError(
        'BAD_INPUT',
        `“${input}” is not a number ${isAboveZero ? 'above 0, up to' : 'from 0 to'} ${max}`,
      )
    return value
  },
})

type Result = BenchResult | RampResult

export default class Bench extends MusigCommand {
  static override summary = 'Measure the throughput and latency of a cluster.'
  static override description =
    'Measures the named cluster, which keeps the benchmark’s transactions. With -n, it measures a temporary cluster and removes it afterwards. The benchmark warms up, measures, and also reports the hardware limits of this machine, whose cores the clients and signers share. It names the signers that do not respond at its start, and measures without them. See docs/building/testing.md.'
  static override examples = [
    '<%= config.bin %> bench -n 4',
    '<%= config.bin %> bench -n 4 --machine dist/machine.js --workload workload.js',
    '<%= config.bin %> bench -n 7 --clients 256 --group 16 --conflicts 0.1',
    '<%= config.bin %> bench --cluster default --rate 200 --svg latency.svg',
    '<%= config.bin %> bench -n 4 --machine documents --seconds 30 --json',
    '<%= config.bin %> bench -n 7 --batch-size 1 --clients 32',
    '<%= config.bin %> bench -n 4 --order fair',
    '<%= config.bin %> bench -n 4 --ramp --seconds 5 --svg ramp.svg',
  ]
  static override flags = {
    ...clusterFlag,
    count: Flags.integer({
      char: 'n',
      description: 'Measure a temporary cluster with this number of signers.',
      min: 1,
      max: LIMITS.signers,
      helpValue: 'N',
      exclusive: ['cluster'],
    }),
    machine: Flags.string({
      description: `The state machine of the temporary cluster: a built-in one, or the file of your own (default: ${DEFAULTS.machine}).`,
      helpValue: `${MACHINE_NAMES.join('|')}|FILE`,
      dependsOn: ['count'],
    }),
    ...allowUnsandboxedFlag,
    workload: fileFlag({
      description:
        'A JavaScript module that produces the transactions. It exports “transaction(index)”, which returns { payload, deps, secretKey }, and optionally “setup(client)”. It runs outside the sandbox.',
      exclusive: ['payload', 'keys', 'conflicts', 'hot-keys', 'zipf', 'seed'],
    }),
    'initial-values': fileFlag({
      description: 'The values with which the temporary cluster starts, as in “cluster up”.',
      dependsOn: ['count'],
    }),
    retention: retentionFlag({
      description: 'How long the temporary cluster keeps history, as in “cluster up” (default: off).',
      dependsOn: ['count'],
    }),
    pack: Flags.integer({
      description:
        'Signers per process in the temporary cluster (default: 1 for up to 8 signers; up to 64 signers get one process per core, and more share one process).',
      min: 1,
      max: LIMITS.signers,
      helpValue: 'K',
      dependsOn: ['count'],
    }),
    tolerance: toleranceFlag({
      description: 'The tolerance of the temporary cluster, with the same default as in “cluster up”.',
      dependsOn: ['count'],
    }),
    delta: Flags.integer({
      description: `The delay bound Δ of the temporary cluster in milliseconds; 0 turns the synchrony guard off, and the tolerance 1/3 allows no other value (default: ${LOCAL_DELTA_MS} with any other tolerance).`,
      min: 0,
      max: 60_000,
      helpValue: 'MS',
      dependsOn: ['count'],
    }),
    'batch-size': Flags.integer({
      description: `The maximum number of transactions in a batch; 1 orders each transaction separately (default: ${DEFAULTS.batchSize}).`,
      min: 1,
      max: DEFAULTS.batchSize,
      helpValue: 'K',
      dependsOn: ['count'],
    }),
    order: orderFlag({
      description:
        'How the temporary cluster orders transactions. In a fair cluster, the benchmark sends each request to all signers, as clients do (default: default).',
      dependsOn: ['count'],
    }),
    seconds: number({
      description: 'The duration of the measurement, in seconds.',
      default: BENCH_DEFAULTS.seconds,
      most: BENCH_LIMITS.seconds,
      isAboveZero: true,
      helpValue: 'S',
    }),
    'warm-up': number({
      description: 'The duration of the warm-up before the measurement, in seconds.',
      default: BENCH_DEFAULTS.warmUp,
      most: BENCH_LIMITS.seconds,
      helpValue: 'S',
    }),
    clients: Flags.integer({
      description: 'The number of closed-loop clients. Each sends its next request when it gets a response.',
      default: BENCH_DEFAULTS.clients,
      min: 1,
      max: BENCH_LIMITS.clients,
      helpValue: 'C',
    }),
    rate: number({
      description:
        'Use an open loop that sends this many transactions per second without waiting for responses. Latency counts from the scheduled send time.',
      most: BENCH_LIMITS.rate,
      isAboveZero: true,
      helpValue: 'R',
    }),
    ramp: Flags.boolean({
      description:
        'Find the saturation point. The number of clients doubles after each interval of --seconds, until throughput grows by less than 5 %. The benchmark then sends at a fixed rate of 70 % of that throughput.',
      exclusive: ['rate', 'clients'],
    }),
    group: Flags.integer({
      description: 'The number of transactions per request.',
      default: BENCH_DEFAULTS.group,
      min: 1,
      max: BENCH_LIMITS.group,
      helpValue: 'G',
    }),
    payload: Flags.integer({
      description: 'The payload size in bytes. It does not apply to ledger transfers.',
      default: BENCH_DEFAULTS.payload,
      min: 1,
      max: BENCH_LIMITS.payload,
      helpValue: 'BYTES',
    }),
    keys: Flags.integer({
      description:
        'The number of dependency keys per transaction. A transaction uses either only hot (shared) keys or no hot key. Applies to the append state machine and to your own.',
      default: BENCH_DEFAULTS.keys,
      min: 1,
      max: BENCH_LIMITS.keys,
      helpValue: 'K',
    }),
    conflicts: shareFlag({
      description: 'The fraction of transactions that use hot keys, from 0 to 1.',
      default: BENCH_DEFAULTS.conflicts,
      helpValue: 'SHARE',
    }),
    'hot-keys': Flags.integer({
      description: 'The number of hot keys, on which transactions conflict.',
      default: BENCH_DEFAULTS.hotKeys,
      min: 1,
      max: BENCH_LIMITS.hotKeys,
      helpValue: 'K',
    }),
    zipf: number({
      description: 'The skew in choosing hot keys: 0 is uniform, 1 follows Zipf’s law.',
      default: BENCH_DEFAULTS.zipf,
      most: BENCH_LIMITS.zipf,
      helpValue: 'S',
    }),
    entries: Flags.integer({
      description: 'The number of running signers that transactions are submitted to (default: all).',
      min: 1,
      max: LIMITS.signers,
      helpValue: 'K',
    }),
    seed: Flags.string({ description: 'The seed for the random choice of hot keys.', default: 'bench' }),
    ...verifyFlag,
    svg: fileFlag({
      description:
        'Write a latency chart to this SVG file, - for stdout. With --ramp, the chart shows latency against throughput.',
    }),
  }

  async run(): Promise<Result> {
    const { flags } = await this.parse(Bench)
    const requestedSettings = settingsFrom(flags)
    if (flags.count === undefined) await refuseRunningCopy(new ClusterFolder(this.home(flags), flags.cluster))
    // A mistake in a file is reported before a cluster starts.
    if (flags.workload !== undefined) await importWorkload(flags.workload)
    const values = await initialValuesOf(
      flags['initial-values'],
      publicKeyFinder(() => this.homePath(flags)),
    )
    const result = await this.interruptible((signal) => {
      const measure = (home: string, cluster: string) =>
        this.measure(
          { ...openBenchTarget(home, cluster), verify: flags.verify },
          requestedSettings,
          flags.ramp ? ramp : bench,
          signal,
        )
      if (flags.count === undefined) return measure(this.home(flags), flags.cluster)
      const temporaryCluster = {
        n: flags.count,
        ...machineOf(flags.machine),
        allowUnsandboxed: flags['allow-unsandboxed'],
        retentionSeconds: flags.retention,
        pack: flags.pack,
        order: flags.order,
        tolerance: flags.tolerance,
        deltaMs: flags.delta,
        batchSize: flags['batch-size'],
      }
      return withInitialValues(values, temporaryCluster, (genesisFile) =>
        withTemporaryCluster(
          { ...temporaryCluster, genesisFile },
          { signal, show: (steps) => this.steps(steps), warn: (line) => this.warn(line) },
          measure,
        ),
      )
    })
    if (flags.svg !== undefined) this.save(flags.svg, 'steps' in result ? rampSvg(result) : benchSvg(result))
    if (flags.svg !== '-') this.show(result)
    return result.interrupted ? this.stopped(result) : result
  }

  private async measure(
    measured: BenchTarget,
    { entries = measured.manifest.n, ...settings }: RequestedBenchSettings,
    work: (...given: Parameters<typeof bench>) => Promise<Result>,
    signal: AbortSignal,
  ): Promise<Result> {
    const { n } = measured.manifest
    if (entries > n)
      throw new MusigError('BAD_INPUT', `--entries ${entries} is too large: the cluster has ${n} signers`)
    let result: Result | undefined
    await this.steps([
      {
        title: `Benchmark of ${n} signers`,
        run: async (onProgress) => {
          result = await work(measured, { ...settings, entries }, signal, onProgress)
        },
      },
    ])
    if (!result) throw new MusigError('INTERNAL', 'the benchmark ended without a result')
    return result
  }

  private show(result: Result): void {
    if (!('steps' in result)) return this.table(['', ''], benchRows(result))
    this.table(RAMP_HEAD, rampRows(result))
    for (const sentence of rampSentences(result)) this.log(sentence)
  }

  /**
   * Writes a chart to a file. A write error is only a warning, so that the results are still
   * printed.
   */
  private save(file: string, svg: string): void {
    try {
      writeOutput(file, svg)
    } catch (error) {
      if (!(error instanceof MusigError)) throw error
      this.warn(error.message)
      process.exitCode = error.exitCode
    }
  }
}

/** Parses benchmark settings from command-line arguments. Throws if a flag is invalid. */
export async function benchSettings(words: readonly string[]): Promise<RequestedBenchSettings> {
  return settingsFrom((await Parser.parse([...words], Bench)).flags)
}

function settingsFrom(flags: Interfaces.InferredFlags<typeof Bench.flags>): RequestedBenchSettings {
  const { seconds, clients, rate = null, group, payload, keys, conflicts, zipf, seed, entries } = flags
  return {
    ...{ seconds, clients, rate, group, payload, keys, conflicts, zipf, seed, entries },
    ...{ warmUp: flags['warm-up'], hotKeys: flags['hot-keys'], inTurn: entries !== undefined },
    ...(flags.workload !== undefined && { workload: flags.workload }),
  }
}
