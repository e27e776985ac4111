/**
 * Describes the nodes that are running but not participating, and what the operator can do about
 * each.
 */

import { signersText } from '../../../inspect/drawing/signer-numbers.js'
import type { StateRecoveryProgress } from '../../../protocol/core/state-loss/state-recovery.js'
import { clusterFlagSuffix } from '../cluster-folder.js'
import { isRemoteCluster } from '../remote-cluster.js'
import type { ClusterStatus, SignerStatus } from './collect-status.js'

/**
 * Returns warnings about nodes that are paused, recovering or unable to vote. With `among`, only
 * these signers are described. `proved` lists the signers against which there is verified evidence.
 */
export function nonVotingWarnings(
  status: ClusterStatus,
  among?: readonly number[],
  proved: readonly number[] = [],
): string[] {
  const { cluster, signers, peers, ready, syncByzantineBound } = status
  const danger = forkDangerOf(status, proved)
  const accept = (index: number, what: string, flags: string) =>
    isRemoteCluster({ signers })
      ? `have its operator accept ${what}, with: musig signer start ${flags}`
      : `accept ${what} with: musig cluster restart ${index} ${flags}${clusterFlagSuffix(cluster)}`
  const acceptLoss = (index: number) => accept(index, 'the loss', '--accept-lost-history')
  const acceptRisk = (index: number) => accept(index, 'the risk of a fork', '--accept-lost-history --accept-fork-risk')
  const lift = ready ? undefined : liftAdvice({ cluster, signers })
  const riskyWayOut = (index: number) => {
    if (!danger) return `bring them back, or else ${acceptRisk(index)}`
    // A signer that has contradicted itself finds signatures that its records lack.
    if (proved.includes(index)) return `it counts as Byzantine already, so it adds no fault if you ${acceptRisk(index)}`
    return `${safeWayOut(status, danger.attackers)}. Do not accept the risk of a fork for signer ${index}: ${danger.text}`
  }
  const wayOut = (index: number) => {
    const lastResort = riskyWayOut(index)
    if (!lift) return lastResort
    // A Byzantine signer could otherwise hide the last resort, by claiming an order that nobody gave.
    return signers.some((signer) => isMuted(signers, signer.index, syncByzantineBound))
      ? lift
      : `${lift}; if that does not help, ${lastResort}`
  }
  const paused = [
    ...signers.flatMap(({ index, state }) => (state === 'paused' ? [String(index)] : [])),
    ...peers.flatMap(({ index, state }) => (state === 'paused' ? [`peer:${index}`] : [])),
  ]
  const pausedLine = `paused, and unresponsive to the other nodes: ${paused.join(', ')}; resume with: musig cluster resume ${paused.join(' ')}${clusterFlagSuffix(cluster)}`
  const others = signers.flatMap(({ index, state, returning: recovery, limits }) => {
    if (among?.includes(index) === false) return []
    if (state === 'returns' && (recovery?.stage === 'epoch-check' || recovery?.stage === 'next-epoch')) {
      const stalled = `but too few others are voting to end this one; ${wayOut(index)}`
      const unconfirmed = recovery.awaits.length > 0 ? ` (not yet confirmed by: ${recovery.awaits.join(', ')})` : ''
      const running =
        recovery.stage === 'epoch-check'
          ? `which it asks for once it has caught up and enough others have confirmed the current one${unconfirmed}`
          : `which it has asked for; if that does not begin, run: musig cluster renew${clusterFlagSuffix(cluster)}`
      return [
        `signer ${index} has lost records and signs nothing yet; it will sign again in the next epoch, ${ready ? running : stalled}`,
      ]
    }
    if (state === 'returns' && recovery) {
      const gone = recovery.awaits.filter((awaited) => isGone(signers[awaited]))
      const orEvict = ready ? ', or evict the signers that will not return' : ''
      const hint = gone.length > 0 ? `; start ${gone.join(', ')}${orEvict}` : ''
      const warning =
        danger && !proved.includes(index) ? `. Stop it, because it has accepted the risk of a fork: ${danger.text}` : ''
      return [
        `signer ${index} has lost records and signs nothing yet; ${describeRecoveryWait(recovery)}${hint}${warning}`,
      ]
    }
    if (state === 'behind') return [`signer ${index} is still catching up; stop no other signer until it is ready`]
    if (state === 'begins') {
      const orDamage = limits?.some(({ name }) => name === 'store-damage') ? 'its state is damaged, or ' : ''
      return [
        `signer ${index} is syncing from a snapshot, because ${orDamage}the batches that it lacks are pruned or too many; it votes again by itself once enough signers have served and confirmed one`,
      ]
    }
    if (state === 'follows')
      return [
        `signer ${index} signs nothing, because it has lost records; check that its disk is mounted, and otherwise ${acceptLoss(index)}`,
      ]
    return state === 'left behind'
      ? [
          `signer ${index} cannot execute further, because it lacks batches that the others have pruned; start an archive node that has them, or ${acceptLoss(index)}`,
        ]
      : []
  })
  return among || paused.length === 0 ? others : [pausedLine, ...others]
}

/**
 * Says why accepting the risk of a fork would hand the order to proven attackers, if it would. Each
 * signer that resumes within the epoch counts as Byzantine, and the attackers need not help to end it.
 */
function forkDangerOf(
  { signers, quorum, syncByzantineBound }: ClusterStatus,
  proved: readonly number[],
): { attackers: number[]; text: string } | undefined {
  const current = signers.filter(({ evictedIn, seat }) => evictedIn === null && seat !== null)
  const attackers = current.map(({ index }) => index).filter((index) => proved.includes(index))
  const others = current.filter(({ index }) => !attackers.includes(index))
  const lost = others.filter(({ state }) => state === 'returns' || state === 'follows')
  const accepting = lost.filter(({ returning }) => returning?.stage === 'statements')
  const needed = Math.min(lost.length, quorum - (others.length - lost.length))
  const faults = attackers.length + Math.max(1, needed, accepting.length)
  if (attackers.length === 0 || faults <= syncByzantineBound) return undefined
  const who = signersText(attackers)
  const text = `it then counts as Byzantine, which makes ${faults} with the provably faulty ${who}, where the cluster tolerates ${syncByzantineBound}. A proven attacker could then fork the order`
  return { attackers, text }
}

/** The epoch can end with the votes of a faulty signer, as long as no further one counts as Byzantine. */
function safeWayOut({ cluster, signers }: ClusterStatus, attackers: readonly number[]): string {
  const gone = signers.filter((one) => one.evictedIn === null && isGone(one) && !attackers.includes(one.index))
  const bringBack =
    gone.length > 0 ? `bring back ${signersText(gone.map(({ index }) => index))}, and if that is not enough, to ` : ''
  const commands = signers
    .filter(({ index, lie }) => attackers.includes(index) && lie)
    .map(({ index }) => `musig cluster restart ${index} --byzantine none${clusterFlagSuffix(cluster)}`)
  const how = commands.length > 0 ? ` (${commands.join('; ')})` : ''
  return `the safe way out is to ${bringBack}have ${signersText(attackers)} run correctly until the epoch has ended, with one process on the present store${how}, and to follow this status. If that is impossible, start a new cluster from an export (docs/operating/backups.md)`
}

/**
 * Advises lifting the operators' orders to ignore signers, if there are any. That is always safe, and
 * may be all that a cluster without a quorum needs, so it comes before any advice that has a risk.
 */
export function liftAdvice({ cluster, signers }: Pick<ClusterStatus, 'cluster' | 'signers'>): string | undefined {
  const muted = [...new Set(signers.flatMap(({ ignoring = [] }) => ignoring))].sort((a, b) => a - b)
  if (muted.length === 0) return undefined
  const own = isRemoteCluster({ signers }) ? ' --at YOUR-SIGNER --token-file ITS-TOKEN' : ''
  const commands = muted.map((signer) => `musig cluster ignore ${signer} --lift${own}${clusterFlagSuffix(cluster)}`)
  return `first lift the order to ignore signer ${muted.join(' and signer ')}: ${commands.join(' and ')}`
}

/** Whether so many current signers report an order to ignore this one that one of them is honest. */
export function isMuted(signers: readonly SignerStatus[], index: number, byzantineBound: number): boolean {
  const current = signers.filter(({ evictedIn, seat }) => evictedIn === null && seat !== null)
  return current.filter(({ ignoring }) => ignoring?.includes(index)).length > byzantineBound
}

/** Whether a signer has no known process, locally or on a remote machine. */
function isGone(signer: SignerStatus | undefined): boolean {
  return signer?.state === 'down' || (signer?.pid === null && signer.state === 'silent')
}

/** Describes what a signer is waiting for while it recovers from state loss. */
function describeRecoveryWait({ awaits, lacks }: StateRecoveryProgress): string {
  if (lacks > 0)
    return `too few other signers still have their records to recover every decision: ${lacks} more must return with their present stores, or else start a new cluster from an export`
  if (awaits.length === 0) return 'it will sign again once it has caught up with the other signers'
  const [who, whose] =
    awaits.length === 1 ? [`signer ${awaits[0]} has`, 'it'] : [`signers ${awaits.join(', ')} have`, 'each of them']
  return `it will sign again once ${who} reported its earlier signatures, which ${whose} alone may hold`
}
