/**
 * Packs transactions for a message to another thread. Sending one buffer is much faster than
 * sending several byte arrays for each transaction.
 */
import type { Transaction } from '../../../core/model/transaction.js'

export interface PackedTransactions {
  /** The payload, nonce, client and signature of each transaction. */
  bytes: Uint8Array
  /** The length of each of those fields, or -1 for null. */
  lengths: Int32Array
  deps: (readonly string[])[]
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
  const deps = transactions.map((transaction) => transaction.deps)
  return { bytes, lengths, deps, expiries: transactions.map((transaction) => transaction.expiry) }
}

/** Returns transactions that share no memory, so that a state machine may keep or modify them. */
export function unpackTransactions({ bytes, lengths, deps, expiries }: PackedTransactions): Transaction[] {
  let [field, offset] = [0, 0]
  const next = (): Uint8Array | null => {
    const length = lengths[field++] ?? -1
    if (length < 0) return null
    offset += length
    return bytes.slice(offset - length, offset)
  }
  return deps.map((keys, index) => {
    const payload = next() ?? new Uint8Array()
    const nonce = next() ?? new Uint8Array()
    return { deps: [...keys], payload, client: next(), nonce, expiry: expiries[index] ?? null, signature: next() }
  })
}
