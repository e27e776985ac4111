/**
 * Injects faults into a cluster one at a time: kill -9 of some or all signers, pauses, partitions,
 * and slow or lossy links. The seed alone determines the faults. Most faults leave a quorum
 * connected, so that the cluster makes progress. After each fault, the cluster gets time to
 * complete delayed work.
 */
import type { SeededRandom } from '../../../src/lib/base/prng.js'
import type { LinkChange } from '../../../src/lib/tools/cluster/local/inject-network-faults.js'
import { untilCaughtUp } from './caught-up.js'
import type { TemporaryCluster } from './temporary-cluster.js'

type Kind =
  | { type: 'kill' | 'killAll' | 'pause'; signers: number[] }
  /** These signers are killed and their stores deleted; they restart with the loss accepted. */
  | { type: 'lose'; signers: number[] }
  /** The named signers on one side, all others on the other. */
  | { type: 'partition'; signers: number[] }
  | { type: 'links'; links: (LinkChange & { delayMs: number; loss: number })[] }

type Fault = Kind & {
  /** The duration of the fault. */
  holdMs: number
  /** The fault-free time before this fault. */
  quietMs: number
}

/** How often each fault occurred. */
export type FaultCounts = Record<Kind['type'], number>
export const NO_FAULTS: FaultCounts = { kill: 0, killAll: 0, lose: 0, pause: 0, partition: 0, links: 0 }

/** The share of faults that leave a quorum connected, if the cluster can lose a signer at all. */
const QUORUM_PRESERVING_SHARE = 0.85
const FAULTY_LINKS = 4

/**
 * Injects and heals faults until `isOver` returns true. Logs each fault, and returns the counts.
 * Only the first `n` signers are hit. Any further signer is faulty throughout, so no store is lost.
 */
export async function injectFaults(
  cluster: TemporaryCluster,
  n: number,
  crashBound: number,
  random: SeededRandom,
  isOver: () => boolean,
  log: (line: string) => void,
): Promise<FaultCounts> {
  const counts = { ...NO_FAULTS }
  const mayLoseStores = n === cluster.folder.read().signers.length
  while (!isOver()) {
    const fault = nextFault(n, crashBound, random)
    if (fault.type === 'lose' && !mayLoseStores) continue
    await until(fault.quietMs, isOver)
    // A signer counts as down until it has recovered. A second loss before then can leave too few
    // signers to end the epoch, and they would rightly wait for an operator (protocol/loss.md).
    if (fault.type === 'lose' && counts.lose > 0) await untilCaughtUp(cluster, isOver)
    if (isOver()) break
    log(`${describeFault(fault)} for ${fault.holdMs} ms`)
    const heal = await begin(cluster, fault)
    if (heal) counts[fault.type]++
    await until(fault.holdMs, isOver)
    await heal?.()
  }
  return counts
}

function nextFault(n: number, crashBound: number, random: SeededRandom): Fault {
  const most = random.fraction() < QUORUM_PRESERVING_SHARE ? Math.max(1, crashBound) : Math.max(1, Math.floor(n / 2))
  const kind = nextKind(n, pickSigners(n, 1 + random.upTo(most - 1), random), random)
  return {
    ...kind,
    holdMs: 500 + random.upTo(kind.type === 'kill' || kind.type === 'killAll' ? 2_500 : 6_000),
    quietMs: 1_500 + random.upTo(4_000),
  }
}

function nextKind(n: number, signers: number[], random: SeededRandom): Kind {
  const draw = random.fraction()
  if (draw < 0.06) return { type: 'killAll', signers: pickSigners(n, n, random) }
  if (draw < 0.3 || n === 1) return { type: 'kill', signers }
  // At most two stores are lost, so that the remaining signers still know every decision.
  if (draw < 0.36 && n > 3) return { type: 'lose', signers: signers.slice(0, 2) }
  if (draw < 0.55) return { type: 'pause', signers }
  if (draw < 0.75) return { type: 'partition', signers }
  const links = Array.from({ length: 1 + random.upTo(FAULTY_LINKS - 1) }, () => {
    const from = signers[random.upTo(signers.length - 1)] ?? 0
    const to = (from + 1 + random.upTo(n - 2)) % n
    return { from, to, delayMs: random.upTo(400), loss: random.upTo(50) / 100, oneWay: random.fraction() < 0.5 }
  })
  return { type: 'links', links }
}

/** Picks `count` of `n` signers at random, and returns their indexes in ascending order. */
export function pickSigners(n: number, count: number, random: SeededRandom): number[] {
  const signers = Array.from({ length: n }, (_, i) => i)
  while (signers.length > count) signers.splice(random.upTo(signers.length - 1), 1)
  return signers
}

/**
 * Begins a fault; returns the function that ends it, or undefined if the process was not running.
 */
async function begin(cluster: TemporaryCluster, fault: Kind): Promise<(() => Promise<unknown>) | undefined> {
  if (fault.type === 'partition') {
    await cluster.partition(fault.signers.join())
    return () => cluster.heal()
  }
  if (fault.type === 'links') {
    for (const link of fault.links) await cluster.link(link)
    return () => cluster.heal()
  }
  if (fault.type === 'lose') {
    await cluster.lose(fault.signers)
    return () => cluster.accept(fault.signers)
  }
  const pids = await cluster.pids()
  const hit = fault.signers.flatMap((signer) => {
    const pid = pids.get(signer)
    return pid !== undefined && send(pid, fault.type === 'pause' ? 'SIGSTOP' : 'SIGKILL') ? [pid] : []
  })
  if (hit.length === 0) return undefined
  if (fault.type !== 'pause') return () => cluster.startKilled()
  return async () => {
    for (const pid of hit) send(pid, 'SIGCONT')
  }
}

function describeFault(fault: Kind): string {
  if (fault.type !== 'links') return `${fault.type} ${fault.signers.join()}`
  return `links ${fault.links.map(({ from, to, delayMs, loss, oneWay }) => `${from}${oneWay ? '→' : '–'}${to} +${delayMs} ms −${Math.round(loss * 100)} %`).join(', ')}`
}

async function until(ms: number, isOver: () => boolean): Promise<void> {
  const deadline = performance.now() + ms
  while (performance.now() < deadline && !isOver()) await new Promise((resolve) => setTimeout(resolve, 50))
}

/** Sends a signal to a process. Returns false if the process no longer exists. */
function send(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}
