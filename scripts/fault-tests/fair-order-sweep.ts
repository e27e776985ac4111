/**
 * Runs the simulator with fair order, faults and Byzantine signers for a range of seeds, and prints
 * a summary. Exits with 1 if a run was unsafe or stuck. It takes the same flags as
 * `reconfiguration-sweep.ts`.
 *
 *   node --import tsx scripts/fault-tests/fair-order-sweep.ts --seeds 10000 [--first 1] [--out FILE]
 */
import { ALL_RULES } from '../../src/lib/core/rules-that-tests-can-disable.js'
import { promisedPairsOf } from '../../src/lib/simulator/fair-order-checker.js'
import { fairOrderRun } from './fair-order-scenarios.js'
import { faultTraitsOf, runSweep } from './sweep-runner.js'

runSweep({
  rules: Object.keys(ALL_RULES),
  runOf: fairOrderRun,
  missingGoal: 'no pair of transactions was promised',
  evaluate({ scenario }, history, { faults }) {
    const pairs = promisedPairsOf(history)
    const races = pairs.filter(({ isRace }) => isRace).length
    const { signers, batches, byzantineSigners, sizes } = history
    const roots = signers.flatMap(({ executed }) =>
      executed.map(({ batchId }) => batches.get(batchId)?.initiator ?? -1),
    )
    return {
      hasReachedGoal: pairs.length > 0,
      totals: {
        'promised pairs': pairs.length,
        'promised pairs whose second transaction was submitted before the first was executed': races,
        'such pairs in runs with Byzantine signers': scenario.liars > 0 ? races : 0,
      },
      traits: {
        ...faultTraitsOf(scenario, history, faults),
        'a batch of a Byzantine root signer': roots.some((root) => byzantineSigners.has(root)),
        'a reconfiguration': sizes.size > 1,
        'wrong or jumping clocks': scenario.wrongClocks + scenario.jumps > 0,
      },
    }
  },
})
