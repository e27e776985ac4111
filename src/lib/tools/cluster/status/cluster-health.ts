/**
 * Judges the health of a cluster and of each signer. The worst fact decides, so a cluster that
 * commits is not called healthy while a signer is down, cut off, provably faulty or suspected
 * of misbehaving.
 */

import { listOf } from '../../../base/normalize-user-input.js'
import { disputesIn, disputeText, suspicionsIn } from '../../../inspect/batch/verdict.js'
import { signerRanges, signersArgument, signersText } from '../../../inspect/drawing/signer-numbers.js'
import { disruptionLines } from '../../../inspect/faults/describe-disruption.js'
import { provedIn } from '../../../inspect/faults/disruption.js'
import { undeliveredText, unknownEpochText } from '../../../inspect/faults/fault-summary.js'
import type { FaultsData } from '../../../inspect/faults/merge-fault-reports.js'
import type { FaultKind } from '../../../inspect/faults/observations.js'
import { stateName } from '../../../inspect/faults/state-names.js'
import type { Margin } from '../../../protocol/diagnostics/quorum-margin.js'
import { clusterFlagSuffix } from '../cluster-folder.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { limitLines } from './capacity-limit-reports.js'
import { clockWarnings } from './clock-skew.js'
import type { ClusterStatus, SignerStatus } from './collect-status.js'
import { disruptionOf } from './disruption-of-cluster.js'
import type { NodeFaultReport } from './fault-reports.js'
import { haltedPeerCauses, haltedPeerWarnings } from './halted-peers.js'
import { openReadWarnings } from './open-reads.js'
import { orderWarnings } from './order-divergence.js'
import { overdueBatchLines, overdueLines } from './stall.js'
import { divergedWarnings, engineWarnings, machineNotes, machineWarnings } from './state-machine-warnings.js'
import { preparationWarnings } from './upgrade-progress.js'
import { isMuted, liftAdvice, nonVotingWarnings } from './warn-about-non-participating-nodes.js'

type Tone = 'good' | 'warn' | 'bad'

/** The results of one poll of a cluster. `faults` holds only verified evidence. */
export interface Poll {
  readonly status: ClusterStatus
  readonly faults: FaultsData
  readonly reports: readonly NodeFaultReport[]
}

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
  readonly verdict: 'Healthy' | 'Degraded' | 'Stalled' | 'No quorum' | 'Halted' | 'Diverged' | 'Down'
  readonly tone: Tone
  /** Names the signers and peers that are not well, the worst first. Empty if all are. */
  readonly causes: string
  /** What needs attention, with the way out. */
  readonly warnings: readonly string[]
  readonly signers: readonly SignerHealth[]
  /** The sets of signers that reach each other, the largest first. */
  readonly groups: readonly (readonly number[])[]
  /** The signers that are ready to vote now, by their own word. */
  readonly voters: readonly number[]
  /** Who does not vote, and who is in doubt. */
  readonly margin: Margin
}

const WAITING = 'waiting for a quorum'
/** The conditions that count as failures, the worst first. */
const FAILURES = ['provably faulty', 'diverged', 'halted', 'down', 'not responding', 'partitioned', 'left behind']
/** The conditions of a signer that an operator can bring back. */
const UNREACHABLE = ['down', 'paused', 'not responding', 'partitioned']
/**
 * The suspicions that an ordinary restart or a slow link causes, or that the status measures itself.
 * They do not make a cluster degraded.
 */
const PASSING_SUSPICIONS: readonly FaultKind[] = ['late', 'absent', 'clock', 'outlier', 'two-processes']
/** A signer is behind if it lacks this many batches. Signers are not all queried at one instant. */
const BEHIND_BATCHES = 500

/** Returns the position of a condition in the order from worst to best. */
export function rankOf({ condition, tone }: SignerHealth): number {
  return tone === 'bad' ? FAILURES.indexOf(condition) : FAILURES.length + Number(tone === 'good')
}

/** Judges a cluster by the results of one poll. */
export function healthOf({ status, faults, reports }: Poll): ClusterHealth {
  const current = status.signers.filter(({ evictedIn, seat }) => evictedIn === null && seat !== null)
  const reported = new Map(reports.map(({ node, status: own }) => [node, own]))
  const connected = new Map(current.map(({ index }) => [index, new Set(reported.get(index)?.connected)]))
  const reaches = (from: SignerStatus, to: SignerStatus) => connected.get(from.index)?.has(to.seat ?? -1)
  const linksOf = (one: SignerStatus) =>
    current.filter((other) => reaches(one, other) && reaches(other, one)).map(({ index }) => index)
  const links = new Map(current.filter(({ index }) => reported.get(index)).map((one) => [one.index, linksOf(one)]))
  const groups = groupsOf(links)
  const counts = current.flatMap(({ executed }) => executed ?? []).sort((a, b) => a - b)
  const usual = counts[counts.length >> 1] ?? 0
  const suspects = suspicionsIn(faults).flatMap(({ signer, kind }) => (PASSING_SUSPICIONS.includes(kind) ? [] : signer))
  const hung = faults.suspicion.flatMap(({ signer, kind }) => (kind === 'disk' ? signer : []))
  const conditionOf = ({ index, state, lie: strategy, executed, overdueBatch }: SignerStatus) => {
    if (faults.evidence.some((proof) => proof.signers.includes(index))) return 'provably faulty'
    // The largest group is only waiting for the signers that are cut off from it.
    if (['no quorum', 'partitioned'].includes(state) && groups.length > 1)
      return groups[0]?.includes(index) ? WAITING : 'partitioned'
    if (state === 'no quorum' && isMuted(current, index, status.syncByzantineBound)) return 'ignored'
    if (hung.includes(index)) return 'waiting for its disk'
    if (overdueBatch && (state === 'ready' || state === 'behind')) return 'waiting for a batch'
    if (state !== 'ready') return state === 'no quorum' ? WAITING : stateName(state)
    if (suspects.includes(index)) return 'suspected'
    return strategy !== null ? 'Byzantine' : usual - (executed ?? usual) > BEHIND_BATCHES ? 'behind' : 'ready'
  }
  const signers = current.map((signer): SignerHealth => {
    const condition = conditionOf(signer)
    const tone = condition === 'ready' ? 'good' : FAILURES.includes(condition) ? 'bad' : 'warn'
    const own = reported.get(signer.index)
    const [uptimeMs, storeBytes] = [own?.uptimeMs, own?.storeBytes].map((n) => (Number.isFinite(n) ? n : undefined))
    return { ...signer, condition, tone, links: links.get(signer.index), uptimeMs, storeBytes }
  })
  const causes = causesOf(signers, status)
  const voters = current
    .filter(({ state }) => ['ready', 'diverged', 'halted'].includes(state))
    .map(({ index }) => index)
  const { margin } = disruptionOf(status, reports, faults)
  // A signer to which an honest one has a link runs, even if this command cannot see it.
  const linked = current
    .filter((one) => current.filter((other) => reaches(other, one)).length > status.syncByzantineBound)
    .map(({ index }) => index)
  const warnings = [
    ...warningsOf(status, signers, { voters, margin }, linked),
    ...hung.map(
      (signer) => `The disk of signer ${signer} hangs, so it cannot vote. It stops itself unless the write ends.`,
    ),
    ...unprovedWarnings(status, faults),
    ...disruptionLines(faults, clusterFlagSuffix(status.cluster)),
  ]
  const failure = failureOf(status, signers)
  const isDegraded = causes !== '' || warnings.length > 0 || status.network.links.some(({ loss }) => loss > 0)
  const isGrave = failure !== undefined || signers.some(({ condition }) => condition === 'provably faulty')
  return {
    verdict: failure ?? (isDegraded ? 'Degraded' : 'Healthy'),
    tone: isGrave ? 'bad' : isDegraded ? 'warn' : 'good',
    causes,
    warnings: [
      ...warnings,
      ...machineNotes(status),
      ...preparationWarnings(status),
      ...engineWarnings(status),
      ...openReadWarnings(status.cluster, status.signers),
    ],
    signers,
    groups,
    voters,
    margin,
  }
}

/** Returns the signs that some signer is faulty, although it is not known which. */
function unprovedWarnings({ cluster, syncByzantineBound }: ClusterStatus, faults: FaultsData): string[] {
  const { suspicion, undelivered = [], unchecked } = faults
  const named = [
    ...provedIn(faults),
    ...suspicionsIn(faults).flatMap(({ signer, kind }) => (PASSING_SUSPICIONS.includes(kind) ? [] : signer)),
  ]
  const disputes = disputesIn({
    suspicion: suspicion.filter(({ signer, kind }) => !PASSING_SUSPICIONS.includes(kind) && !named.includes(signer)),
  })
  const next = `See: musig inspect faults${clusterFlagSuffix(cluster)}`
  return [
    ...(disputes.length > 0 ? [`${disputeText(disputes)} ${next}`] : []),
    ...(undelivered.length > syncByzantineBound ? [`${undeliveredText(undelivered)} ${next}`] : []),
    ...(unchecked && unchecked.proofs.length > syncByzantineBound ? [`${unknownEpochText(unchecked)} ${next}`] : []),
  ]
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
  if (status.stalled) return 'Stalled'
  return signers.every(({ state }) => state === 'down') ? 'Down' : status.halted ? 'Halted' : 'No quorum'
}

/**
 * Returns the names of these nodes in brackets, if one of them ends in another number than its own.
 * An operator who reads only “signer 1” would look for the pod bank-1, and replace a healthy signer.
 */
function namesIfMisleading(nodes: readonly { index: number; name?: string }[]): string {
  const isMisleading = nodes.some(({ index, name = '' }) => Number(/-(\d+)$/.exec(name)?.[1] ?? index) !== index)
  return isMisleading ? ` (${nodes.map(({ name }) => name).join(', ')})` : ''
}

function causesOf(signers: readonly SignerHealth[], status: ClusterStatus): string {
  const { peers, unstartedNames = [] } = status
  const unchecked = signers
    .filter(({ knowsToken, tone }) => !knowsToken && tone === 'good')
    .map((signer) => ({ ...signer, condition: 'refusing your token' }))
  const isRemote = isRemoteCluster(status)
  const sentences = (role: string, nodes: readonly { index: number; name?: string; condition: string }[]) =>
    [...new Set(nodes.map(({ condition }) => condition))].map((condition) => {
      const alike = nodes.filter((node) => node.condition === condition)
      const who = signerRanges(alike.map(({ index }) => index)) + (isRemote ? namesIfMisleading(alike) : '')
      return `${role}${alike.length > 1 ? 's' : ''} ${who} ${alike.length > 1 ? 'are' : 'is'} ${condition}`
    })
  const unwell = signers.filter(({ tone, condition }) => tone !== 'good' && condition !== WAITING)
  const stopped = peers
    .filter(({ state }) => state !== 'level' && state !== 'behind')
    .map(({ index, state }) => ({
      index,
      condition: state === 'no signer' ? 'cut off' : stateName(state),
    }))
  const writers = (nodes: readonly Pick<SignerStatus, 'index' | 'sinks'>[]) =>
    nodes
      .filter(({ sinks }) => sinks.some(({ type, state }) => type === 'history' && state === 'failing'))
      .map(({ index }) => ({ index, condition: 'failing to keep the history' }))
  return [
    ...sentences(
      'signer',
      unwell.sort((a, b) => rankOf(a) - rankOf(b)),
    ),
    // The verdict must not be Healthy while a signer has not been checked.
    ...(unstartedNames.length > 0 ? [`no address is known for ${listOf(unstartedNames)}`] : []),
    ...sentences('signer', unchecked),
    ...sentences('signer', writers(signers)),
    ...sentences('peer', [...stopped, ...writers(peers)]),
    ...haltedPeerCauses(status),
  ].join('; ')
}

/** Advises an eviction only if the cluster can order it, and keeps a quorum afterwards. */
function evictionAdvice(status: ClusterStatus, faulty: readonly number[], margin: Margin): string {
  const at = clusterFlagSuffix(status.cluster)
  const fact = `There is evidence against ${signersText(faulty)} (musig inspect faults${at})`
  const [subject, object, possessive] = faulty.length === 1 ? ['it', 'it', 'its'] : ['they', 'them', 'their']
  // Signers leave one at a time, so the other faulty ones still vote when the first one leaves.
  const lacking = new Set([...margin.absent, ...margin.doubtful.filter((signer) => !faulty.includes(signer))])
  const others = status.n - status.unstarted - lacking.size - Number(!faulty.some((signer) => lacking.has(signer)))
  if (!(status.ready || status.halted) || others < Math.min(status.quorum, status.n - 1))
    return `${fact}; ${subject} can be evicted once a quorum of the other signers makes progress`
  if (isRemoteCluster(status))
    return `${fact}; propose ${possessive} replacement or eviction with: musig manifest propose${at}`
  const evict = faulty.length === 1 ? `, or evict it (musig cluster evict ${faulty[0]}${at})` : ''
  return `${fact}; replace ${object} (musig cluster replace ${signersArgument(faulty)}${at})${evict}`
}

function warningsOf(
  status: ClusterStatus,
  signers: readonly SignerHealth[],
  { voters, margin }: Pick<ClusterHealth, 'voters' | 'margin'>,
  linked: readonly number[],
): string[] {
  const where = (holds: (signer: SignerHealth) => boolean) => signers.filter(holds).map(({ index }) => index)
  const down = where(({ state, index }) => state === 'down' && !linked.includes(index))
  const hidden = where(({ state, index }) => state === 'down' && linked.includes(index))
  const absent = where(({ index }) => !voters.includes(index))
  const faulty = where(({ condition }) => condition === 'provably faulty')
  const start = `musig cluster ${down.length === status.n ? 'up' : `restart ${down.join(' ')}`}`
  const lift = status.ready ? undefined : liftAdvice(status)
  return [
    ...orderWarnings(status.orders),
    ...(lift ? [`The cluster may need the votes of an ignored signer, so ${lift}`] : []),
    ...machineWarnings(status),
    ...haltedPeerWarnings(status),
    ...overdueLines(status, absent),
    ...overdueBatchLines(
      signers,
      where(({ condition, index }) => UNREACHABLE.includes(condition) && !linked.includes(index)),
    ),
    ...(down.length > 0
      ? [`To start the signers that are down, run: ${start}${clusterFlagSuffix(status.cluster)}`]
      : []),
    ...hidden.map((signer) => `The others have a link to signer ${signer}, so its key runs in another process.`),
    ...(faulty.length > 0 ? [evictionAdvice(status, faulty, margin)] : []),
    ...nonVotingWarnings(status, undefined, faulty),
    ...clockWarnings(status),
    ...limitLines(status.limitWarnings),
  ]
}
