/**
 * Requests the stored value of one key from one node, and checks the form of the response and its
 * proof (protocol/reads.md, *Verified reads*).
 */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { KeyValue } from '../../contract/proofs.js'
import { valueHash } from '../../machines/keyed-state-digest.js'
import type { ValueFact } from '../../protocols/results/facts.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { ageIn, executedIn } from '../state-queries.js'
import { FalseResponse, Unproved } from '../verifying/culprits.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'

/** What one node says about a key. Only `stored` can be proved. */
export interface KeyReply {
  stored: KeyValue
  isProved: boolean
  /** Which code gives paths their meaning (`key-of-path.ts`). */
  queries: string
  /**
   * Whether the state machine's `keysOf` leaves the key to the default queries, if the node says.
   */
  isDefaultPath: boolean | undefined
  /** The node's cluster time, if it has one. */
  timeMs: number | undefined
  ageMs: number | null
  executed: number | undefined
}

/** A request for the value of a key. */
export interface KeyRequest {
  key: string
  fresh: boolean
  prove: boolean
  /** Whether the value must also include what no token covers (CLIENT-13). */
  isMatched?: boolean
  /** Whether to ask for `isDefaultPath`. */
  asPath?: boolean
  timeoutMs: number
}

/** Returns the fact that a proof of a stored value must cover. */
export function valueFact({ epoch, key, height, text }: KeyValue): ValueFact {
  return { type: 'value', epoch, key, height, valueHash: text === null ? null : valueHash(key, text) }
}

/**
 * Requests the value of a key from one node, and verifies its proof if it sends one. Throws
 * `FalseResponse` if the response is malformed, is about another key, or has an invalid proof.
 */
export async function requestKey(
  nodes: NodeConnections,
  verifier: ResultVerifier,
  endpoint: Endpoint,
  { key, fresh, prove, isMatched = false, asPath = false, timeoutMs }: KeyRequest,
): Promise<KeyReply> {
  const parameters = `${prove ? '&prove' : ''}${fresh ? '&fresh' : ''}${asPath ? '&asPath' : ''}&timeoutMs=${Math.ceil(timeoutMs)}`
  const response = (await nodes.request({
    method: 'GET',
    path: `/api/values?key=${encodeURIComponent(key)}${parameters}`,
    needs: 'result-proofs',
    inSession: !fresh,
    isMatched,
    timeoutMs,
    order: [endpoint],
  })) as Record<string, unknown>
  const { values, proof, queries, isDefaultPath, timeMs } = response
  const stored = Array.isArray(values) && values.length === 1 ? readKeyValue(values[0], key) : undefined
  if (!stored) throw nodes.culprits.report(endpoint, `it is not a value of the key “${excerpt(key)}”`)
  let isProved = prove && proof !== undefined && proof !== null
  try {
    if (isProved) await verifier.verify(endpoint, [valueFact(stored)], proof, timeoutMs)
  } catch (error) {
    if (error instanceof FalseResponse || !(error instanceof Unproved)) throw error
    isProved = false
  }
  return {
    stored,
    isProved,
    queries: typeof queries === 'string' ? queries : 'own',
    isDefaultPath: typeof isDefaultPath === 'boolean' ? isDefaultPath : undefined,
    timeMs: Number.isFinite(timeMs) ? Number(timeMs) : undefined,
    ageMs: fresh ? 0 : ageIn(response),
    executed: executedIn(response),
  }
}

/** Returns undefined unless this is a well-formed value of the requested key. */
export function readKeyValue(json: unknown, requested: string): KeyValue | undefined {
  const { key, epoch, height, text } = (json ?? {}) as Record<string, unknown>
  if (key !== requested || !isCount(epoch) || !isCount(height)) return undefined
  // Half a surrogate pair has the same UTF-8 form, and so the same hash, as U+FFFD.
  const isText = typeof text === 'string' && !/\p{Surrogate}/u.test(text)
  return isText || text === null ? { key: requested, epoch, height, text } : undefined
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0
}

/** Returns the error for a node that has only a value older than one that the client has seen. */
export function olderValueError({ name }: Endpoint, { key, epoch, height }: KeyValue): MusigError {
  return new MusigError(
    'CHECK_FAILED',
    `${name} returned the value of “${excerpt(key)}” at height ${height} of epoch ${epoch}, but this client has seen a later one; read from another node, or create a new client if the cluster was restored from a backup`,
  )
}
