/** Finds what disturbs a cluster and its margin to the quorum, with the states that only the status knows. */

import { present } from '../../../base/errors.js'
import { type Disruption, delayingIn, distrustedIn, mergeDisruption } from '../../../inspect/faults/disruption.js'
import type { FaultsData } from '../../../inspect/faults/merge-fault-reports.js'
import type { Margin } from '../../../protocol/diagnostics/quorum-margin.js'
import type { ClusterStatus } from './collect-status.js'
import type { NodeFaultReport } from './fault-reports.js'

/** The indexes in a report from another epoch may belong to other signers, so it is left out. */
export function disruptionOf(
  status: ClusterStatus,
  reports: readonly NodeFaultReport[],
  faults: FaultsData,
): Disruption & { margin: Margin } {
  const { signers, epoch, n, quorum, syncByzantineBound, unstarted } = status
  const numbers: number[] = []
  for (const { index, seat } of signers) if (seat !== null) numbers[seat] = index
  const current = signers
    .filter((signer) => signer.seat !== null && signer.epoch === epoch)
    .map(({ index }) => ({ ...reports.find(({ node }) => node === index)?.status, by: index, numbers }))
  const states = signers.filter(({ seat }) => seat !== null).map(({ index, state }) => [index, state] as const)
  // A signer that the cluster's folder does not list has no number, and nothing says that it votes.
  const voters = { n: n - unstarted, quorum, states, distrusted: distrustedIn(faults) }
  const disruption = mergeDisruption(current, syncByzantineBound, voters, delayingIn(faults))
  return { ...disruption, margin: present(disruption.margin, 'the margin') }
}
