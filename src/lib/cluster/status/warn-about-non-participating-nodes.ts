/**
 * Describes the nodes that are running but not participating, and what the operator can do about
 * each.
 */
import type { StateRecoveryProgress } from '../../core/state-loss/state-recovery.js'
import { clusterFlagSuffix } from '../cluster-folder.js'
import { isRemoteCluster } from '../remote-cluster.js'
import type { ClusterStatus, SignerStatus } from './collect-status.js'

/**
 * Returns warnings about nodes that are paused, recovering or unable to vote. With `among`, only
 * these signers are described.
 */
export function nonVotingWarnings(
  { cluster, signers, peers, ready, syncByzantineBound }: ClusterStatus,
  among?: readonly number[],
): string[] {
  const accept = (index: number, what: string, flags: string) =>
    isRemoteCluster({ signers })
      ? `have its operator accept ${what}, with: musig signer start ${flags}`
      : `accept ${what} with: musig cluster restart ${index} ${flags}${clusterFlagSuffix(cluster)}`
  const acceptLoss = (index: number) => accept(index, 'the loss', '--accept-lost-history')
  const acceptRisk = (index: number) => accept(index, 'the risk of a fork', '--accept-lost-history --accept-fork-risk')
  const lift = ready ? undefined : liftAdvice({ cluster, signers })
  const wayOut = (index: number) => {
    const lastResort = `bring them back, or else ${acceptRisk(index)}`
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
      return [`signer ${index} has lost records and signs nothing yet; ${describeRecoveryWait(recovery)}${hint}`]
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
