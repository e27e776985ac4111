/** Tells people which members of a cluster wait for them, and what to do. */
import type { Returning } from '../core/loss/recall.js'
import { atCluster } from './cluster-folder.js'
import { isElsewhere } from './elsewhere.js'
import type { ClusterStatus, SignerStatus } from './status.js'

/**
 * Lines about signers and peers that run but do nothing for the cluster until a user acts. `among`:
 * only these signers.
 */
export function idleLines({ cluster, signers, peers }: ClusterStatus, among?: readonly number[]): string[] {
  const acceptLoss = (index: number) =>
    isElsewhere({ signers })
      ? 'have its operator accept the loss, with: musig signer start --accept-lost-history'
      : `accept the loss with: musig cluster restart ${index} --accept-lost-history${atCluster(cluster)}`
  const paused = [
    ...signers.flatMap(({ index, state }) => (state === 'paused' ? [String(index)] : [])),
    ...peers.flatMap(({ index, state }) => (state === 'paused' ? [`peer:${index}`] : [])),
  ]
  const pausedLine = `paused, and silent to the others: ${paused.join(', ')}; let them go on with: musig cluster resume ${paused.join(' ')}${atCluster(cluster)}`
  const others = signers.flatMap(({ index, state, returning }) => {
    if (among?.includes(index) === false) return []
    if (state === 'returns' && returning) {
      const gone = returning.awaits.filter((awaited) => isGone(signers[awaited]))
      const hint = gone.length > 0 ? `; start ${gone.join(', ')}, or evict what never comes back` : ''
      return [`signer ${index} has lost records and signs nothing yet; ${waitText(returning)}${hint}`]
    }
    if (state === 'begins')
      return [`signer ${index} begins from a snapshot, for the others have pruned what it lacks, and goes on by itself`]
    if (state === 'follows')
      return [
        `signer ${index} signs nothing, for records of it are lost; bring its store back, or ${acceptLoss(index)}`,
      ]
    return state === 'left behind'
      ? [
          `signer ${index} executes nothing more, for it lacks batches that the others have pruned; bring its store back, or ${acceptLoss(index)}`,
        ]
      : []
  })
  return among || paused.length === 0 ? others : [pausedLine, ...others]
}

/** Whether no process of a signer is known, here or elsewhere. */
function isGone(signer: SignerStatus | undefined): boolean {
  return signer?.state === 'down' || (signer?.pid === null && signer.state === 'silent')
}

/** What a signer waits for after a loss of records. */
function waitText({ awaits, lacks }: Returning): string {
  if (lacks > 0)
    return `too few others have their records to know all that was decided: bring the stores of ${lacks} more back`
  if (awaits.length === 0) return 'it does so by itself as soon as it is level with the others'
  const [who, whose] =
    awaits.length === 1 ? [`signer ${awaits[0]} has`, 'it'] : [`signers ${awaits.join(', ')} have`, 'each of them']
  return `it does so by itself once ${who} told what it had signed, which ${whose} alone may know`
}
