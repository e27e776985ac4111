/**
 * Runs the simulator with reconfigurations, faults and Byzantine signers for a range of seeds, and
 * prints a summary. Exits with 1 if a run was unsafe or stuck. With `--out`, each result is appended
 * to a file, and a later call skips the seeds in that file and includes them in its summary.
 *
 *   node --import tsx scripts/fault-tests/reconfiguration-sweep.ts --seeds 10000 [--first 1]
 *     [--out /tmp/sweep.jsonl] [--without RULE]
 *   node --import tsx scripts/fault-tests/reconfiguration-sweep.ts --first 42 --seeds 1 --trace
 *
 * `--without` disables a safety rule and stops at the first run that is then unsafe or stuck.
 * `--trace` lists every step.
 */
import { ALL_RULES } from '../../src/lib/core/rules-that-tests-can-disable.js'
import type { History } from '../../src/lib/simulator/history-of-simulated-run.js'
import { isFence } from '../../src/lib/simulator/reference-ordering.js'
import type { Scenario } from '../../src/lib/simulator/scenario.js'
import { reconfigurationRun } from './reconfiguration-scenarios.js'
import { faultTraitsOf, runSweep } from './sweep-runner.js'

function traitsOf(
  scenario: Scenario,
  pauses: boolean,
  { batches, sizes }: History,
  executed: ReadonlySet<string>,
): Record<string, boolean> {
  const abandoned = [...batches].filter(([batchId, { epoch }]) => sizes.has(epoch + 1) && !executed.has(batchId))
  return {
    'an eviction': scenario.evicts > 0,
    'an admission': scenario.admits > 0,
    'a replacement': scenario.replaces > 0,
    'a garbage-collection epoch': scenario.renews > 0,
    'both versions': scenario.reconfigurationVersion === 'mixed',
    'no pause before a reconfiguration': !pauses,
    'competing fences in one epoch': abandoned.some(([, { keys }]) => isFence(keys)),
    'batches left behind a reconfiguration': abandoned.some(([, { keys }]) => !keys.includes('musig:epoch')),
  }
}

runSweep({
  rules: Object.keys(ALL_RULES),
  runOf: reconfigurationRun,
  missingGoal: 'no reconfiguration was completed',
  evaluate({ scenario, rules }, history, { faults }) {
    const executed = new Set(history.signers.flatMap((signer) => signer.executed.map(({ batchId }) => batchId)))
    const reconfigurations = history.sizes.size - 1
    const fences = [...executed].filter((batchId) => isFence(history.batches.get(batchId)?.keys)).length
    return {
      hasReachedGoal: reconfigurations > 0,
      totals: { reconfigurations, fences },
      traits: { ...traitsOf(scenario, rules.pauses, history, executed), ...faultTraitsOf(scenario, history, faults) },
    }
  },
})
