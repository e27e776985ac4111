/**
 * Runs in which a Byzantine signer works against its own eviction, shared by the short and the long
 * test.
 */
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { DEFAULT_SCENARIO, type Scenario } from '../../src/lib/simulator/scenario.js'
import { type RunOptions, type RunResult, simulate } from '../../src/lib/simulator/simulate.js'

const EVICTION: Scenario = { ...DEFAULT_SCENARIO, n: 6, windowMs: 300, liars: 1, evicts: 1, evictByzantine: true }

/** The result of a run, with the key lists of the Byzantine signer's batches in epoch 0. */
export interface Eviction extends RunResult {
  sizes: number[]
  executedKeys: (readonly string[])[]
  abandonedKeys: (readonly string[])[]
  evidence: string[]
}

export function evictAttacker(settings: Partial<Scenario>, options: RunOptions = {}): Eviction {
  const histories: History[] = []
  const result = simulate(
    { ...EVICTION, ...settings },
    { countBytes: false, ...options, history: (history) => histories.push(history) },
  )
  const { batches, byzantineSigners, signers, sizes, accusations } = histories[0] as History
  const executed = new Set(signers.flatMap((signer) => signer.executed.map(({ batchId }) => batchId)))
  const own = [...batches].filter(([, { epoch, initiator }]) => epoch === 0 && byzantineSigners.has(initiator))
  return {
    ...result,
    sizes: [...sizes.values()],
    executedKeys: own.flatMap(([batchId, { keys }]) => (executed.has(batchId) ? [keys] : [])),
    abandonedKeys: own.flatMap(([batchId, { keys }]) => (executed.has(batchId) ? [] : [keys])),
    evidence: accusations.map(({ kind }) => kind),
  }
}
