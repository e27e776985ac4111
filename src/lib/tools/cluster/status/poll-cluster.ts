/** Polls a cluster once for everything that decides its health. */

import { isDeepStrictEqual } from 'node:util'
import { toHex } from '../../../base/bytes.js'
import { Client } from '../../../client/client.js'
import { marginText } from '../../../inspect/faults/describe-margin.js'
import { FaultCollector } from '../../../inspect/faults/fault-collector.js'
import type { EvidenceContext } from '../../../inspect/faults/fault-sources.js'
import { spareSigners } from '../../../protocol/diagnostics/quorum-margin.js'
import { loadCrypto } from '../../../system/crypto/load-crypto.js'
import { ClusterFolder, clusterFlagSuffix } from '../cluster-folder.js'
import { followRemoteCluster } from '../follow-remote-cluster.js'
import { verifiedEpochs } from '../load-and-verify-manifests.js'
import type { ClusterLocation } from '../open-cluster-client.js'
import { isRemoteCluster } from '../remote-cluster.js'
import type { Poll } from './cluster-health.js'
import { type ClusterStatus, clusterStatus, type StatusOptions } from './collect-status.js'
import { disruptionOf } from './disruption-of-cluster.js'
import { FaultReportCollector, faultReportOf, type NodeFaultReport } from './fault-reports.js'

/** Follows a remote cluster whose signers may have joined, left or moved. Throws the errors of `clusterStatus`. */
export async function pollCluster(location: ClusterLocation, options: Pick<StatusOptions, 'digests'>): Promise<Poll> {
  const folder = new ClusterFolder(location.home, location.cluster)
  const poll = await pollOnce(location, folder, options)
  const { signers, unstarted, epoch } = poll.status
  const [record, current] = [folder.read(), signers.filter(({ evictedIn }) => evictedIn === null)]
  const mayHaveChanged =
    unstarted > 0 ||
    folder.manifest(record, epoch).epoch !== epoch ||
    current.some(({ state, seat }) => state === 'silent' || state === 'evicted' || seat === null)
  if (!isRemoteCluster(record) || !mayHaveChanged) return poll
  await followRemoteCluster(location)
  return isDeepStrictEqual(folder.read(), record) ? poll : pollOnce(location, folder, options)
}

async function pollOnce(
  location: ClusterLocation,
  folder: ClusterFolder,
  options: Pick<StatusOptions, 'digests'>,
): Promise<Poll> {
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
    return { status, reports, faults: { ...faults, disruption: disruptionOf(status, reports, faults) } }
  } finally {
    client.close()
  }
}

/** Returns a warning if the signers that still run are no quorum, or are one only with a doubtful signer. */
export async function quorumWarning(location: ClusterLocation): Promise<string | undefined> {
  const { status, reports, faults } = await pollCluster(location, { digests: 'none' })
  const { margin } = disruptionOf(status, reports, faults)
  return spareSigners(margin) < 0 ? `the cluster now ${marginText(margin)}` : undefined
}

/** Returns the provably faulty signers, but fetches proofs only if the advice on a lost store needs them. */
export async function provedBesideLoss(location: ClusterLocation, { signers }: ClusterStatus): Promise<number[]> {
  if (!signers.some(({ state }) => state === 'returns')) return []
  const { faults } = await pollCluster(location, { digests: 'none' })
  return faults.evidence.flatMap((proof) => proof.signers)
}

async function collectFaults(
  location: ClusterLocation,
  nodes: FaultReportCollector,
  reports: NodeFaultReport[],
): Promise<Poll['faults']> {
  const crypto = loadCrypto()
  const hasProofs = reports.some(({ proofs }) => proofs.length > 0)
  const context = hasProofs ? verifiedEpochs(location, crypto.bls) : storedEpochs(location)
  return new FaultCollector(crypto, context, nodes.withReports(reports)).collect()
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
