/**
 * Checks that an honest cluster of real processes blames no signer for a stall or a flood while it is
 * saturated, starved of processor time, or healing from a partition.
 *
 *   node --import tsx scripts/fault-tests/honest-clusters.ts [-n 4] [--seconds 30] [-- FLAGS OF CLUSTER UP]
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { isHeldBack } from '../../src/lib/inspect/faults/describe-disruption.js'
import { FaultCollector } from '../../src/lib/inspect/faults/fault-collector.js'
import type { FaultsData } from '../../src/lib/inspect/faults/merge-fault-reports.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { verifiedEpochs } from '../../src/lib/tools/cluster/load-and-verify-manifests.js'
import { healCluster, partitionCluster } from '../../src/lib/tools/cluster/local/inject-network-faults.js'
import { withCluster } from '../../src/lib/tools/cluster/open-cluster-client.js'
import { processesOf } from '../../src/lib/tools/cluster/process-control.js'
import { FaultReportCollector } from '../../src/lib/tools/cluster/status/fault-reports.js'
import { TemporaryCluster } from './chaos/temporary-cluster.js'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { count: { type: 'string', short: 'n', default: '4' }, seconds: { type: 'string', default: '30' } },
})
const [n, phaseMs] = [Number(values.count), 1000 * Number(values.seconds)]
const POLL_MS = 2000
const LOAD_START_MS = 5000
/** These reports are true of an honest signer that is slow or cut off. */
const SYMPTOMS = ['late', 'silent', 'absent']
const cluster = new TemporaryCluster()
const interruption = new AbortController()
for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => interruption.abort())
const wait = (ms: number) => sleep(ms, undefined, { signal: interruption.signal })

function blameIn({ evidence, suspicion, disruption }: FaultsData): string[] {
  const suspected = suspicion.filter(({ isDismissed, kind }) => !isDismissed && !SYMPTOMS.includes(kind))
  return [
    ...evidence.map(({ signers, kind }) => `signer ${signers}: ${kind}`),
    ...suspected.map(({ signer, reason }) => `signer ${signer}: ${reason}`),
    ...(disruption?.suspects ?? []).map(({ signer }) => `signer ${signer}: overdue batches`),
  ]
}

/** Lets the processes run for a tenth of the time. */
async function starve(): Promise<void> {
  const processes = await processesOf(cluster.folder)
  const signalAll = (name: string) => {
    for (const { pid } of processes) process.kill(pid, name)
  }
  for (const end = performance.now() + phaseMs; performance.now() < end; await wait(100)) {
    signalAll('SIGSTOP')
    await wait(900).finally(() => signalAll('SIGCONT'))
  }
}

async function partitionAndHeal(): Promise<void> {
  const half = Math.floor(n / 2)
  await partitionCluster(cluster.home, cluster.cluster, `0-${half - 1}`)
  await wait(phaseMs)
  await healCluster(cluster.home, cluster.cluster)
  await wait(phaseMs)
}

/** The benchmark fails when its writes time out, so it is started again. */
async function underLoad(disturb: () => Promise<unknown>): Promise<void> {
  const flags = ['--cluster', cluster.cluster, '--clients', '256', '--group', '16', '--warm-up', '0', '--seconds', '10']
  let isOver = false
  const load = async () => {
    while (!isOver) await cluster.bench(flags).catch(() => sleep(POLL_MS))
  }
  const loading = load()
  try {
    await wait(LOAD_START_MS)
    await disturb()
  } finally {
    isOver = true
    await loading
  }
}

/** Polls the faults until `disturbance` has ended, and prints what the polls have shown. */
async function observe(name: string, collect: () => Promise<FaultsData>, disturbance: Promise<unknown>): Promise<void> {
  const polls: FaultsData[] = []
  const ended = disturbance.then(() => true)
  // A starved cluster may not respond at all.
  const poll = () =>
    collect().then(
      (faults) => polls.push(faults),
      () => 0,
    )
  while (!(await Promise.race([ended, poll().then(() => sleep(POLL_MS, false))])));
  polls.push(await collect())
  const blame = [...new Set(polls.flatMap(blameIn))]
  const stalls = polls.filter(({ disruption }) => disruption?.stall).length
  const heldBack = polls.filter(({ disruption }) => isHeldBack(disruption)).length
  const symptoms = polls.flatMap(({ suspicion }) => suspicion.filter((one) => !one.isDismissed).map(({ kind }) => kind))
  console.log(
    `${name}: ${polls.length} polls, ${stalls} with a stall, ${heldBack} with batches held back; reported: ${[...new Set(symptoms)].join(', ') || 'nothing'}; blamed: ${blame.join('; ') || 'nobody'}`,
  )
  if (blame.length > 0) process.exitCode = 1
}

try {
  await cluster.up(['-n', String(n), '--tolerance', '1/3', '--retention', '1d', ...positionals])
  await withCluster(cluster, async ({ client }) => {
    const crypto = loadCrypto()
    const faults = new FaultCollector(
      crypto,
      verifiedEpochs(cluster, crypto.bls),
      new FaultReportCollector(client, n, 0, 10_000),
    )
    const collect = () => faults.collect()
    await observe(
      'saturated',
      collect,
      underLoad(() => wait(phaseMs)),
    )
    await observe('starved', collect, underLoad(starve))
    await observe('healing', collect, underLoad(partitionAndHeal))
    const { transactions } = await client.briefStatus()
    console.log(`${transactions} transactions were executed`)
    if (transactions === 0) process.exitCode = 1
  })
} finally {
  await cluster.end(false)
}
