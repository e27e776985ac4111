/**
 * Runs the simulator's scenarios for many sizes and tolerances, keeps the results as lines of JSON,
 * and makes docs/reference/scenarios.md from them: which invariants held, over how many seeds. An
 * interrupted run continues where it stopped. One `musig sim sweep`, which the page names, repeats
 * each row.
 *
 *   node --import tsx scripts/fault-tests/scenario-table.ts --out /tmp/table.jsonl
 *     [--workers 2] [--minutes 60] [--scale 0.1] [--sizes 4,7]
 *   node --import tsx scripts/fault-tests/scenario-table.ts --out /tmp/table.jsonl
 *     --page docs/reference/scenarios.md
 */
import { execFileSync, spawn } from 'node:child_process'
import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { boundsOf, parseTolerance } from '../../src/lib/core/model/manifest.js'
import { ATTACK_CHOICES, type Scenario } from '../../src/lib/simulator/scenario.js'
import { SWEEP_SCENARIO, SweepAggregator, scenarioForSeed } from '../../src/lib/simulator/seed-sweep.js'
import { simulate, type Verdict } from '../../src/lib/simulator/simulate.js'

const { values } = parseArgs({
  options: {
    out: { type: 'string', default: 'scenario-table.jsonl' },
    workers: { type: 'string', default: '1' },
    minutes: { type: 'string', default: '600' },
    scale: { type: 'string', default: '1' },
    sizes: { type: 'string', default: '4,5,7,10,13,16,31' },
    share: { type: 'string' },
    page: { type: 'string' },
  },
})

interface Row {
  what: string
  base: Scenario
  seeds: number
}

/** Consecutive seeds that one process runs; `first` is the first of them. */
interface Chunk {
  row: Row
  first: number
  count: number
}

/** The results of one chunk of seeds, stored as one line of the `--out` file. */
interface Outcome {
  commit: string
  command: string
  first: number
  count: number
  verdicts: Record<Verdict, number>
  executed: number
  fast: number
  failures: string[]
}

const SEEDS: Record<number, number> = { 4: 900, 5: 800, 7: 550, 10: 300, 13: 200, 16: 100, 31: 15 }
const TOLERANCES = ['1/2', '3/5', '2/3', '3/4']
const SEEDS_PER_STRATEGY = 300

/**
 * Lists the scenarios. Each size and tolerance runs without Byzantine signers, with f_a of them
 * under full asynchrony, and with f_s under the synchrony guard. Each attack strategy also runs
 * alone.
 */
function rows(): Row[] {
  const scale = Number(values.scale)
  const counted = (seeds: number) => Math.max(1, Math.round(scale * seeds))
  const sized = (size: string, tolerance: string) => {
    const n = Number(size)
    return {
      base: { ...SWEEP_SCENARIO, n, tolerance, txs: 5 },
      bounds: boundsOf(n, parseTolerance(tolerance)),
      seeds: counted(SEEDS[n] ?? 1),
    }
  }
  const all: Row[] = []
  for (const size of values.sizes.split(','))
    for (const tolerance of TOLERANCES) {
      const { base, bounds, seeds } = sized(size, tolerance)
      all.push({ what: 'Crashes and network faults only', base, seeds })
      const { asyncByzantineBound: few, syncByzantineBound: many } = bounds
      if (few > 0)
        all.push({
          what: 'Colluding Byzantine signers, as many as are tolerated in any network (f_a)',
          base: { ...base, liars: few, lie: 'collude' },
          seeds,
        })
      if (few > 0)
        all.push({
          what: 'Byzantine signers with random strategies, as many as are tolerated in any network (f_a)',
          base: { ...base, liars: few },
          seeds,
        })
      all.push({
        what: 'Colluding Byzantine signers, as many as are tolerated with the synchrony guard on (f_s)',
        base: { ...base, liars: many, lie: 'collude', deltaMs: 50 },
        seeds,
      })
      all.push({
        what: 'Byzantine signers that try to make honest signers disagree, as many as are tolerated with the synchrony guard on (f_s)',
        base: { ...base, liars: many, lie: 'split', deltaMs: 50 },
        seeds,
      })
    }
  const one = sized('7', '1/2').base
  for (const lie of ATTACK_CHOICES.filter((name) => name !== 'any' && name !== 'collude'))
    all.push({
      what: `One Byzantine signer with the attack strategy \`${lie}\``,
      base: { ...one, liars: 1, lie },
      seeds: counted(SEEDS_PER_STRATEGY),
    })
  return all
}

function commandOf({ base, seeds }: Row): string {
  const liars = base.liars > 0 ? ` --liars ${base.liars} --lie ${base.lie}` : ''
  const guard = base.deltaMs > 0 ? ` --delta-ms ${base.deltaMs}` : ''
  return `musig sim sweep -n ${base.n} --tolerance ${base.tolerance} --seeds ${seeds}${liars}${guard}`
}

/** All chunks, with a few seeds of every row first, so that an interrupted run covers all rows. */
function chunks(): Chunk[] {
  const all = rows().flatMap((row) => {
    const size = row.base.n > 20 ? 3 : 25
    return Array.from({ length: Math.ceil(row.seeds / size) }, (_, i) => ({
      row,
      first: 1 + i * size,
      count: Math.min(size, row.seeds - i * size),
      share: i / Math.ceil(row.seeds / size),
    }))
  })
  return all.sort((a, b) => a.share - b.share)
}

function outcomes(): Outcome[] {
  if (!existsSync(values.out)) return []
  const lines = readFileSync(values.out, 'utf8').split('\n').slice(0, -1)
  return lines.map((line) => JSON.parse(line) as Outcome)
}

const nameOf = ({ command, first }: { command: string; first: number }): string => `${command} from ${first}`

function runChunk({ row, first, count }: Chunk, commit: string): Outcome {
  const { crashBound } = boundsOf(row.base.n, parseTolerance(row.base.tolerance))
  const sum = new SweepAggregator(row.base.n, first)
  for (let seed = first; seed < first + count; seed++)
    sum.add(simulate(scenarioForSeed({ base: row.base, crashes: crashBound }, seed), { countBytes: false }))
  const { verdicts, batches, failures } = sum.result
  return {
    commit,
    command: commandOf(row),
    first,
    count,
    verdicts,
    executed: batches.executed,
    fast: batches.fast,
    failures: failures.map(
      ({ verdict, command, violations }) => `${verdict}: ${command}: ${JSON.stringify(violations[0])}`,
    ),
  }
}

/** Runs this worker's share of the chunks, skipping those already in the `--out` file. */
function runShare(part: number, of: number): void {
  const commit = execFileSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' }).trim()
  const done = new Set(outcomes().map(nameOf))
  const endsAt = Date.now() + 60_000 * Number(values.minutes)
  for (const [i, chunk] of chunks().entries()) {
    if (i % of !== part || done.has(nameOf({ command: commandOf(chunk.row), first: chunk.first }))) continue
    if (Date.now() > endsAt) return
    const outcome = runChunk(chunk, commit)
    appendFileSync(values.out, `${JSON.stringify(outcome)}\n`)
    for (const failure of outcome.failures) console.log(failure)
  }
}

async function runAll(workers: number): Promise<void> {
  const own = [...process.execArgv, ...process.argv.slice(1)]
  const children = Array.from({ length: workers }, (_, i) =>
    spawn(process.execPath, [...own, '--share', `${i}/${workers}`], { stdio: 'inherit' }),
  )
  const codes = await Promise.all(
    children.map((child) => new Promise<number | null>((resolve) => child.on('close', resolve))),
  )
  if (codes.some((code) => code !== 0)) throw new Error(`the worker processes exited with codes ${codes.join(', ')}`)
}

const total = (all: readonly Outcome[], of: (outcome: Outcome) => number): number =>
  all.reduce((sum, outcome) => sum + of(outcome), 0)

/** One line of the page, with all tolerances of one scenario and size. */
function lineOf(group: readonly Row[], all: readonly Outcome[]): string {
  const commands = new Set(group.map(commandOf))
  const own = all.filter(({ command }) => commands.has(command))
  const first = group[0]
  if (!first || own.length === 0) return ''
  const tolerances = group
    .map(({ base }) => (base.liars > 0 ? `${base.tolerance} with ${base.liars} Byzantine` : base.tolerance))
    .join(', ')
  const verdicts = (['ok', 'unsafe', 'stuck', 'unknown'] as const).map((name) =>
    total(own, (outcome) => outcome.verdicts[name]),
  )
  const fast = Math.round(
    (100 * total(own, (outcome) => outcome.fast)) /
      Math.max(
        1,
        total(own, (outcome) => outcome.executed),
      ),
  )
  const cells = [
    first.what,
    first.base.n,
    `tolerance ${tolerances}`,
    total(own, ({ count }) => count),
    ...verdicts,
    `${fast} % of batches`,
    `\`${commandOf(first)}\``,
  ]
  return `| ${cells.join(' | ')} |\n`
}

/** Lists the tested commits, each with its number of seeds. */
function commitsOf(all: readonly Outcome[]): string {
  const commits = [...new Set(all.map(({ commit }) => commit))]
  const seedsOf = (name: string) =>
    total(
      all.filter(({ commit }) => commit === name),
      ({ count }) => count,
    )
  return commits.map((commit) => `${commit} (${seedsOf(commit)} seeds)`).join(' and ')
}

function page(all: readonly Outcome[]): string {
  const groups = new Map<string, Row[]>()
  for (const row of rows())
    groups.set(`${row.what}/${row.base.n}`, [...(groups.get(`${row.what}/${row.base.n}`) ?? []), row])
  const order = [...new Set(rows().map(({ what }) => what))]
  const sorted = [...groups.values()].sort((a, b) => order.indexOf(a[0]?.what ?? '') - order.indexOf(b[0]?.what ?? ''))
  const planned = rows().reduce((sum, { seeds }) => sum + seeds, 0)
  const run = total(all, ({ count }) => count)
  const failures = all.flatMap((outcome) => outcome.failures)
  return `# Results of the simulator sweep

This page lists the results of running [the simulator](../simulator.md) with many seeds. \`scripts/fault-tests/scenario-table.ts\` generated the page from runs of commit ${commitsOf(all)}. The results apply to that code, not to later changes.

**Total: ${run} seeds${run < planned ? ` (${planned} were planned)` : ''}, with these verdicts: ${(['unsafe', 'stuck', 'unknown'] as const).map((name) => `${total(all, ({ verdicts }) => verdicts[name])} ${name}`).join(', ')}.** A run with the verdict \`unknown\` is inconclusive, and is not evidence of correctness.

Every scenario includes randomly chosen crashes and network faults. f_a is the number of Byzantine signers that the cluster tolerates in any network, and f_s is the number that it tolerates with the synchrony guard ([bounds](bounds.md)). In scenarios with the guard, messages between honest signers arrive within the bound Δ, and crashed signers count towards f_s. Colluding signers see all messages in the network. [Attack strategies](attack-strategies.md) describes each strategy.

| Column | Meaning |
|---|---|
| Signers | The size of the simulated cluster. |
| Tolerances | The values of \`--tolerance\` (the fraction of Byzantine signers that the cluster is configured to tolerate) whose runs the row adds up, each with the number of Byzantine signers in those runs. |
| Runs | The number of runs, each with its own random seed. |
| ok | Runs in which all invariants held, and the cluster executed every transaction that it had to execute. The cluster has to make progress if a quorum of honest signers is running at the end. |
| unsafe | Runs that violated a safety invariant. |
| stuck | Runs that violated a liveness invariant. |
| unknown | Inconclusive runs, in which nothing was committed or a planned fault never occurred. |
| Fast path | The fraction of batches that the votes alone decided, without an accept round. |
| Command | The command that repeats the runs with the first tolerance of the row. For the other tolerances, change \`--tolerance\` and the number of Byzantine signers (\`--liars\`). |

| Scenario | Signers | Tolerances | Runs | ok | unsafe | stuck | unknown | Fast path | Command |
|---|---|---|---|---|---|---|---|---|---|
${sorted.map((group) => lineOf(group, all)).join('')}${failures.length === 0 ? '' : `\nFailed runs:\n\n${failures.map((text) => `- ${text}\n`).join('')}`}`
}

if (values.page !== undefined) writeFileSync(values.page, page(outcomes()))
else if (values.share === undefined) await runAll(Number(values.workers))
else {
  const [part = 0, of = 1] = values.share.split('/').map(Number)
  runShare(part, of)
}
