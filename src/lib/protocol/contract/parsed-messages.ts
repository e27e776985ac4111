/**
 * The only place that searches musig's own sentences. Each one comes from a receipt, or from a node
 * that sends no code for it. Clients and nodes of the previous release search the same sentences, so
 * none of them may be reworded.
 */
import type { ExpiryDetail } from '../../base/errors.js'

export const REJECTION_PREFIX = 'the transaction was rejected: '
export const PRUNED_WARNING =
  '; it may have been executed already, because this node has pruned transactions of that age; check its effect or ask an archive node before you send a new one'

/** Returns the bare reason from the message of a node's rejection. */
export function reasonInRejection(message: string, isPruned: boolean): string {
  const reason = message.replace(REJECTION_PREFIX, '')
  return isPruned ? reason.replace(PRUNED_WARNING, '') : reason
}

/** Classifies the reason of a rejection that comes without a detail, as it also does in a result. */
export function expiryDetailIn(reason: string): ExpiryDetail | undefined {
  if (reason === 'past its expiry') return 'past-expiry'
  if (reason.startsWith('past its expiry, because the cluster’s cut-off time is ')) return 'past-cut-off'
  if (reason.startsWith('this cluster has a retention period, so a transaction needs an expiry; ')) return 'no-expiry'
  if (/^its expiry \d+ is too far ahead for the retention period of this cluster; /.test(reason)) return 'far-expiry'
  return undefined
}

/** Takes a node's uncertain error apart, so that a client can give better advice than the node. */
export function unknownOutcomeIn(
  message: string,
): { problem: string; warning: string; advice: string; txId: string | undefined } | undefined {
  const found = /; (it may have happened)(: ask again with tx show ([0-9a-f]+))?/.exec(message)
  if (!found) return undefined
  const [whole, warning = '', advice = '', txId] = found
  return { problem: message.replace(whole, ''), warning, advice, txId }
}

/** Replaces the time limit that an error states. A node knows only the limit of one attempt. */
export function restateTimeout(message: string, timeoutMs: number): string {
  return message.replace(/\bwithin \d+ ms/g, `within ${Math.round(timeoutMs)} ms`)
}

/** Returns the epoch of the eviction that a signer gives as its reason for refusing a link (EPOCH-60). */
export function evictionIn(reason: string): number | undefined {
  const [, epoch] = /refused: not listed, and evicted in epoch (\d{1,10})\b/.exec(reason) ?? []
  return epoch === undefined ? undefined : Number(epoch)
}

/** Whether an attempt to link has ended with a rejection, which is not transient, or with a timeout. */
export function isLastingLinkFailure(reason: string): boolean {
  return /refused:|session|peers|timeout|timed out/.test(reason)
}

/** Returns the reason from a line of a node's log, if it is about a refused handshake. */
export function handshakeRefusalIn(line: string): string | undefined {
  return /"reason":"(handshake refused: [^"]*)"/.exec(line)?.[1]
}

/** Whether the reason in a receipt names an undeclared key. An application can return the same text. */
export function namesUndeclaredKey(reason: string): boolean {
  return /^the transaction uses the key “.*”, which is not among its dependency keys$/s.test(reason)
}
