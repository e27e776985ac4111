/** Polls a cluster once for everything that decides its health. */

import { toHex } from '../../base/bytes.js'
import { Client } from '../../client/client.js'
import { loadCrypto } from '../../crypto/load-crypto.js'
import { type Disruption, mergeDisruption, voterMarginOf } from '../../inspect/faults/disruption.js'
import { type EvidenceContext, FaultCollector } from '../../inspect/faults/fault-collector.js'
import { ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { verifiedEpochs } from '../load-and-verify-manifests.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import type { Poll } from './cluster-health.js'
import { type ClusterStatus, clusterStatus, type StatusOptions } from './collect-status.js'
import { FaultReportCollector, faultReportOf, type NodeFaultReport } from './fault-reports.js'

/** A signer whose proofs have taken this long in total is asked for no more of them. */
const PROOF_BUDGET_MS = 3000

/** Throws the errors of `clusterStatus`. */
export async function pollCluster(location: ClusterLocation, options: Pick<StatusOptions, 'digests'>): Promise<Poll> {
  const folder = new ClusterFolder(location.home, location.cluster)
  const { signers, peers } = folder.read()
  const client = new Client({ clusterFile: folder.file })
  try {
    const nodes = new FaultReportCollector(client, signers.length, peers.length)
    const asking: Promise<NodeFaultReport>[] = []
    const onReport: StatusOptions['onReport'] = (signer, own) => asking.push(nodes.withConduct(signer, own))
    const [status, ofPeers] = await Promise.all([
      clusterStatus(folder, { ...options, client, onReport }),
      nodes.peerReports(),
    ])
    const reports = await Promise.all(asking)
    // A signer that rejects the token has no report either, but it does respond.
    const unresponsive = status.signers
      .filter(({ index, knowsToken }) => knowsToken && !reports.some(({ node }) => node === index))
      .map(({ index }) => faultReportOf(index, null, null))
    const faults = await collectFaults(location, nodes, [...reports, ...unresponsive, ...ofPeers])
    return { status, reports, faults: { ...faults, disruption: disruptionOf(status, reports) } }
  } finally {
    client.close()
  }
}

/** Returns the provably faulty signers, but fetches proofs only if the advice on a lost store needs them. */
export async function provedBesideLoss(location: ClusterLocation, { signers }: ClusterStatus): Promise<number[]> {
  if (!signers.some(({ state }) => state === 'returns')) return []
  const { faults } = await pollCluster(location, { digests: 'none' })
  return faults.evidence.flatMap((proof) => proof.signers)
}

/** The indexes in a report from another epoch may belong to other signers, so it is left out. */
export function disruptionOf(status: ClusterStatus, reports: readonly NodeFaultReport[]): Disruption {
  const { signers, epoch, n, quorum, syncByzantineBound } = status
  const numbers: number[] = []
  for (const { index, seat } of signers) if (seat !== null) numbers[seat] = index
  const current = signers
    .filter((signer) => signer.seat !== null && signer.epoch === epoch)
    .map(({ index }) => ({ ...reports.find(({ node }) => node === index)?.status, by: index, numbers }))
  const states = signers.filter(({ seat }) => seat !== null).map(({ index, state }) => [index, state] as const)
  return mergeDisruption(current, syncByzantineBound, voterMarginOf(states, n, quorum))
}

async function collectFaults(
  location: ClusterLocation,
  nodes: FaultReportCollector,
  reports: NodeFaultReport[],
): Promise<Poll['faults']> {
  const spentMs = new Map<string, number>()
  async function proof(name: string, file: string): Promise<unknown> {
    if ((spentMs.get(name) ?? 0) >= PROOF_BUDGET_MS) return undefined
    const startedAt = performance.now()
    // An error that a signer returns for its own proof must not hide the cluster's status.
    const document = await nodes.proof(name, file).catch(() => undefined)
    spentMs.set(name, (spentMs.get(name) ?? 0) + performance.now() - startedAt)
    return document
  }
  // One proof against each signer comes before further ones, which the budget may leave out.
  const sorted = reports.map((report) => {
    const distinct = new Map(report.proofs.map((claim) => [String(claim.signers), claim])).values()
    return { ...report, proofs: [...new Set([...distinct, ...report.proofs])] }
  })
  const crypto = loadCrypto()
  const hasProofs = reports.some(({ proofs }) => proofs.length > 0)
  return new FaultCollector(crypto, hasProofs ? verifiedEpochs(location, crypto.bls) : storedEpochs(location), {
    reports: async () => sorted,
    proof,
  }).collect()
}

/** Like `verifiedEpochs`, but skips the proofs of possession, which are slow to check and matter only for evidence. */
function storedEpochs({ home, cluster }: ClusterLocation): EvidenceContext {
  const folder = new ClusterFolder(home, cluster)
  const record = folder.read()
  const earlier = [0, ...record.epochs.map(({ epoch }) => epoch)].slice(0, -1).reverse()
  return {
    manifest: folder.manifest(record),
    earlier: earlier.map((epoch) => folder.manifest(record, epoch)),
    numbers: new Map(record.signers.map(({ publicKey, index }) => [toHex(publicKey), index])),
    at: clusterFlagSuffix(cluster),
  }
}
