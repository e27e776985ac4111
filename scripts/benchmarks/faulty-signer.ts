/**
 * Prints the share of the throughput that remains with one faulty signer, and the time of the
 * slowest lone transaction, in the simulator (reference/large-clusters.md, *One faulty signer*).
 * Each run for throughput is reported on standard error. `--lone` leaves those runs out.
 *
 *   node --import tsx scripts/benchmarks/faulty-signer.ts [--sizes 7,31] [--seeds 1,2,3] [--lone]
 *     [--tolerance 1/3] [FAULT…]
 */
import { parseArgs } from 'node:util'
import { getOrAdd } from '../../src/lib/base/collections.js'
import { FAIR_ORDER_ATTACKS } from '../../src/lib/protocol/attacks/attack-catalog.js'
import { type Experiment, FAULTS, measureSlowestLoneMs, measureThroughput } from './faulty-signer-run.js'

const SECONDS = 12

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    sizes: { type: 'string', default: '7,31' },
    seeds: { type: 'string', default: '1,2,3' },
    tolerance: { type: 'string', default: '1/3' },
    lone: { type: 'boolean', default: false },
  },
})
const [sizes, seeds] = [values.sizes.split(',').map(Number), values.seeds.split(',').map(Number)]
const { tolerance } = values
const unknown = positionals.find((fault) => fault !== 'none' && !FAULTS.includes(fault))
if (unknown) throw new Error(`unknown fault ${unknown}: choose among ${FAULTS.join(', ')}`)
const measured = new Map<string, number>()

function throughputOf(n: number, order: Experiment['order'], fault: string, seed: number): number {
  const name = `n=${n} ${order} ${fault} seed=${seed}`
  return getOrAdd(measured, name, () => {
    const perSecond = measureThroughput({ n, tolerance, order, fault, seed, seconds: SECONDS })
    console.error(`${name} ${perSecond.toFixed(1)} tx/s`)
    return perSecond
  })
}

function orderFor(fault: string): Experiment['order'] {
  return FAIR_ORDER_ATTACKS.some((name) => name === fault) ? 'fair' : 'default'
}

function medianShareOf(n: number, fault: string): string {
  const order = orderFor(fault)
  const shares = seeds.map((seed) => throughputOf(n, order, fault, seed) / throughputOf(n, order, 'none', seed))
  return `${Math.round(100 * (shares.sort((a, b) => a - b)[(shares.length - 1) >> 1] ?? Number.NaN))} %`
}

function slowestLoneOf(n: number, fault: string): string {
  const times = seeds.map((seed) => measureSlowestLoneMs({ n, tolerance, order: orderFor(fault), fault, seed }))
  return `${Math.round(Math.max(...times))} ms`
}

const columns = [
  ...(values.lone ? [] : sizes.map((n) => ({ title: `Throughput, ${n} signers`, n, cellOf: medianShareOf }))),
  ...sizes.map((n) => ({ title: `Slowest lone transaction, ${n} signers`, n, cellOf: slowestLoneOf })),
]
console.log(`| Fault | ${columns.map(({ title }) => title).join(' | ')} |\n|---|${'--:|'.repeat(columns.length)}`)
for (const fault of positionals.length > 0 ? positionals : ['none', ...FAULTS])
  console.log(`| \`${fault}\` | ${columns.map(({ n, cellOf }) => cellOf(n, fault)).join(' | ')} |`)
