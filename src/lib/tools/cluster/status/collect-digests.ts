/**
 * Fetches the digests of a cluster's nodes. This is a second request after the one for their state,
 * so that a node whose digests are slow is never taken to be unresponsive.
 */
import type { Client } from '../../../client/client.js'
import { formatSignerRanges } from '../local/saved-network-faults.js'
import { readDigests } from '../validate-status-responses.js'
import type { Software } from './node-versions.js'

/** How long to wait for a node's incremental digests, and for digests that read every key. */
const INCREMENTAL_TIMEOUT_MS = 15_000
const FULL_TIMEOUT_MS = 60_000

/** A node's digests. They are null if they were not requested, or the node did not report them. */
export interface NodeDigests {
  /** A digest of the order of the batches on each key. */
  orderDigest: string | null
  /** A digest of the order of the current epoch's batches. */
  epochOrderDigest: string | null
  /** A digest of the set of executed batches, independent of their order. */
  executedDigest: string | null
  machineDigest: string | null
}

export const NO_DIGESTS: NodeDigests = {
  orderDigest: null,
  epochOrderDigest: null,
  executedDigest: null,
  machineDigest: null,
}

type Node = NodeDigests & Software & { index: number; executed: number | null }

/** Adds the digests to the nodes that have responded. `isIncremental` omits the `orderDigest`. */
export async function withDigests<S extends Node, P extends Node>(
  client: Client,
  { signers, peers }: { signers: readonly S[]; peers: readonly P[] },
  isIncremental: boolean,
): Promise<{ signers: S[]; peers: P[] }> {
  const timeoutMs = isIncremental ? INCREMENTAL_TIMEOUT_MS : FULL_TIMEOUT_MS
  const complete = async <N extends Node>(node: N, from: number | { peer: number }): Promise<N> => {
    if (node.capabilities === null) return node
    const status = await readDigests(client, { from, timeoutMs }, isIncremental).catch(() => undefined)
    if (!status) return node
    const { executed = null, orderDigest = null, epochOrderDigest = null, executedDigest = null } = status
    const machineDigest = status.machineDigest ?? null
    return { ...node, executed, orderDigest, epochOrderDigest, executedDigest, machineDigest }
  }
  const completedPeers = Promise.all(peers.map((peer) => complete(peer, { peer: peer.index })))
  return {
    signers: await Promise.all(signers.map((signer) => complete(signer, signer.index))),
    peers: await completedPeers,
  }
}

/** Returns the digest of a node's order that all nodes of one status can be compared by. */
export function comparableOrderOf({ orderDigest, epochOrderDigest }: NodeDigests): string | null {
  return orderDigest ?? epochOrderDigest
}

/** Names the nodes that reported their state but not their digests. */
export function missingDigestLines({ signers, peers }: { signers: readonly Node[]; peers: readonly Node[] }): string[] {
  const named = (kind: string, nodes: readonly Node[]) => {
    const late = nodes.filter((node) => node.capabilities !== null && node.machineDigest === null)
    const indexes = late.map(({ index }) => index)
    return indexes.length === 0 ? [] : [`${kind}${indexes.length > 1 ? 's' : ''} ${formatSignerRanges(indexes)}`]
  }
  const nodes = [...named('signer', signers), ...named('peer', peers)].join(' and ')
  return nodes === '' ? [] : [`No digests arrived from ${nodes}, so the comparison is incomplete; try again later.`]
}
