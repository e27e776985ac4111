/**
 * Runs the simulator with result certificates, faults and Byzantine signers for a range of seeds,
 * and prints a summary. Exits with 1 if a run was unsafe or stuck. It takes the same flags as
 * `reconfiguration-sweep.ts`.
 *
 *   node --import tsx scripts/fault-tests/result-sweep.ts --seeds 10000 [--first 1] [--out FILE]
 */
import { ALL_RULES } from '../../src/lib/core/rules-that-tests-can-disable.js'
import { ALL_RESULT_RULES } from '../../src/lib/results/result-rules.js'
import { resultRun } from './result-scenarios.js'
import { faultTraitsOf, runSweep } from './sweep-runner.js'

runSweep({
  rules: Object.keys({ ...ALL_RESULT_RULES, ...ALL_RULES }),
  runOf: resultRun,
  missingGoal: 'no result certificate was obtained',
  evaluate: ({ scenario }, history, { faults }) => ({
    hasReachedGoal: (history.results?.proofs ?? 0) > 0,
    totals: { 'verified proofs': history.results?.proofs ?? 0 },
    traits: {
      ...faultTraitsOf(scenario, history, faults),
      'a reconfiguration': history.sizes.size > 1,
      'a time bound': scenario.timeBoundMs > 0,
      'an untimely batch': history.signers.some(({ executed }) => executed.some(({ value }) => value.untimely)),
    },
  }),
})
