/**
 * Creates the rivals of the attack `front-run`. A rival repeats a victim's transaction under the
 * attackers' client key. The key follows from the cluster id, and the nonce is the victim's id, so
 * attackers in separate processes create the same rival and recognize it without communicating.
 */

import type { Ed25519 } from '../../base/bls/backend.js'
import { equalBytes, fromHex, type Id, toHex, utf8 } from '../../base/bytes.js'
import { digestOf } from '../../base/hash.js'
import { isReconfiguration } from '../model/dependency-keys.js'
import { signTransaction, type Transaction, transactionId } from '../model/transaction.js'

export class Rivals {
  readonly #secretKey: Uint8Array
  readonly #publicKey: Uint8Array

  constructor(
    private readonly ed25519: Ed25519,
    private readonly clusterId: Id,
  ) {
    this.#secretKey = digestOf(utf8(`front-run/${clusterId}`))
    this.#publicKey = ed25519.publicKey(this.#secretKey)
  }

  /** Returns a transaction with the victim's keys and payload, signed by the attackers. */
  rivalOf(victim: Transaction): Transaction {
    const nonce = fromHex(transactionId(this.clusterId, victim))
    return signTransaction(this.ed25519, this.clusterId, this.#secretKey, { ...victim, nonce })
  }

  /** Returns the id of a rival's victim, or undefined if the transaction is not a rival. */
  victimIdOf({ client, nonce }: Transaction): Id | undefined {
    return client && equalBytes(client, this.#publicKey) ? toHex(nonce) : undefined
  }

  /** Whether a transaction is worth overtaking: it has keys, and is a client's own. */
  isVictim(transaction: Transaction): boolean {
    const { deps } = transaction
    return deps.length > 0 && !isReconfiguration(deps) && this.victimIdOf(transaction) === undefined
  }
}
