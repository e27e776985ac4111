/**
 * Keeps the transactions of a *sequence* in order (CLIENT-24). A signer proposes the transactions
 * of one request in their order, but two requests may overtake each other, and a retry may carry
 * any part of a sequence to another signer. Every request with a transaction of a sequence therefore
 * also carries all earlier ones. Signers skip those that they have executed.
 */
import { getOrAdd } from '../../base/collections.js'
import type { Transaction } from '../../protocol/model/transaction.js'

interface SequencedTransaction extends Transaction {
  sequence: readonly Transaction[]
  /** The index of this transaction in `sequence`. */
  place: number
}

/**
 * Returns copies to submit in place of these transactions, which must fit into one batch. A definite
 * error says nothing about such a transaction unless all later ones have a definite error too.
 */
export function asSequence(sequence: readonly Transaction[]): Transaction[] {
  return sequence.map((transaction, place): SequencedTransaction => ({ ...transaction, sequence, place }))
}

export function isSequenced(transaction: Transaction): transaction is SequencedTransaction {
  return 'sequence' in transaction && 'place' in transaction
}

/** Sorts the entries of each sequence in a request, and lets `create` make the missing ones. */
export function withPredecessors<Entry extends { transaction: Transaction; isDone: boolean }>(
  request: Entry[],
  create: (predecessor: Transaction, follower: Entry) => Entry,
): Entry[] {
  if (!request.some(({ transaction }) => isSequenced(transaction))) return request
  const others: Entry[] = []
  /** For each sequence, the entries at each place. A transaction may have several. */
  const sequences = new Map<readonly Transaction[], Entry[][]>()
  for (const entry of request) {
    const { transaction, isDone } = entry
    if (!isSequenced(transaction)) others.push(entry)
    else if (!isDone) {
      const places = getOrAdd(sequences, transaction.sequence, () => [])
      places[transaction.place] = [...(places[transaction.place] ?? []), entry]
    }
  }
  const completed = [...sequences].flatMap(([sequence, places]) => {
    const [last] = places.at(-1) ?? []
    if (!last) return []
    return asSequence(sequence)
      .slice(0, places.length)
      .flatMap((transaction, place) => places[place] ?? create(transaction, last))
  })
  return [...completed, ...others]
}
