/**
 * Queries all nodes of a cluster concurrently for their evidence of faults and their participation
 * statistics.
 */

import { basename } from 'node:path'
import { MusigError } from '../../../base/errors.js'
import type { Client, NodeRef } from '../../../client/client.js'
import { Unauthorized } from '../../../client/connections/http-call.js'
import { queryAll, RESPONSE_TIMEOUT_MS } from '../../../client/query-all-nodes.js'
import type { FaultReportSource } from '../../../inspect/faults/fault-sources.js'
import type { ParticipationResponse } from '../../../protocol/contract/signer-set.js'
import type {
  Brief,
  EvidenceSummary,
  PeerStatusResponse,
  SignerStatusResponse,
} from '../../../protocol/contract/status.js'
import { nodeName } from '../cluster-folder.js'
import { readConduct, readPeerStatus, readSignerStatus } from '../validate-status-responses.js'

/** The maximum number of proofs read from one signer. */
const MAX_PROOFS = 1024
/** The time that `musig inspect faults` gives nodes when it asks them again. It is part of the command's 15 s. */
export const RETRY_MS = 4000

/** The responses of one node. A field is null if the node did not respond. */
export interface NodeFaultReport {
  node: NodeRef
  /** The node's name, such as `signer 3` or `peer 0`. */
  name: string
  status: Brief<SignerStatusResponse> | Brief<PeerStatusResponse> | null
  conduct: ParticipationResponse | null
  /** The proofs that the node holds. `file` is a proof's file name on that node. */
  proofs: EvidenceSummary[]
}

/** Combines the responses of one node. */
export function faultReportOf(
  node: NodeRef,
  status: NodeFaultReport['status'],
  conduct: NodeFaultReport['conduct'],
): NodeFaultReport {
  const held = status && 'evidence' in status ? status.evidence.slice(0, MAX_PROOFS) : []
  const proofs = held.map((one) => ({ ...one, file: basename(one.file) }))
  return { node, name: nodeName(node), status, conduct, proofs }
}

export class FaultReportCollector {
  readonly #client: Client
  readonly #nodes: ReadonlyMap<string, NodeRef>
  readonly #retryMs: number | undefined

  /**
   * If several nodes do not respond, the machine may just be busy. With `retryMs`, they are then
   * asked again, with that timeout.
   */
  constructor(client: Client, n: number, peers: number, retryMs?: number) {
    this.#retryMs = retryMs
    const nodes: NodeRef[] = [...Array(n).keys(), ...Array.from({ length: peers }, (_, peer) => ({ peer }))]
    this.#client = client
    this.#nodes = new Map(nodes.map((node) => [nodeName(node), node]))
  }

  /**
   * Returns the reports of all nodes that accept the token. Throws `UNREACHABLE` if no node
   * responds.
   */
  async reports(): Promise<NodeFaultReport[]> {
    const nodes = [...this.#nodes.values()]
    const [statuses, conducts] = await Promise.all([
      this.#statuses(nodes),
      this.#askAll(nodes, (from, timeoutMs) => readConduct(this.#client, { from, timeoutMs }).catch(blameNode)),
    ])
    // If no node accepts the token, repeat the request so that the client throws the reason.
    if (statuses.every((status) => status === undefined)) await this.#client.briefStatus()
    if (statuses.every((status) => !status))
      throw new MusigError('UNREACHABLE', `none of ${nodes.length} signers and peers answers; is the cluster up?`)
    return nodes.flatMap((node, i) => {
      if (statuses[i] === undefined) return []
      return faultReportOf(node, statuses[i] ?? null, conducts[i] ?? null)
    })
  }

  /** Completes the report of a signer whose status is known. A refusal of the token leaves out only its conduct. */
  async withConduct(signer: number, status: NodeFaultReport['status']): Promise<NodeFaultReport> {
    const conduct = await readConduct(this.#client, { from: signer, timeoutMs: RESPONSE_TIMEOUT_MS }).catch(() => null)
    return faultReportOf(signer, status, conduct)
  }

  /** Returns the reports of the peers that respond, without their conduct. */
  async peerReports(): Promise<NodeFaultReport[]> {
    const peers = [...this.#nodes.values()].filter((node) => typeof node !== 'number')
    const statuses = await this.#statuses(peers)
    return peers.flatMap((peer, i) => (statuses[i] ? faultReportOf(peer, statuses[i], null) : []))
  }

  #statuses(nodes: readonly NodeRef[]): Promise<(NodeFaultReport['status'] | undefined)[]> {
    const ask = (from: NodeRef, timeoutMs: number): Promise<NodeFaultReport['status']> =>
      typeof from === 'number'
        ? readSignerStatus(this.#client, { from, timeoutMs }).catch(blameNode)
        : readPeerStatus(this.#client, from.peer, timeoutMs).catch(blameNode)
    return this.#askAll(nodes, ask)
  }

  async #askAll<T>(
    nodes: readonly NodeRef[],
    ask: (from: NodeRef, timeoutMs: number) => Promise<T>,
  ): Promise<(T | null | undefined)[]> {
    const responses = await queryAll(nodes, (from) => ask(from, RESPONSE_TIMEOUT_MS))
    const retryMs = this.#retryMs
    if (retryMs === undefined || responses.filter((response) => response === null).length < 2) return responses
    return queryAll([...nodes.entries()], async ([i, from]) =>
      responses[i] === null ? ask(from, retryMs) : responses[i],
    )
  }

  /**
   * Fetches a proof from the node that holds it. Returns undefined if the node does not deliver it.
   */
  async proof(name: string, file: string, timeoutMs: number): Promise<unknown> {
    const node = this.#nodes.get(name)
    if (node === undefined) return undefined
    const [document] = await queryAll([node], (from) =>
      this.#client.evidence(file, { from, timeoutMs }).catch(blameNode),
    )
    return document ?? undefined
  }

  /** Fetches a node's chain of reconfigurations between two epochs, if the node delivers it. */
  async chain(name: string, until: number, after: number): Promise<unknown> {
    const node = this.#nodes.get(name)
    const [response] = await queryAll(node === undefined ? [] : [node], (from) =>
      this.#client.reconfigurations(after, until, { from, timeoutMs: RESPONSE_TIMEOUT_MS }).catch(blameNode),
    )
    return response?.reconfigurations
  }

  /** Returns a source of these reports, which fetches proofs and chains from the nodes. */
  withReports(reports: NodeFaultReport[]): FaultReportSource<NodeFaultReport> {
    return { reports: async () => reports, proof: this.proof.bind(this), chain: this.chain.bind(this), now: this.now }
  }

  now(): number {
    return performance.now()
  }
}

/** No parameter of these requests comes from the user, so `BAD_INPUT` is a failure of that node alone. */
function blameNode(error: unknown): never {
  const blamesCaller = error instanceof MusigError && error.code === 'BAD_INPUT' && !(error instanceof Unauthorized)
  throw blamesCaller ? new MusigError('BAD_ENCODING', error.message) : error
}
