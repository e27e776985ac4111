/** `musig sim run`: runs one seeded simulation and prints its result. */
import { closeSync, openSync, writeFileSync } from 'node:fs'
import { Flags } from '@oclif/core'
import { MusigError, reasonOf } from '../../lib/base/errors.js'
import { headerLine, type TraceLine, traceText } from '../../lib/simulator/format-event-trace.js'
import type { History } from '../../lib/simulator/history-of-simulated-run.js'
import type { LoadResult } from '../../lib/simulator/measure-throughput-and-latency.js'
import { type FinalOrder, finalOrder } from '../../lib/simulator/read-final-order.js'
import { type Scenario, USER_SCENARIO } from '../../lib/simulator/scenario.js'
import { flagDefinition, SETTINGS, scenarioFrom } from '../../lib/simulator/scenario-flags.js'
import { GUARD_START_NOTE, type RunResult, simulate } from '../../lib/simulator/simulate.js'
import { loadCrypto } from '../../lib/system/crypto/load-crypto.js'
import { MusigCommand } from '../../lib/tools/cli/base-command.js'
import { settingFlags } from '../../lib/tools/cli/flags-from-settings.js'
import { fileFlag } from '../../lib/tools/cli/path-flags.js'

export default class SimRun extends MusigCommand {
  static override summary = 'Run the protocol in the simulator once, from a seed.'
  static override description =
    'The simulator provides a virtual network, disks and clocks, and injects faults. The same seed and settings always give the same run. Afterwards the command checks the invariants of the protocol, and exits with code 1 if one was violated. Signatures are fake unless --bls selects a real backend. See docs/simulator.md.'
  static override examples = [
    '<%= config.bin %> sim run -n 31 --txs 20 --contention 0.8',
    '<%= config.bin %> sim run --seed 7 --crashes 1 --restarts 2 --loss 0.1 --trace run.jsonl',
    '<%= config.bin %> sim run -n 1023 --topology star --json',
    '<%= config.bin %> sim run -n 31 --regions 6 --wide-area --delay 0-2 --bandwidth 100 --load 8 --sign-ms 0.65 --verify-ms 1.9 --message-ms 0.05',
  ]
  static override flags = {
    seed: Flags.integer({
      description: 'Seed for all random choices of the run (default: a new seed).',
      min: 0,
    }),
    ...settingFlags(SETTINGS.map(flagDefinition)),
    bls: Flags.string({ description: 'BLS signature backend.', options: ['fake', 'noble', 'blst'], default: 'fake' }),
    trace: fileFlag({ description: 'Write every event and effect to this file, as JSON lines.' }),
  }

  async run(): Promise<RunResult & { order: FinalOrder | null }> {
    const { flags } = await this.parse(SimRun)
    const seed = flags.seed ?? Date.now() % 1_000_000_000
    const scenario = { ...scenarioFrom(USER_SCENARIO, flags), seed }
    const crypto = flags.bls === 'fake' ? {} : { crypto: loadCrypto(flags.bls === 'noble' ? 'noble' : 'blst') }
    const file = flags.trace === undefined ? undefined : openTrace(flags.trace)
    try {
      file?.write(headerLine(scenario, crypto.crypto?.bls.name))
      let order: FinalOrder | null = null
      const history = (runHistory: History) => {
        if (this.jsonEnabled()) order = finalOrder(runHistory)
      }
      const result = simulate(scenario, { ...crypto, history, ...(file ? { trace: file.write } : {}) })
      if (result.safe === false || result.live === false) this.markCheckFailed()
      this.show(scenario, result)
      return { ...result, order }
    } finally {
      file?.close()
    }
  }

  private show({ n, tolerance, deltaMs, liars }: Scenario, result: RunResult): void {
    if (this.jsonEnabled()) return
    const { verdict, batches, load, latency, perSigner, busiest, faults, violations, unknown } = result
    this.log(
      `${verdict}: ${batches.executed} batches executed (${batches.fast} fast, ${batches.slow} in phase 3, ${batches.recovered} in recovery)`,
    )
    for (const text of unknown) this.log(`  inconclusive: ${text}`)
    for (const { id, text } of violations) this.log(`  ${id}  ${text}`)
    const guard = deltaMs > 0 ? `on (Δ = ${deltaMs} ms)` : 'off'
    this.log(`signers: ${n}, of which ${liars} Byzantine; tolerance ${tolerance}; synchrony guard ${guard}`)
    const names = result.convicted.map(({ signer, kinds }) => `signer ${signer} (${kinds.join(', ')})`)
    if (liars + names.length > 0) this.log(`convicted by evidence: ${names.join(', ') || 'nobody'}`)
    if (faults.length > 0) this.log(`faults: ${faults.join('; ')}`)
    if (load) this.log(loadText(load))
    this.log(
      `latency: ${latency.hops} hops, ${round(latency.ms)} ms (median), ${round(latency.p95Ms)} ms (95 %), ${round(latency.maxMs)} ms (max)`,
    )
    const rows = (['messages', 'bytes', 'signatures', 'verifications', 'pairings', 'workMs'] as const).map((name) => [
      name === 'workMs' ? 'ms of work' : name,
      round(perSigner[name]),
      round(busiest[name]),
    ])
    this.table(['per signer', 'mean', 'max'], rows)
    if (deltaMs > 0) this.log(GUARD_START_NOTE)
    this.log(`again: ${result.command}`)
  }
}

function loadText({
  txsPerSecond,
  batchesPerSecond,
  latencyMs,
  p95Ms,
  uplinkMbit,
  cpuShare,
  batches,
  measuredMs,
}: LoadResult): string {
  const throughput = `${round(txsPerSecond)} transactions a second in ${round(batchesPerSecond)} batches, ${round(latencyMs)} ms (median), ${round(p95Ms)} ms (95 %)`
  const used = `busiest uplink ${round(uplinkMbit)} Mbit/s, busiest core ${round(100 * cpuShare)} %`
  return `under load: ${throughput}; ${used}; ${batches} batches in ${round(measuredMs)} ms measured`
}

function round(value: number): number {
  return Math.round(value * 100) / 100
}

/**
 * Opens a trace file for buffered writing. Opening and writing both throw `BAD_INPUT` on failure.
 */
function openTrace(path: string): { write: (line: TraceLine) => void; close: () => void } {
  const orThrowBadInput = <T>(work: () => T): T => {
    try {
      return work()
    } catch (error) {
      throw new MusigError('BAD_INPUT', `cannot write ${path}: ${reasonOf(error)}`, { cause: error })
    }
  }
  const descriptor = orThrowBadInput(() => openSync(path, 'w'))
  let waiting: string[] = []
  const flush = () => {
    const text = waiting.map((line) => `${line}\n`).join('')
    waiting = []
    orThrowBadInput(() => writeFileSync(descriptor, text))
  }
  return {
    write(line) {
      waiting.push(traceText(line))
      if (waiting.length >= 1000) flush()
    },
    close() {
      try {
        flush()
      } finally {
        closeSync(descriptor)
      }
    },
  }
}
