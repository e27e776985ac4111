/**
 * The JSON form of what a transaction was: its keys, sender and payload. Results, sinks and clients
 * share it (api.md, *What a transaction was*).
 */
import { toHex } from '../../base/bytes.js'
import { readJson } from '../machines/deterministic-json.js'
import type { Transaction } from '../model/transaction.js'

/** The fields from which a transaction's id is computed, with two that follow from the payload. */
export interface TransactionContent {
  /** The dependency keys, sorted. */
  keys: string[]
  /**
   * The sender’s Ed25519 public key in hex, or null if the transaction is unsigned. @schema hex32
   */
  client: string | null
  /** 1 to 32 bytes in hex that distinguish otherwise identical transactions. @schema nonce */
  nonce: string
  /** The expiry in Unix seconds. */
  expiry: number | null
  /** The size of the payload. */
  payloadBytes: number
  /** The payload in hex. A page leaves it out above 4096 bytes. @schema hex */
  payload?: string
  /** The parsed payload, if the payload is JSON that all parsers interpret identically. */
  json?: unknown
}

/** Returns the content of a transaction, without a payload that exceeds `maxPayloadBytes`. */
export function contentOf(
  { deps, client, nonce, expiry, payload }: Omit<Transaction, 'signature'>,
  maxPayloadBytes = Number.POSITIVE_INFINITY,
): TransactionContent {
  return {
    keys: deps,
    client: client && toHex(client),
    nonce: toHex(nonce),
    expiry,
    payloadBytes: payload.length,
    ...(payload.length <= maxPayloadBytes && payloadFields(payload)),
  }
}

/** Returns a payload in hex, and also parsed if it is unambiguous JSON. */
export function payloadFields(payload: Uint8Array): { payload: string; json?: unknown } {
  const hex = toHex(payload)
  // Skip parsing early: most payloads that are not JSON already fail on the first character.
  if (!/[\s"[{\d\-tfn]/.test(String.fromCharCode(payload[0] ?? 0))) return { payload: hex }
  try {
    return { payload: hex, json: readJson(payload) }
  } catch {
    return { payload: hex }
  }
}
