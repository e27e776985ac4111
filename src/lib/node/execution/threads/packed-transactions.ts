/**
 * Packs transactions for a message to another thread. Sending a few long arrays is much faster than
 * sending several short ones for each transaction.
 */
import type { Transaction } from '../../../protocol/model/transaction.js'

export interface PackedTransactions {
  /** The payload, nonce, client and signature of each transaction. */
  bytes: Uint8Array
  /** The length of each of those fields, or -1 for null. */
  lengths: Int32Array
  /** The keys of all transactions, and the number of keys of each. */
  keys: string[]
  keyCounts: number[]
  expiries: Transaction['expiry'][]
}

export function packTransactions(transactions: readonly Transaction[]): PackedTransactions {
  const fields: (Uint8Array | null)[] = []
  for (const { payload, nonce, client, signature } of transactions) fields.push(payload, nonce, client, signature)
  const bytes = new Uint8Array(fields.reduce((sum, field) => sum + (field?.length ?? 0), 0))
  const lengths = new Int32Array(fields.length)
  let offset = 0
  fields.forEach((field, index) => {
    lengths[index] = field?.length ?? -1
    if (field) bytes.set(field, offset)
    offset += field?.length ?? 0
  })
  const keys: string[] = []
  const keyCounts = transactions.map(({ deps }) => deps.length)
  for (const { deps } of transactions) keys.push(...deps)
  return { bytes, lengths, keys, keyCounts, expiries: transactions.map((transaction) => transaction.expiry) }
}

/**
 * Returns transactions that share no memory, so that a state machine may keep or modify them. A
 * caller that copies them anyway can choose `subarray`, which is faster.
 */
export function unpackTransactions(
  { bytes, lengths, keys, keyCounts, expiries }: PackedTransactions,
  take: 'slice' | 'subarray' = 'slice',
): Transaction[] {
  let [field, offset, key] = [0, 0, 0]
  const next = (): Uint8Array | null => {
    const length = lengths[field++] ?? -1
    if (length < 0) return null
    offset += length
    return bytes[take](offset - length, offset)
  }
  return keyCounts.map((count, index) => {
    const deps = keys.slice(key, key + count)
    key += count
    const payload = next() ?? new Uint8Array()
    const nonce = next() ?? new Uint8Array()
    return { deps, payload, client: next(), nonce, expiry: expiries[index] ?? null, signature: next() }
  })
}
