/**
 * Simulates the cost of one batch in the tree, star and mesh topologies, and writes the table in
 * docs/reference/large-clusters.md. If sizes are given, it is only printed. Runs are repeatable,
 * because time is virtual and the seed is fixed.
 *
 *   node --import tsx scripts/benchmarks/topology-table.ts [N…]
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { DEFAULT_SCENARIO, type Scenario, TOPOLOGIES, type Topology } from '../../src/lib/simulator/scenario.js'
import { type RunResult, simulate } from '../../src/lib/simulator/simulate.js'

const SIZES = [7, 31, 127]
const [BEGIN, END] = ['<!-- topology: begin -->', '<!-- topology: end -->']
const file = fileURLToPath(new URL('../../docs/reference/large-clusters.md', import.meta.url))

/** A single transaction, 10 ms for each hop, and disks that take no time. */
const ALONE: Scenario = { ...DEFAULT_SCENARIO, txs: 1, windowMs: 0, contention: 0, delay: '10', disk: '0' }
/** CPU costs on one core with blst: 0.4 ms to sign, 1.2 ms to verify, 0.05 ms per message. */
const CPU_COSTS: Partial<Scenario> = { signMs: 0.4, verifyMs: 1.2, messageMs: 0.05 }

function measured(n: number, topology: Topology): string[] {
  const scenario = { ...ALONE, n, topology }
  const result = simulate(scenario)
  const working = simulate({ ...scenario, ...CPU_COSTS }, { countBytes: false })
  for (const one of [result, working]) if (one.verdict !== 'ok') throw new Error(`${one.verdict}: ${one.command}`)
  const { perSigner, busiest, latency } = result
  return [
    String(n),
    topology,
    of(perSigner.messages),
    of(busiest.messages),
    of(perSigner.bytes),
    of(busiest.bytes),
    of(perSigner.signatures),
    of(perSigner.verifications),
    of(latency.hops),
    of(latency.ms),
    of(result.virtualMs),
    workingTimes(working),
  ]
}

function workingTimes({ latency, virtualMs }: RunResult): string {
  return `${of(latency.ms)} at root, ${of(virtualMs)} everywhere`
}

function of(value: number): string {
  return (value >= 100 ? Math.round(value) : Math.round(value * 10) / 10).toLocaleString('en-US')
}

function table(sizes: readonly number[]): string {
  const head = [
    'n',
    'topology',
    'messages, mean',
    'messages, max',
    'bytes, mean',
    'bytes, max',
    'signatures',
    'verifications',
    'hops',
    'latency at root, ms',
    'latency everywhere, ms',
    'latency with processor time, ms',
  ]
  const rows = sizes.flatMap((n) => TOPOLOGIES.map((topology) => measured(n, topology)))
  return [head, head.map((_, i) => (i === 1 ? '---' : '--:')), ...rows]
    .map((row) => `| ${row.join(' | ')} |`)
    .join('\n')
}

function section(sizes: readonly number[]): string {
  return `${BEGIN}
### The cost of one batch

This table shows the cost of one batch with one transaction in an otherwise idle cluster of n signers. Each network hop takes 10 ms, and disk writes take no time.

- The *mean* columns give the average over all signers, and the *max* columns give the value of the busiest signer. *Signatures* and *verifications* count the signatures that an average signer creates and verifies.
- *Latency at root* is the time until the root signer has executed the batch, and *hops* is the number of network hops in that time. *Latency everywhere* is the time until all signers have executed the batch.
- The last column gives the latency at the root signer and the latency until all signers have executed the batch, with processor time included: 0.4 ms per signature, 1.2 ms per verification and 0.05 ms per message, on one core per signer.

\`scripts/benchmarks/topology-table.ts\` generates this table. \`musig sim run -n N --txs 1 --topology T --json\` measures a single row.

${table(sizes)}
${END}`
}

const sizes = process.argv.slice(2).map(Number)
if (sizes.length > 0) console.log(table(sizes))
else {
  const text = existsSync(file) ? readFileSync(file, 'utf8') : '# Large clusters and attacks\n'
  const [before, after] = [text.indexOf(BEGIN), text.indexOf(END)]
  const rest =
    before < 0 || after < 0 ? [`${text.trimEnd()}\n\n`, '\n'] : [text.slice(0, before), text.slice(after + END.length)]
  writeFileSync(file, `${rest[0]}${section(SIZES)}${rest[1]}`)
  console.log(`wrote ${file}`)
}
