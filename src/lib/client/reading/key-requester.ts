/** Lets concurrent reads of single keys share their requests and proofs (READ-32). */
import { getOrAdd } from '../../base/collections.js'
import { MAX_KEYS_PER_READ } from '../../contract/proofs.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { RequestGrouper } from '../connections/request-grouper.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'
import { type KeyReply, type KeyRequest, requestKey, requestKeys } from './request-key.js'

/** The size counts the characters in the URL, because common proxies refuse one above 8 KiB. */
export const KEY_GROUPS = {
  gatherMs: 20,
  maxItems: MAX_KEYS_PER_READ,
  maxSize: 3_000,
  sizeOf: (key: string): number => `&key=${encodeURIComponent(key)}`.length,
}

/** Requests the value of a key from a node, with the errors of `requestKey`. */
export type KeyRequester = (endpoint: Endpoint, request: KeyRequest) => Promise<KeyReply>

/** Returns a function that groups the requests which differ only in their keys and timeouts. */
export function groupKeyRequests(nodes: NodeConnections, verifier: ResultVerifier): KeyRequester {
  const groupers = new Map<Endpoint, Map<string, RequestGrouper<string, KeyReply>>>()
  return (endpoint, { key, timeoutMs: limitMs, ...kind }) => {
    const send = (keys: readonly string[], timeoutMs: number) =>
      requestKeys(nodes, verifier, endpoint, { ...kind, keys, timeoutMs, partial: true })
    const byKind = getOrAdd(groupers, endpoint, () => new Map<string, RequestGrouper<string, KeyReply>>())
    const grouper = getOrAdd(byKind, JSON.stringify(kind), () => new RequestGrouper({ ...KEY_GROUPS, send }))
    return grouper.read(key, limitMs, (timeoutMs) => requestKey(nodes, verifier, endpoint, { ...kind, key, timeoutMs }))
  }
}
