/**
 * Queries of the state machine: plain reads, which include everything the client has seen, and
 * linearizable reads. Both rely on a parameter that an older node would ignore, so both accept only
 * responses from nodes that have the capability.
 */
import { MusigError } from '../../base/errors.js'
import { excerpt } from '../../base/normalize-user-input.js'
import type { Endpoint } from './endpoints.js'
import { readMajorityValue } from './majority-read.js'
import type { NodeConnections, NodeRef } from './node-connections.js'
import type { ReadFailover } from './read-failover.js'

/** The value at a path of the state machine. */
export interface ReadResponse {
  path: string
  value: unknown
  /**
   * How old the value may be, in milliseconds: it reflects everything that was committed before
   * that time. Null if the age is unknown, because the responding node may be cut off or too old to
   * report it.
   */
  ageMs: number | null
}

/** A query. `from` is the only node to ask, if it is given. */
export interface StateQuery {
  path: string
  from: NodeRef | undefined
  timeoutMs: number
}

/** A value that is at most this many milliseconds old shows that its signer is not cut off. */
const RECENT_MS = 1_000

/** Reads a value that includes everything the client has seen. */
export async function plainRead(
  nodes: NodeConnections,
  failover: ReadFailover,
  { path, from, timeoutMs }: StateQuery,
): Promise<ReadResponse> {
  const deadline = performance.now() + timeoutMs
  await coverUntracked(nodes, timeoutMs / 2)
  const response = (await failover.read({
    path: queryOf(path),
    inSession: true,
    needs: nodes.session.isEmpty ? undefined : 'query-after',
    timeoutMs: Math.round(deadline - performance.now()),
    order: nodes.order(from),
    isRecent: (document) => ((document as ReadResponse).ageMs ?? Number.POSITIVE_INFINITY) <= RECENT_MS,
  })) as ReadResponse
  // Older nodes do not report an age.
  return { ...response, ageMs: response.ageMs ?? null }
}

/**
 * Extends the session token to transactions that were executed by signers too old to issue one, by
 * waiting for these transactions at a newer signer. If there is none, the read works as it did with
 * those signers: it goes to the signer that responded last.
 */
async function coverUntracked(nodes: NodeConnections, timeoutMs: number): Promise<void> {
  const { untracked } = nodes.session
  await Promise.all(
    [...untracked].map(async (txId) => {
      const path = `/api/transactions/${encodeURIComponent(txId)}?timeoutMs=${Math.round(timeoutMs)}`
      try {
        await nodes.request({
          method: 'GET',
          path,
          timeoutMs,
          order: nodes.order(),
          tryOthersIfNotFound: true,
          needs: 'query-after',
        })
      } catch (error) {
        // A newer signer has the transaction and has not executed it: a read there would miss it.
        if (!(error instanceof MusigError) || error.code === 'TIMED_OUT' || error.code === 'NO_QUORUM') throw error
      } finally {
        untracked.delete(txId)
      }
    }),
  )
}

/** Reads a value that includes everything committed before the call. */
export async function linearizableRead(
  nodes: NodeConnections,
  { path, from, timeoutMs }: StateQuery,
): Promise<ReadResponse> {
  const readFrom = async (endpoint: Endpoint, leftMs: number): Promise<ReadResponse | undefined> => {
    try {
      const { value, ageMs } = (await nodes.request({
        method: 'GET',
        path: `${queryOf(path)}&fresh&timeoutMs=${Math.ceil(leftMs)}`,
        needs: 'query-fresh',
        timeoutMs: leftMs,
        order: [endpoint],
      })) as ReadResponse
      return { path, value, ageMs }
    } catch (error) {
      if (error instanceof MusigError && error.code === 'NOT_FOUND') return undefined
      throw error
    }
  }
  const response = (await readMajorityValue(nodes.order(from), readFrom, timeoutMs)) as ReadResponse | undefined
  if (!response) throw new MusigError('NOT_FOUND', `the state machine has nothing at “${excerpt(path)}”`)
  return response
}

function queryOf(path: string): string {
  return `/api/query?path=${encodeURIComponent(path)}`
}
