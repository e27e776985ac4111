/**
 * Runs real replicas in virtual time, for a range of seeds (docs/simulator.md, *Real replicas*).
 * Usage: node --import tsx scripts/fault-tests/replica-sweep.ts [--first 1] [--seeds 100] [--log 1]
 */
import { parseArgs } from 'node:util'
import { simulateReplicas, withFaults } from '../../test/replica/simulation/run.js'

const { values } = parseArgs({
  options: {
    first: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '100' },
    faults: { type: 'string', default: '3' },
    log: { type: 'string', default: '1' },
  },
})
for (const [flag, value] of Object.entries(values))
  if (!/^[1-9]\d{0,8}$/.test(value)) throw new Error(`--${flag} must be a positive whole number, not “${value}”`)

const totals: Record<string, number> = {}
const failed: number[] = []
for (let seed = Number(values.first), left = Number(values.seeds); left > 0; seed++, left--)
  try {
    const { trace: _, ...counts } = await simulateReplicas(
      seed,
      (cluster) => withFaults(cluster, Number(values.faults)),
      Number(values.log),
    )
    console.log(`seed ${seed}: ${JSON.stringify(counts)}`)
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count
  } catch (error) {
    failed.push(seed)
    console.log(`${(error as Error).message}\n`)
  }
console.log(JSON.stringify({ seeds: Number(values.seeds), failed, ...totals }))
process.exitCode = failed.length > 0 ? 1 : 0
