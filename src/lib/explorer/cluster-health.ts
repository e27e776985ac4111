/**
 * Judges the health of a cluster and of each signer. The worst fact decides, so a cluster that
 * commits is not called healthy while a signer is down, cut off or provably faulty.
 */
import { clusterFlagSuffix } from '../cluster/cluster-folder.js'
import { networkLines } from '../cluster/local/inject-network-faults.js'
import { limitLines } from '../cluster/status/capacity-limit-reports.js'
import { clockWarnings } from '../cluster/status/clock-skew.js'
import type { ClusterStatus, SignerStatus } from '../cluster/status/collect-status.js'
import { orderWarnings } from '../cluster/status/order-divergence.js'
import { divergedWarnings, machineWarnings } from '../cluster/status/state-machine-warnings.js'
import { nonVotingWarnings } from '../cluster/status/warn-about-non-participating-nodes.js'
import type { Tone } from '../design/components.js'
import { signerRanges } from '../inspect/multi-signature-diagram-layout.js'
import type { Overview } from './cluster-data-source.js'
import { median } from './throughput-history.js'

/** A current signer, with the worst fact about it. */
export interface SignerHealth extends SignerStatus {
  /** The words that complete “signer 3 is …”. */
  readonly condition: string
  readonly tone: Tone
  /** The signers to which it has a link that both ends report. Undefined if it reports nothing. */
  readonly links: readonly number[] | undefined
  readonly uptimeMs: number | undefined
  readonly storeBytes: number | undefined
}

/** The verdict on a cluster. */
export interface ClusterHealth {
  readonly verdict: 'Healthy' | 'Degraded' | 'No quorum' | 'Halted' | 'Diverged' | 'Down'
  readonly tone: Tone
  /** Names the signers and peers that are not well, the worst first. Empty if all are. */
  readonly causes: string
  /** Further facts, with the way out. */
  readonly details: readonly string[]
  readonly signers: readonly SignerHealth[]
  /** The sets of signers that reach each other, the largest first. */
  readonly groups: readonly (readonly number[])[]
  /** The signers that count towards a quorum now. */
  readonly voters: readonly number[]
}

const WAITING = 'waiting for a quorum'
/** Plain words for the states of `cluster status` that do not explain themselves. */
const CONDITIONS = new Map(
  Object.entries({
    silent: 'not responding',
    compares: 'verifying the log',
    follows: 'not voting',
    returns: 'recovering',
    begins: 'syncing',
    'no quorum': WAITING,
  }),
)
/** The conditions that count as failures, the worst first. */
const FAILURES = ['provably faulty', 'diverged', 'halted', 'down', 'not responding', 'partitioned', 'left behind']
/** A signer is behind if it lacks this many batches. Signers are not all queried at one instant. */
const BEHIND_BATCHES = 500

/** Returns the position of a condition in the order from worst to best. */
export function rankOf({ condition, tone }: SignerHealth): number {
  return tone === 'bad' ? FAILURES.indexOf(condition) : FAILURES.length + Number(tone === 'good')
}

/** Judges a cluster by the results of one poll. */
export function healthOf({ status, faults, reports }: Omit<Overview, 'latest'>): ClusterHealth {
  const current = status.signers.filter(({ evictedIn }) => evictedIn === null)
  const reported = new Map(reports.map(({ node, status: own }) => [node, own]))
  const connected = new Map(current.map(({ index }) => [index, new Set(reported.get(index)?.connected)]))
  const reaches = (from: SignerStatus, to: SignerStatus) => connected.get(from.index)?.has(to.seat ?? -1)
  const linksOf = (one: SignerStatus) =>
    current.filter((other) => reaches(one, other) && reaches(other, one)).map(({ index }) => index)
  const links = new Map(current.filter(({ index }) => reported.get(index)).map((one) => [one.index, linksOf(one)]))
  const groups = groupsOf(links)
  const usual = median(current.flatMap(({ executed }) => executed ?? [])) ?? 0
  const conditionOf = ({ index, state, lie: strategy, executed }: SignerStatus) => {
    if (faults.evidence.some((proof) => proof.signers.includes(index))) return 'provably faulty'
    // The largest group is only waiting for the signers that are cut off from it.
    if (['no quorum', 'partitioned'].includes(state) && groups.length > 1)
      return groups[0]?.includes(index) ? WAITING : 'partitioned'
    if (state !== 'ready') return CONDITIONS.get(state) ?? state
    return strategy !== null ? 'Byzantine' : usual - (executed ?? usual) > BEHIND_BATCHES ? 'behind' : 'ready'
  }
  const signers = current.map((signer): SignerHealth => {
    const condition = conditionOf(signer)
    const tone = condition === 'ready' ? 'good' : FAILURES.includes(condition) ? 'bad' : 'warn'
    const own = reported.get(signer.index)
    const [uptimeMs, storeBytes] = [own?.uptimeMs, own?.storeBytes].map((n) => (Number.isFinite(n) ? n : undefined))
    return { ...signer, condition, tone, links: links.get(signer.index), uptimeMs, storeBytes }
  })
  const causes = causesOf(signers, status.peers)
  const warnings = warningsOf(status)
  const failure = failureOf(status, signers)
  const isDegraded = causes !== '' || warnings.length > 0 || status.network.links.some(({ loss }) => loss > 0)
  const isGrave = failure !== undefined || signers.some(({ condition }) => condition === 'provably faulty')
  return {
    verdict: failure ?? (isDegraded ? 'Degraded' : 'Healthy'),
    tone: isGrave ? 'bad' : isDegraded ? 'warn' : 'good',
    causes,
    details: [...warnings, ...networkLines(status.network)],
    signers,
    groups,
    voters: current.filter(({ state }) => ['ready', 'diverged', 'halted'].includes(state)).map(({ index }) => index),
  }
}

/** Returns the connected components of a graph, the largest first. */
function groupsOf(links: ReadonlyMap<number, readonly number[]>): number[][] {
  const groups: Set<number>[] = []
  for (const first of links.keys()) {
    if (groups.some((group) => group.has(first))) continue
    const group = new Set([first])
    for (const member of group) for (const other of links.get(member) ?? []) group.add(other)
    groups.push(group)
  }
  return groups.map((group) => [...group]).sort((a, b) => b.length - a.length)
}

function failureOf(status: ClusterStatus, signers: readonly SignerHealth[]): ClusterHealth['verdict'] | undefined {
  if (status.orders.length + status.machine.differing.length + divergedWarnings(status).length > 0) return 'Diverged'
  if (status.ready) return undefined
  return signers.every(({ state }) => state === 'down') ? 'Down' : status.halted ? 'Halted' : 'No quorum'
}

function causesOf(signers: readonly SignerHealth[], peers: ClusterStatus['peers']): string {
  const sentences = (role: string, nodes: readonly { index: number; condition: string }[]) =>
    [...new Set(nodes.map(({ condition }) => condition))].map((condition) => {
      const alike = nodes.filter((node) => node.condition === condition).map(({ index }) => index)
      return `${role}${alike.length > 1 ? 's' : ''} ${signerRanges(alike)} ${alike.length > 1 ? 'are' : 'is'} ${condition}`
    })
  const unwell = signers.filter(({ tone, condition }) => tone !== 'good' && condition !== WAITING)
  const stopped = peers
    .filter(({ state }) => state !== 'level' && state !== 'behind')
    .map(({ index, state }) => ({
      index,
      condition: state === 'no signer' ? 'cut off' : (CONDITIONS.get(state) ?? state),
    }))
  return [
    ...sentences(
      'signer',
      unwell.sort((a, b) => rankOf(a) - rankOf(b)),
    ),
    ...sentences('peer', stopped),
  ].join('; ')
}

function warningsOf(status: ClusterStatus): string[] {
  const down = status.signers.filter(({ state }) => state === 'down').map(({ index }) => index)
  const start = `musig cluster ${down.length === status.n ? 'up' : `restart ${down.join(' ')}`}`
  return [
    ...orderWarnings(status.orders),
    ...machineWarnings(status),
    ...(down.length > 0
      ? [`To start the signers that are down, run: ${start}${clusterFlagSuffix(status.cluster)}`]
      : []),
    ...nonVotingWarnings(status),
    ...clockWarnings(status),
    ...limitLines(status.limitWarnings),
  ]
}
