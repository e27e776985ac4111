/**
 * Reads what a node reports about itself, and checks the types of the fields that commands use. A
 * node may be Byzantine, so a malformed response is a failed request to that node and nothing more.
 */

import type { Client, ReadOptions } from '../../client/client.js'
import type { ParticipationResponse } from '../../protocol/contract/signer-set.js'
import type { HistoryResponse } from '../../protocol/contract/state.js'
import type {
  Brief,
  Health,
  NodeStatus,
  PeerStatusResponse,
  SignerStatusResponse,
} from '../../protocol/contract/status.js'
import { checkResponse } from './response-check.js'

/** The version, capabilities, limits and link problems have tolerant readers of their own. */
const NODE_FIELDS = ['quorum', 'executed', 'machine', 'machineFiles', 'suspicion', 'sinks'] as const
const DIGESTS = ['orderDigest', 'epochOrderDigest', 'executedDigest', 'machineDigest'] as const
const SIGNER_FIELDS = [
  'name',
  'epoch',
  'undecided',
  'oldestWait',
  'awaitedBatch',
  'returning',
  'evidence',
  'faults',
  'clock',
] as const
const REQUIRED = ['health', 'connected'] as const
const OPTIONAL = [...NODE_FIELDS, ...DIGESTS]

/** Reads a signer's status, without digests. Throws `BAD_ENCODING` if malformed. */
export async function readSignerStatus(client: Client, options: ReadOptions): Promise<Brief<SignerStatusResponse>> {
  const status = await client.briefStatus(options)
  checkResponse(status, 'SignerStatus', [...REQUIRED, 'publicKey'], [...OPTIONAL, ...SIGNER_FIELDS])
  return { ...status, faults: status.faults ?? [], suspicion: status.suspicion ?? [] }
}

/** Reads a peer's status, without digests. Throws `BAD_ENCODING` if malformed. */
export async function readPeerStatus(
  client: Client,
  peer: number,
  timeoutMs: number,
): Promise<Brief<PeerStatusResponse>> {
  const status = await client.briefStatus<PeerStatusResponse>({ from: { peer }, timeoutMs })
  checkResponse(status, 'PeerStatus', REQUIRED, [...OPTIONAL, 'behind', 'behindMs'])
  return { ...status, suspicion: status.suspicion ?? [] }
}

/** Reads the status of a signer or peer with its digests. Throws `BAD_ENCODING` if malformed. */
export async function readDigests(
  client: Client,
  options: ReadOptions,
  isIncremental: boolean,
): Promise<Brief<NodeStatus>> {
  const status = await (isIncremental ? client.incrementalStatus(options) : client.status(options))
  return checkResponse(status, 'SignerStatus', REQUIRED, OPTIONAL)
}

/** Reads a signer's health, which needs no token. Throws `BAD_ENCODING` if malformed. */
export async function readHealth(client: Client, options: ReadOptions): Promise<Health> {
  return checkResponse(await client.health(options), 'HealthResponse', ['status']).status
}

/**
 * Reads a node's conduct, except for its omissions, which `isOmissionReport` checks. Throws `BAD_ENCODING` if
 * it is malformed.
 */
export async function readConduct(client: Client, options: ReadOptions): Promise<ParticipationResponse> {
  const required = ['votes', 'latencyMs', 'decisions', 'signers'] as const
  return checkResponse(await client.conduct(options), 'Participation', required, ['contested'])
}

/** Reads the history of a node's state machine. Throws `BAD_ENCODING` if malformed. */
export async function readMachineHistory(client: Client, options: ReadOptions): Promise<HistoryResponse> {
  return checkResponse(await client.machineHistory(options), 'MachineHistory', ['before', 'transactions', 'now'])
}
