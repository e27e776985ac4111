/**
 * Prints the share of the throughput that remains with one faulty signer, in the simulator
 * (reference/attack-effects.md, *One faulty signer*). Each single run is reported on standard error.
 *
 *   node --import tsx scripts/benchmarks/faulty-signer.ts [--sizes 7,31] [--seeds 1,2,3] [FAULT…]
 */
import { parseArgs } from 'node:util'
import { getOrAdd } from '../../src/lib/base/collections.js'
import { FAIR_ORDER_ATTACKS } from '../../src/lib/byzantine/attack-catalog.js'
import { type Experiment, FAULTS, measureThroughput } from './faulty-signer-run.js'

const SECONDS = 12

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { sizes: { type: 'string', default: '7,31' }, seeds: { type: 'string', default: '1,2,3' } },
})
const [sizes, seeds] = [values.sizes.split(',').map(Number), values.seeds.split(',').map(Number)]
const unknown = positionals.find((fault) => !FAULTS.includes(fault))
if (unknown) throw new Error(`unknown fault ${unknown}: choose among ${FAULTS.join(', ')}`)
const measured = new Map<string, number>()

function throughputOf(n: number, order: Experiment['order'], fault: string, seed: number): number {
  const name = `n=${n} ${order} ${fault} seed=${seed}`
  return getOrAdd(measured, name, () => {
    const perSecond = measureThroughput({ n, order, fault, seed, seconds: SECONDS })
    console.error(`${name} ${perSecond.toFixed(1)} tx/s`)
    return perSecond
  })
}

function medianShareOf(n: number, fault: string): string {
  const order = FAIR_ORDER_ATTACKS.some((name) => name === fault) ? 'fair' : 'default'
  const shares = seeds.map((seed) => throughputOf(n, order, fault, seed) / throughputOf(n, order, 'none', seed))
  return `${Math.round(100 * (shares.sort((a, b) => a - b)[(shares.length - 1) >> 1] ?? Number.NaN))} %`
}

console.log(`| Fault | ${sizes.map((n) => `${n} signers`).join(' | ')} |\n|---|${'--:|'.repeat(sizes.length)}`)
for (const fault of positionals.length > 0 ? positionals : FAULTS)
  console.log(`| \`${fault}\` | ${sizes.map((n) => medianShareOf(n, fault)).join(' | ')} |`)
