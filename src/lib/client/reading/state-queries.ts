/**
 * Queries of the state machine: plain reads, which include everything the client has seen, and
 * linearizable reads. `verified-reads.ts` builds on these queries.
 */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections, NodeRef } from '../connections/node-connections.js'
import type { ReadFailover } from '../connections/read-failover.js'
import { LacksCredential } from '../platform/http-response.js'
import { readMajorityValue } from './majority-read.js'

/** The value at a path of the state machine. */
export interface ReadResponse {
  path: string
  value: unknown
  /**
   * How old the value may be, in milliseconds: it reflects everything that was committed before
   * that time. Null if the age is unknown, because the responding node may be cut off.
   * If one node proved the value, the age is that node's report, which no proof covers.
   */
  ageMs: number | null
  /** The number of batches that a responding node had executed, by its own unverified report. */
  executed?: number | undefined
  /** Whether a proof or matching replies show that the state had this value. */
  verified: boolean
  /** How the value was verified. Absent if it was not. */
  verifiedBy?: 'proof' | 'matching-replies'
  /** The key that the path reads and its position, if they were verified with the value. */
  at?: { key: string; epoch: number; height: number }
}

/** A query. `from` is the only node to ask, if it is given. */
export interface StateQuery {
  path: string
  from: NodeRef | undefined
  timeoutMs: number
}

const RECENT_MS = 1_000
const OUTAGE_CODES = ['UNREACHABLE', 'TIMED_OUT', 'NO_QUORUM']

/** Reads a value that includes everything the client has seen. */
export async function plainRead(
  nodes: NodeConnections,
  failover: ReadFailover,
  { path, from, timeoutMs }: StateQuery,
): Promise<ReadResponse> {
  const response = (await failover.read({
    path: queryOf(path),
    inSession: true,
    isPlain: true,
    timeoutMs,
    order: nodes.order(from),
    isRecent: (document) => isRecent(ageIn(document)),
  })) as ReadResponse
  const { verifiedBy: _by, at: _at, ...reported } = response
  return { ...reported, ageMs: ageIn(response), verified: false }
}

/** Returns the age in a node's response. */
export function ageIn(response: object): number | null {
  const { ageMs } = response as { ageMs?: unknown }
  return Number.isFinite(ageMs) ? Math.max(0, Number(ageMs)) : null
}

/** Returns the number of executed batches in a node's response, if it has one. */
export function executedIn(response: object): number | undefined {
  const { executed } = response as { executed?: unknown }
  return Number.isSafeInteger(executed) ? Number(executed) : undefined
}

/** Whether the age of a value shows that its node is not cut off. */
export function isRecent(ageMs: number | null): boolean {
  return ageMs !== null && ageMs <= RECENT_MS
}

/** Reads a value that includes everything committed before the call. */
export async function linearizableRead(
  nodes: NodeConnections,
  { path, from, timeoutMs }: StateQuery,
): Promise<ReadResponse> {
  const readFrom = async (endpoint: Endpoint, leftMs: number) =>
    (await requestQuery(nodes, endpoint, { path, fresh: true, timeoutMs: leftMs })).value
  const signers = nodes.order(from)
  const byzantine = Math.ceil(signers.length / 2) - 1
  const value = await readMajorityValue(signers, readFrom, timeoutMs, { byzantine, pause: nodes.pause })
  if (value === undefined) throw new NothingAt(path)
  return { path, value, ageMs: 0, verified: false }
}

/**
 * After the `error` of a read, returns the error that no signer can be reached, if that is so. Advice
 * to ask for fewer signers would then not help.
 */
export async function findTotalOutage(
  nodes: NodeConnections,
  error: unknown,
  timeoutMs: number,
): Promise<MusigError | undefined> {
  const isUnreachable = (one: unknown): one is MusigError => one instanceof MusigError && one.code === 'UNREACHABLE'
  if (!isUnreachable(error) || error instanceof LacksCredential) return undefined
  const request = { method: 'GET', path: '/healthz', timeoutMs, order: nodes.order() } as const
  const failure = await nodes.request(request).catch((reason: unknown) => reason)
  return isUnreachable(failure) ? failure : undefined
}

/**
 * Adds the way out to the error of a linearizable read that too few signers have served. A client
 * that verifies needs more than half of the signers even for an old value.
 */
export function withStaleReadAdvice(error: unknown, isVerifying: boolean): unknown {
  if (!(error instanceof MusigError) || error instanceof LacksCredential) return error
  if (!(error instanceof TooFewAddresses) && !OUTAGE_CODES.includes(error.code)) return error
  const stale = 'to accept a value that may be out of date, use --no-fresh or the read option fresh: false'
  const unverified =
    'if half of the signers or more are down, you must also trust one node, with --no-verify or the client option verify: false'
  const advice = isVerifying ? `${stale}; ${unverified}` : stale
  const message = `cannot confirm that the value is current (${error.message}); ${advice}`
  return new MusigError(error.code, message, { cause: error, isMaybe: !error.definite, afterMs: error.afterMs })
}

/** The error of a client that cannot ask as many signers as must agree. */
export class TooFewAddresses extends MusigError {
  constructor(message: string) {
    super('CHECK_FAILED', message)
  }
}

/** Queries one node. The value is undefined if the node says that the path has none. */
export async function requestQuery(
  nodes: NodeConnections,
  endpoint: Endpoint,
  { path, fresh, timeoutMs }: { path: string; fresh: boolean; timeoutMs: number },
): Promise<Pick<ReadResponse, 'value' | 'ageMs' | 'executed'>> {
  try {
    const response = (await nodes.request({
      method: 'GET',
      path: `${queryOf(path)}${fresh ? `&fresh&timeoutMs=${Math.ceil(timeoutMs)}` : ''}`,
      inSession: !fresh,
      isMatched: true,
      timeoutMs,
      order: [endpoint],
      reportsBusy: true,
    })) as ReadResponse
    return { value: response.value, ageMs: fresh ? 0 : ageIn(response), executed: executedIn(response) }
  } catch (error) {
    if (error instanceof MusigError && error.code === 'NOT_FOUND') return { value: undefined, ageMs: null }
    throw error
  }
}

/** The error for a path that has no value. */
export class NothingAt extends MusigError {
  readonly #at: ReadResponse['at']

  constructor(path: string, at?: ReadResponse['at']) {
    super('NOT_FOUND', `the state machine has nothing at “${excerpt(path)}”`)
    this.#at = at
  }

  /** The position at which the key had no value, if that was verified. */
  get at(): ReadResponse['at'] {
    return this.#at
  }
}

function queryOf(path: string): string {
  return `/api/query?path=${encodeURIComponent(path)}`
}
