/** The time limit of a step, without the time that a Byzantine source of a snapshot may cost. */
import { signerIndexOf } from '../../../src/lib/protocol/model/reconfiguration.js'
import { byzantineBoundOf } from '../../../src/lib/protocol/model/witnesses.js'
import type { Cluster } from './cluster.js'
import type { Host } from './host.js'

const POLL_MS = 1_000

/**
 * Resolves with whether the work ends within the limit. The time in which an honest node verifies a
 * Byzantine signer's snapshot does not count, up to the f + 1 minutes of one turn (SNAP-19).
 */
export async function endsInTime(cluster: Cluster, work: Promise<unknown>, limitMs: number): Promise<boolean> {
  const done = work.then(() => true)
  let excusableMs = (byzantineBoundOf(cluster.manifest) + 1) * 60_000
  for (let leftMs = limitMs; leftMs > 0; ) {
    if (await Promise.race([done, cluster.sleep(POLL_MS)])) return true
    if (excusableMs > 0 && cluster.hosts.some((host) => verifiesAttacker(cluster, host))) excusableMs -= POLL_MS
    else leftMs -= POLL_MS
  }
  return false
}

function verifiesAttacker({ signers }: Cluster, { replica, identity }: Host): boolean {
  const attempt = replica?.stateSync.attempt
  if (identity.isByzantine || attempt?.progress.phase !== 'rehearsing') return false
  const { links } = attempt['options']
  return signers.some(
    (source) =>
      source.identity.isByzantine && signerIndexOf(links, source.identity.publicKey) === attempt.progress.signer,
  )
}
