/**
 * Measures what a conflict costs in a large cluster that has just started: three rounds of four
 * conflicting transactions through four signers, and then lone transactions.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Library from '../../../src/index.js'
import { quantile } from '../../../src/lib/simulator/quantile.js'
import { TemporaryCluster } from '../../fault-tests/chaos/temporary-cluster.js'

const CONFLICTS = { rounds: 3, signers: 4 }
const LONE_TRANSACTIONS = { rounds: 5, signers: 1 }
/** The pause after a round, in which the signers that did not respond finish it too. */
const PAUSE_MS = 500
const TIMEOUT_MS = 120_000

/** Runs rounds in which `signers` signers each get a transaction on one key. Returns their times. */
async function timeRounds(
  { newTransaction }: typeof Library,
  client: Library.Client,
  { rounds, signers }: typeof CONFLICTS,
  signal: AbortSignal,
): Promise<number[]> {
  const manifest = await client.manifest()
  const { n } = manifest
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
    times.push(performance.now() - startedAt)
    await sleep(PAUSE_MS, undefined, { signal })
  }
  return times
}

/** Measures a new cluster of the build in `folder`, with the client of that build. */
export async function measureConflicts(
  folder: string,
  flags: readonly string[],
  signal: AbortSignal,
): Promise<{ slowestMs: number; loneMs: number }> {
  const library: typeof Library = await import(pathToFileURL(join(folder, 'dist', 'index.js')).href)
  const cluster = new TemporaryCluster(join(folder, 'bin', 'run.js'))
  let client: Library.Client | undefined
  try {
    await cluster.up(flags)
    client = new library.Client({ clusterFile: cluster.folder.file })
    const slowestMs = Math.max(...(await timeRounds(library, client, CONFLICTS, signal)))
    return { slowestMs, loneMs: quantile(await timeRounds(library, client, LONE_TRANSACTIONS, signal), 0.5) }
  } finally {
    client?.close()
    await cluster.end(false)
  }
}
