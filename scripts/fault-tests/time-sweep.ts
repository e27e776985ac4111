/**
 * Runs the simulator with a time bound, wrong clocks and false timestamps, and prints every run
 * that fails. Usage: node --import tsx scripts/fault-tests/time-sweep.ts [RUNS] [FIRST_SEED]
 */
import { simulate } from '../../src/lib/simulator/simulate.js'
import { timeRun } from './time-scenarios.js'

const [runs = 300, firstSeed = 1] = process.argv.slice(2).map(Number)
const counts = { ok: 0, unsafe: 0, stuck: 0, unknown: 0, batches: 0, untimely: 0 }
for (let seed = firstSeed; seed < firstSeed + runs; seed++) {
  const { scenario, rules } = timeRun(seed)
  const untimely = new Set<string>()
  const { verdict, violations, command, batches } = simulate(scenario, {
    rules,
    countBytes: false,
    history({ signers }) {
      for (const { batchId, value } of signers.flatMap(({ executed }) => executed))
        if (value.untimely) untimely.add(batchId)
    },
  })
  counts[verdict]++
  counts.batches += batches.executed
  counts.untimely += untimely.size
  if (violations.length > 0) console.log(`seed ${seed}: ${violations[0]?.id} ${violations[0]?.text}\n  ${command}`)
}
console.log(JSON.stringify(counts))
process.exitCode = counts.unsafe + counts.stuck > 0 ? 1 : 0
