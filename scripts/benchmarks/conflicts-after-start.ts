/**
 * Measures what a conflict costs in a large cluster that has just started. It starts real signers,
 * at once runs three rounds of four conflicting transactions through four signers, and then submits
 * lone transactions. It prints the times, and the ratio of the slowest round to the median lone
 * transaction. Build the project first. `--earlier` names a built copy of an earlier release, which
 * then takes turns with this one.
 *
 *   node --import tsx scripts/benchmarks/conflicts-after-start.ts [--earlier FOLDER] [--runs 5]
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import type * as Library from '../../src/index.js'
import { quantile } from '../../src/lib/simulator/quantile.js'
import { packageFolder } from '../../src/lib/system/package-folder.js'
import { TemporaryCluster } from '../fault-tests/chaos/temporary-cluster.js'

const { values } = parseArgs({
  options: {
    n: { type: 'string', short: 'n', default: '127' },
    /** More flags for `cluster up`, separated by spaces, as in `--up="--delta 0"`. */
    up: { type: 'string', default: '' },
    earlier: { type: 'string' },
    runs: { type: 'string', default: '1' },
    json: { type: 'boolean', default: false },
  },
})

const ROUNDS = 3
const CONFLICTING = 4
const LONE_TRANSACTIONS = 5
/** The pause after a round, in which the signers that did not respond finish it too. */
const PAUSE_MS = 500
const TIMEOUT_MS = 120_000
const MAX_SIGNERS = 255

const n = Number(values.n)
if (!Number.isInteger(n) || n < CONFLICTING || n > MAX_SIGNERS) {
  process.stderr.write(`Error: -n ${values.n} is not a whole number from ${CONFLICTING} to ${MAX_SIGNERS}\n`)
  process.exit(2)
}
const runs = Number(values.runs)
if (!Number.isInteger(runs) || runs < 1) {
  process.stderr.write(`Error: --runs ${values.runs} is not a positive whole number\n`)
  process.exit(2)
}

const interruption = new AbortController()
const stop = () => interruption.abort()
process.once('SIGINT', stop).once('SIGTERM', stop)

/** Runs rounds in which `signers` signers each get a transaction on one key. Returns their times. */
async function timeRounds(
  { newTransaction }: typeof Library,
  client: Library.Client,
  rounds: number,
  signers: number,
): Promise<number[]> {
  const manifest = await client.manifest()
  const times: number[] = []
  for (let round = 0; round < rounds; round++) {
    const content = { deps: [`key-${signers}-${round}`], payload: new Uint8Array(128) }
    const submit = (i: number) =>
      client.submit(newTransaction(manifest, content), {
        to: (round + Math.floor((i * n) / signers)) % n,
        timeoutMs: TIMEOUT_MS,
      })
    const startedAt = performance.now()
    await Promise.all(Array.from({ length: signers }, (_, i) => submit(i)))
    times.push(Math.round(performance.now() - startedAt))
    await sleep(PAUSE_MS, undefined, { signal: interruption.signal })
  }
  return times
}

/** Measures a new cluster of the build in `folder`, with the client of that build. */
async function measure(name: string, folder: string): Promise<void> {
  const library: typeof Library = await import(pathToFileURL(join(folder, 'dist', 'index.js')).href)
  const cluster = new TemporaryCluster(join(folder, 'bin', 'run.js'))
  let client: Library.Client | undefined
  try {
    const startedAt = performance.now()
    await cluster.up(['-n', String(n), '--machine', 'append', ...values.up.split(' ').filter(Boolean)])
    const startMs = Math.round(performance.now() - startedAt)
    client = new library.Client({ clusterFile: cluster.folder.file })
    const conflictMs = await timeRounds(library, client, ROUNDS, CONFLICTING)
    const loneMs = await timeRounds(library, client, LONE_TRANSACTIONS, 1)
    const ratio = Math.round((10 * Math.max(...conflictMs)) / quantile(loneMs, 0.5)) / 10
    console.log(
      values.json
        ? JSON.stringify({ schema: 1, name, n, startMs, conflictMs, loneMs, ratio })
        : [
            `${name}: ${n} signers started in ${startMs} ms`,
            `four conflicting transactions: ${conflictMs.join(', ')} ms`,
            `a lone transaction: ${loneMs.join(', ')} ms`,
            `slowest round / median lone transaction: ${ratio}`,
          ].join('\n'),
    )
  } finally {
    client?.close()
    await cluster.end(false)
  }
}

const builds: [name: string, folder: string][] = [['musig', packageFolder]]
if (values.earlier !== undefined) builds.push(['earlier release', values.earlier])
for (let turn = 0; turn < runs; turn++)
  // The order alternates, so that a machine whose speed drifts favours no side.
  for (const [name, folder] of turn % 2 === 0 ? builds : builds.toReversed()) {
    interruption.signal.throwIfAborted()
    await measure(name, folder)
  }
