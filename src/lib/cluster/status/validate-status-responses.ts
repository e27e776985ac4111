/**
 * Reads what a node reports about itself, and checks the types of the fields that commands use. A
 * node may be Byzantine, so a malformed response is a failed request to that node and nothing more.
 * Unknown fields are allowed for later releases, and optional ones may be missing in earlier ones.
 */
import { MusigError } from '../../base/errors.js'
import type { Client, ReadOptions } from '../../client/client.js'
import type { HistoryResponse } from '../../contract/state.js'
import type { Brief, Health, NodeStatus, PeerStatusResponse, SignerStatusResponse } from '../../contract/status.js'

type Check = (value: unknown) => boolean
type Fields = Readonly<Record<string, Check>>

/** Deeper values could overflow the stack when they are printed as JSON. */
const MAX_DEPTH = 16
const MAX_STATE_CHARACTERS = 64

const isText: Check = (value) => typeof value === 'string'
const isNumber: Check = (value) => Number.isFinite(value)
const isCount: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0
const isId: Check = (value) => typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)
/** Any short text passes, because a later release may have more states. */
const isState: Check = (value) =>
  typeof value === 'string' && value.length <= MAX_STATE_CHARACTERS && /^[\w -]+$/.test(value)

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

function optional(check: Check): Check {
  return (value) => value === undefined || check(value)
}

function nullable(check: Check): Check {
  return (value) => value === null || check(value)
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check)
}

function objectOf(fields: Fields): Check {
  return (value) => isObject(value) && Object.entries(fields).every(([name, check]) => check(value[name]))
}

/** The version, the capabilities and the link problems have tolerant readers of their own. */
const NODE_STATUS: Fields = {
  health: isState,
  quorum: optional(isCount),
  connected: listOf(isCount),
  executed: optional(isCount),
  orderDigest: optional(nullable(isText)),
  epochOrderDigest: optional(nullable(isText)),
  executedDigest: optional(nullable(isText)),
  machineDigest: optional(nullable(isText)),
  machine: optional(
    objectOf({
      failures: (value) => isObject(value) && Object.values(value).every(isCount),
      lastFailure: nullable(objectOf({ call: isText, txId: nullable(isText), error: isText })),
      slow: nullable(objectOf({ count: isCount, txId: isText, ms: isNumber })),
      fatal: optional(listOf(objectOf({ txId: isId, reason: isText }))),
      blocked: optional(nullable(isText)),
      divergence: optional(
        nullable(objectOf({ batchId: nullable(isId), txId: nullable(isId), key: nullable(isText) })),
      ),
    }),
  ),
  machineFiles: optional(listOf(isText)),
  suspicion: optional(listOf(objectOf({ signer: isNumber, kind: optional(isText), reason: isText, count: isCount }))),
  sinks: optional(
    listOf(
      objectOf({
        name: isText,
        type: isText,
        target: isText,
        state: isText,
        position: nullable(isNumber),
        behind: nullable(isNumber),
        lastError: nullable(isText),
      }),
    ),
  ),
}

const SIGNER_STATUS: Fields = {
  ...NODE_STATUS,
  name: optional(isText),
  publicKey: isText,
  epoch: optional(isCount),
  undecided: optional(isCount),
  oldestWait: optional(nullable(objectOf({ txId: isId, awaits: isState, waitedMs: isCount }))),
  returning: optional(nullable(objectOf({ awaits: listOf(isCount), lacks: isCount }))),
  evidence: optional(listOf(objectOf({ file: isText, signers: listOf(isCount) }))),
  faults: optional(listOf(isObject)),
  clock: optional(objectOf({ confirmed: (value) => typeof value === 'boolean', skewMs: listOf(nullable(isNumber)) })),
}

const PEER_STATUS: Fields = {
  ...NODE_STATUS,
  behind: optional(nullable(isNumber)),
  behindMs: optional(nullable(isNumber)),
}

const MACHINE_HISTORY: Fields = {
  before: objectOf({ sum: isId, digest: nullable(isText) }),
  transactions: listOf(
    objectOf({ txId: isId, batchId: isText, index: isCount, order: isText, receipt: isText, digest: nullable(isText) }),
  ),
  now: objectOf({ sum: isId, digest: isText }),
}

/** Reads a signer's status, without digests. Throws `BAD_ENCODING` if malformed. */
export async function readSignerStatus(client: Client, options: ReadOptions): Promise<Brief<SignerStatusResponse>> {
  const status = checked(await client.briefStatus(options), SIGNER_STATUS)
  return { ...status, faults: status.faults ?? [], suspicion: status.suspicion ?? [] }
}

/** Reads a peer's status, without digests. Throws `BAD_ENCODING` if malformed. */
export async function readPeerStatus(
  client: Client,
  peer: number,
  timeoutMs: number,
): Promise<Brief<PeerStatusResponse>> {
  const request = client.briefStatus<PeerStatusResponse>({ from: { peer }, timeoutMs })
  const status = checked(await request, PEER_STATUS)
  return { ...status, suspicion: status.suspicion ?? [] }
}

/** Reads the status of a signer or peer with its digests. Throws `BAD_ENCODING` if malformed. */
export async function readDigests(
  client: Client,
  options: ReadOptions,
  isIncremental: boolean,
): Promise<Brief<NodeStatus>> {
  return checked(await (isIncremental ? client.incrementalStatus(options) : client.status(options)), NODE_STATUS)
}

/** Reads a signer's health, which needs no token. Throws `BAD_ENCODING` if malformed. */
export async function readHealth(client: Client, options: ReadOptions): Promise<Health> {
  return checked(await client.health(options), { status: isState }).status
}

/** Reads the history of a node's state machine. Throws `BAD_ENCODING` if malformed. */
export async function readMachineHistory(client: Client, options: ReadOptions): Promise<HistoryResponse> {
  return checked(await client.machineHistory(options), MACHINE_HISTORY)
}

function checked<T extends object>(response: T, fields: Fields): T {
  if (isDeeperThan(response, MAX_DEPTH))
    throw new MusigError('BAD_ENCODING', `its response is nested more than ${MAX_DEPTH} levels deep`)
  for (const [name, check] of Object.entries(fields))
    if (!check((response as Record<string, unknown>)[name]))
      throw new MusigError('BAD_ENCODING', `the field “${name}” of its response is missing or malformed`)
  return response
}

function isDeeperThan(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((inner) => isDeeperThan(inner, depth - 1))
}
