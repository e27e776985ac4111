/**
 * Looks up a transaction without trusting any single node, for `Client.wait` and `Client.show`. A
 * result with a valid proof is final, and any other response leads to a poll of further signers.
 */
import { MusigError } from '../../base/errors.js'
import { idPrefix } from '../../base/normalize-user-input.js'
import type { Endpoint, NodeRef } from '../connections/endpoints.js'
import { patienceAmong } from '../connections/wide-patience.js'
import { hasCode, isExecuted, isRejection, type Reply, SignerPoll } from '../verifying/signer-poll.js'
import { type ClientResult, readResult, type Verification, verifyResults } from '../verifying/verify-results.js'

/** A lookup. `id` may be a prefix, and `from` is the node whose view the caller wants. */
export interface Lookup {
  id: string
  waits: boolean
  from: NodeRef | undefined
  timeoutMs: number
}

/** After this many milliseconds without a response, another signer is asked as well. */
const PATIENCE_MS = 500
/** How long a lookup that does not wait lets lagging signers catch up, in milliseconds. */
const CATCH_UP_MS = 1_000

/**
 * Returns a transaction's result. An executed one is verified, unless the lookup does not wait and
 * too few signers respond, none of which disagrees.
 */
export async function lookUpVerified(verification: Verification, asked: Lookup): Promise<ClientResult> {
  const lookup = { ...asked, id: idPrefix(asked.id, 'transaction') }
  const { nodes, verifier } = verification
  const { waits, from, timeoutMs } = lookup
  const startedAt = performance.now()
  const deadline = startedAt + timeoutMs
  const ended = new AbortController()
  const ask = (order: Endpoint[]) => askNodes(verification, lookup, order, deadline, ended.signal)
  const order = nodes.order(from)
  const first = ask(order)
  if (from !== undefined) {
    const [reply] = await first
    if (reply instanceof Error) throw reply
    if (reply.verified || (!waits && reply.status !== 'executed')) return reply
  }
  let firstReply: Reply | undefined
  void first.then(([reply]) => {
    firstReply = reply
  })
  const hasResponded = (reply: Reply) => !(reply instanceof Error) || hasCode(reply, 'NOT_FOUND')
  const poll: SignerPoll = new SignerPoll(verification, {
    ask: async (signer) => (await ask([signer]))[0],
    signers: [
      ...nodes.order().filter((signer) => signer !== order[0]),
      ...(from === undefined ? order.slice(0, 1) : []),
    ],
    deadline,
    patienceMs: patienceAmong(verifier.manifest.n, PATIENCE_MS, timeoutMs),
    shouldRetry: (reply) =>
      poll.claimants.length > 0 &&
      !isExecuted(reply) &&
      hasResponded(reply) &&
      performance.now() < startedAt + CATCH_UP_MS,
    isEnough: () => {
      if (poll.claimants.length > 0) return false
      // The first request ends with this error only if every signer has sent it.
      if (firstReply && hasCode(firstReply, 'NOT_FOUND')) return true
      const replies = [...poll.replies.values()]
      const isKnown = replies.some((reply) => !(reply instanceof Error))
      return !waits && isKnown && replies.filter(hasResponded).length >= verifier.replies().needed
    },
  })
  try {
    return (await poll.run(first, startedAt)) ?? conclude(poll, lookup, firstReply)
  } finally {
    ended.abort()
  }
}

/** Asks one node after another until one knows the transaction, and returns its reply. */
async function askNodes(
  verification: Verification,
  { id, waits }: Lookup,
  order: readonly Endpoint[],
  deadline: number,
  signal: AbortSignal,
): Promise<[Reply, Endpoint | undefined]> {
  const { nodes } = verification
  const timeoutMs = Math.max(1, Math.round(deadline - performance.now()))
  const accept = async (response: unknown, node: Endpoint) => {
    const result = readResult(verification, node, response as object, id)
    if (waits && result.status !== 'executed' && result.status !== 'rejected')
      throw nodes.culprits.report(node, `the status “${result.status}” instead of a receipt`)
    await verifyResults(verification, node, [result], response as object, timeoutMs)
    return [result, node]
  }
  const path = `/api/transactions/${id}?prove${waits ? `&timeoutMs=${timeoutMs}` : ''}`
  const request = nodes.request({ method: 'GET', path, timeoutMs, order, tryOthersIfNotFound: true, accept, signal })
  return (request as Promise<[Reply, Endpoint]>).catch((error: Error) => [error, undefined])
}

/** Returns or throws what is known about a transaction without a verified result. */
function conclude(poll: SignerPoll, { waits, from }: Lookup, firstReply: Reply | undefined): ClientResult {
  const replies = [...poll.replies.values()]
  const results = replies.filter((reply): reply is ClientResult => !(reply instanceof Error))
  const withStatus = (...statuses: string[]) => results.find(({ status }) => statuses.includes(status))
  const [claim, ...others] = results.filter(isExecuted)
  const unfinished = withStatus('committed', 'pending')
  if (claim) {
    if (unfinished && from === undefined) return unfinished
    const isDisputed =
      results.length > others.length + 1 ||
      replies.some((reply) => hasCode(reply, 'NOT_FOUND')) ||
      others.some(({ receipt }) => JSON.stringify(receipt) !== JSON.stringify(claim.receipt))
    if (!waits && !isDisputed) return claim
    throw new MusigError('TIMED_OUT', poll.unconfirmed(poll.claimants, 'the transaction was executed'))
  }
  const rejected = withStatus('rejected')
  // This is not verified: the signers may have rejected a copy with another signature (CLIENT-19).
  if (rejected && poll.isRejected) return rejected
  // A signer that is still waiting for the execution contradicts a rejection.
  const late = replies.find((reply) => hasCode(reply, 'TIMED_OUT') || hasCode(reply, 'NO_QUORUM'))
  const known = unfinished ?? (waits && late ? undefined : rejected)
  if (known) return known
  // The first reply may be a result that its sender has since replaced with an error.
  throw late ?? [firstReply, replies.find(isRejection), ...replies].find((reply) => reply instanceof Error)
}
