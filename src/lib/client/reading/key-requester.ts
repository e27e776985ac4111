/** Lets concurrent reads of single keys share their requests and proofs (READ-32). */
import { getOrAdd } from '../../base/collections.js'
import { MAX_KEYS_PER_READ } from '../../protocol/contract/proofs.js'
import type { Endpoint } from '../connections/endpoints.js'
import type { NodeConnections } from '../connections/node-connections.js'
import { RequestGrouper } from '../connections/request-grouper.js'
import type { ResultVerifier } from '../verifying/result-verifier.js'
import { type KeyReply, type KeyRequest, requestKey, requestKeys } from './request-key.js'
import { limitRequestsPerKey } from './requests-per-key.js'

/** The size counts the characters in the URL, because common proxies refuse one above 8 KiB. */
export const KEY_GROUPS = {
  gatherMs: 20,
  maxItems: MAX_KEYS_PER_READ,
  maxSize: 3_000,
  sizeOf: (key: string): number => `&key=${encodeURIComponent(key)}`.length,
}

/** Requests the value of a key from a node, with the errors of `requestKey`. */
export type KeyRequester = (endpoint: Endpoint, request: KeyRequest) => Promise<KeyReply>

type KeyReader = (key: string, timeoutMs: number) => Promise<KeyReply>

/** Returns a function that groups the requests which differ only in their keys and timeouts. */
export function groupKeyRequests(nodes: NodeConnections, verifier: ResultVerifier): KeyRequester {
  const readers = new Map<Endpoint, Map<string, KeyReader>>()
  const readerOf = (endpoint: Endpoint, kind: Omit<KeyRequest, 'key' | 'timeoutMs'>): KeyReader => {
    const send = (keys: readonly string[], timeoutMs: number) =>
      requestKeys(nodes, verifier, endpoint, { ...kind, keys, timeoutMs, partial: true })
    const sendAlone = limitRequestsPerKey((key, timeoutMs) =>
      requestKey(nodes, verifier, endpoint, { ...kind, key, timeoutMs }),
    )
    const grouper = new RequestGrouper({ ...KEY_GROUPS, send })
    return (key, limitMs) => grouper.read(key, limitMs, (timeoutMs) => sendAlone(key, timeoutMs))
  }
  return (endpoint, { key, timeoutMs, ...kind }) => {
    const byKind = getOrAdd(readers, endpoint, () => new Map<string, KeyReader>())
    return getOrAdd(byKind, JSON.stringify(kind), () => readerOf(endpoint, kind))(key, timeoutMs)
  }
}
