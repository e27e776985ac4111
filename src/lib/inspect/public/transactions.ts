/**
 * Library functions that create, sign, identify and serialize transactions. The state machine
 * defines the format of their payloads.
 */
import type { Id } from '../../base/bytes.js'
import { fromJson, toJson } from '../../base/codec.js'
import { unsignedTransaction } from '../../protocol/machines/new-transaction.js'
import * as core from '../../protocol/model/transaction.js'
import { type Transaction, transactionCodec } from '../../protocol/model/transaction.js'
import { type CryptoOptions, type ForCluster, nobleCrypto } from './offline-verification.js'

/** The fields from which `newTransaction` creates a transaction. */
export interface NewTransaction {
  /**
   * The dependency keys, in any order. All nodes execute transactions that share a key in the same
   * order. A transaction without keys conflicts with no other.
   */
  deps: readonly string[]
  /**
   * The input for the state machine. For JSON, use `new
   * TextEncoder().encode(JSON.stringify(operation))`.
   */
  payload: Uint8Array
  /** The client's Ed25519 secret key (32 bytes). Without it, the transaction is unsigned. */
  secretKey?: Uint8Array | undefined
  /**
   * The number of seconds from now after which the transaction expires and is no longer executed.
   * By default a transaction has no expiry. If the manifest has a retention period, the default is
   * half of that period, but at least 30 seconds and at most an hour.
   */
  expiresIn?: number | undefined
}

/**
 * Creates a transaction for a cluster. A random nonce makes each new transaction unique. A
 * transaction is executed at most once, however often it is submitted. Throws `BAD_INPUT` if the
 * secret key is malformed, or if the keys or the payload exceed their limits.
 *
 * @example
 * newTransaction(manifest, { ...transferPayload('alice', 'bob', 10), secretKey })
 */
export function newTransaction(cluster: ForCluster, content: NewTransaction, options: CryptoOptions = {}): Transaction {
  const { secretKey } = content
  const transaction = unsignedTransaction(cluster, content)
  return secretKey ? signTransaction(cluster, transaction, secretKey, options) : transaction
}

/**
 * Returns a copy of the transaction with the client’s public key and signature, which state
 * machines need to check ownership. Throws `BAD_INPUT` if the secret key is not 32 bytes long, or
 * if the transaction is still in its JSON form (see `readTransaction`).
 *
 * @example
 * const owned = signTransaction(manifest, transaction, secretKey)
 */
export function signTransaction(
  cluster: ForCluster,
  transaction: Transaction,
  secretKey: Uint8Array,
  { crypto = nobleCrypto }: CryptoOptions = {},
): Transaction {
  core.assertDecoded(transaction)
  return core.signTransaction(crypto.ed25519, cluster.clusterId, secretKey, transaction)
}

/**
 * Returns the id of a transaction, which is a digest of the cluster id and of all its fields except
 * the signature. Throws `BAD_INPUT` if the transaction is still in its JSON form (see
 * `readTransaction`).
 *
 * @example
 * await client.show(transactionId(manifest, transaction))
 */
export function transactionId(cluster: ForCluster, transaction: Transaction): Id {
  core.assertDecoded(transaction)
  // The core caches the id of each object, and the caller may have changed this one.
  return core.transactionId(cluster.clusterId, { ...transaction })
}

/**
 * Converts a transaction to JSON, with bytes in hex. The HTTP API of a signer accepts this form as
 * `{"transaction": …}`.
 *
 * @example
 * localStorage.setItem('unsent', JSON.stringify(transactionToJson(transaction)))
 */
export function transactionToJson(transaction: Transaction): object {
  return toJson(transactionCodec, transaction) as object
}

/**
 * Decodes the output of `transactionToJson`, without verifying the signature. Throws `BAD_ENCODING`
 * with the path of the invalid field.
 *
 * @example
 * const transaction = readTransaction(JSON.parse(text))
 */
export function readTransaction(json: unknown): Transaction {
  return fromJson(transactionCodec, json, 'transaction')
}
