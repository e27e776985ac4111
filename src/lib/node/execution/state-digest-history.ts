/**
 * Records short digests of the receipts and states that a custom state machine produced for the
 * latest transactions. `tools/cluster/status/state-machine-divergence.ts` compares these digests between
 * signers to find the first transaction with different results.
 *
 * Transactions without a common key may be executed in different orders. Each state digest is
 * therefore paired with the XOR of the ids of all transactions executed so far. States are compared
 * where these sums are equal, and receipts where the logs of the transaction's keys are equal up to
 * that transaction.
 */

import { type Id, putHex, toHex, utf8 } from '../../base/bytes.js'
import { sha256, sha256OfText } from '../../base/hash.js'
import { canonicalReceipt } from '../../base/receipt-text.js'
import type { HistoryEntry, HistoryResponse } from '../../protocol/contract/state.js'
import type { KeyLogs } from '../../protocol/core/ordering/dependency-key-logs.js'
import type { Receipt } from '../../protocol/machines/state-machine.js'

/** The minimum number of recent transactions that the history retains. */
const RETAINED_TRANSACTIONS = 256
/** The length of a shortened digest. A few bytes suffice, because a collision benefits nobody. */
const SHORT_DIGEST_BYTES = 8

interface RetainedEntry extends Omit<HistoryEntry, 'order'> {
  heights: ReadonlyMap<string, number>
}

export class MachineHistory {
  readonly #entries: RetainedEntry[] = []
  #dropped: boolean
  #before = new Uint8Array(32)
  #beforeDigest: Id | null
  /** The XOR of the ids of all transactions so far. */
  readonly sum = new Uint8Array(32)

  /**
   * `digest` is the digest of the state before the first transaction. It is null for a history that
   * begins at an upgrade, whose sums then count the transactions from that upgrade on.
   */
  constructor(digest: Id | null) {
    this.#beforeDigest = digest
    this.#dropped = digest === null
  }

  /**
   * Starts after earlier transactions without listing them. `sum` is the XOR of their ids, and
   * `digest` is the digest of the state after them.
   */
  skip(sum: Uint8Array, digest: Id): void {
    this.sum.set(sum)
    this.#before.set(this.sum)
    this.#entries.length = 0
    this.#dropped = true
    this.#beforeDigest = digest
  }

  /** Records the transaction that was just executed. */
  executed(
    { txId, batchId, index, heights }: { txId: Id; batchId: Id; index: number; heights: ReadonlyMap<string, number> },
    receipt: Receipt,
  ): void {
    add(this.sum, txId)
    const receiptDigest = sha256OfText(canonicalReceipt(receipt)).slice(0, 2 * SHORT_DIGEST_BYTES)
    this.#entries.push({ txId, batchId, index, heights, receipt: receiptDigest, digest: null })
    // Remove old entries in bulk, because each removal shifts the whole array.
    if (this.#entries.length < 2 * RETAINED_TRANSACTIONS) return
    const old = this.#entries.splice(0, RETAINED_TRANSACTIONS)
    for (const entry of old) add(this.#before, entry.txId)
    this.#beforeDigest = old.at(-1)?.digest ?? null
    this.#dropped = true
  }

  /** Whether the state after the last transaction has no digest yet. */
  get isUnseen(): boolean {
    return this.#entries.at(-1)?.digest === null
  }

  /** Records the digest of the state after the last transaction, unless it is unknown (empty). */
  looked(digest: Id): void {
    const last = this.#entries.at(-1)
    if (last && digest !== '') last.digest = digest
  }

  /**
   * Builds the response to GET /api/machine. `logs` must include every executed batch, and `digest`
   * is the digest of the current state.
   */
  answer(name: string, logs: KeyLogs, digest: Id): HistoryResponse {
    const orders = new Map<ReadonlyMap<string, number>, string>()
    const orderOf = (heights: ReadonlyMap<string, number>) => {
      const order = orders.get(heights) ?? orderAt(logs, heights)
      orders.set(heights, order)
      return order
    }
    return {
      name,
      isWhole: !this.#dropped,
      before: { sum: toHex(this.#before), digest: this.#beforeDigest },
      transactions: this.#entries.map(({ heights, ...entry }) => ({ ...entry, order: orderOf(heights) })),
      now: { sum: toHex(this.sum), digest },
    }
  }
}

/** A digest of the logs of these keys up to these heights. */
function orderAt(logs: KeyLogs, heights: ReadonlyMap<string, number>): string {
  const heads = [...heights].map(([key, height]) => `${key}\0${toHex(logs.headOf(key, height))}`)
  return heads.length === 0 ? '' : toHex(sha256(utf8(heads.sort().join('\0'))).subarray(0, SHORT_DIGEST_BYTES))
}

const idBytes = new Uint8Array(32)

function add(sum: Uint8Array, txId: Id): void {
  putHex(txId, 0, idBytes, 0)
  for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] ?? 0) ^ (idBytes[i] ?? 0)
}
