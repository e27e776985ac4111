/**
 * Compares the state machines of signers and peers, to find which nodes diverge from the majority
 * and since which transaction.
 *
 * Only values that must be equal are compared: the receipts of a transaction whose key logs are
 * equal up to that transaction, and the state digests after the same set of transactions. Nodes
 * with a different order are skipped, because that is a fault of the protocol, not of the state
 * machine.
 */
import { fromHex, type Id, toHex } from '../../../base/bytes.js'
import type { HistoryEntry, HistoryResponse } from '../../../protocol/contract/state.js'

/** A signer or peer, by its index. */
export type ComparedNode = { signer: number } | { peer: number }

/** The first difference between one node and the others, in that node's execution order. */
export interface FirstDifference {
  /** Null if the difference precedes the retained history or the first transaction. */
  txId: Id | null
  batchId: Id | null
  index: number | null
  /** Whether the receipt or the state differs. */
  in: 'receipt' | 'state'
  /**
   * True if exactly this transaction caused the difference; false if an earlier one may have caused
   * it.
   */
  isExact: boolean
}

export interface Agreement {
  /** The nodes that could be compared with at least one other node. */
  compared: ComparedNode[]
  /** The largest group of nodes that agree; empty if there is a tie. */
  majority: ComparedNode[]
  differing: (ComparedNode & { since: FirstDifference })[]
}

/** One node, with its history indexed for comparison. */
interface NodeHistory {
  node: ComparedNode
  history: HistoryResponse
  byId: ReadonlyMap<Id, HistoryEntry>
  /**
   * The node's recorded states in order, each with the number of listed transactions before it, the
   * XOR of the ids of all transactions before it, and its digest.
   */
  states: { at: number; sum: Id; digest: Id }[]
  /** The latest of these states with each sum. */
  bySum: ReadonlyMap<Id, { at: number; digest: Id }>
}

type Verdict = 'same' | 'unknown' | FirstDifference

/** Compares the execution histories of the nodes. */
export function compareMachines(responses: readonly { node: ComparedNode; history: HistoryResponse }[]): Agreement {
  const all = responses.map(indexHistory)
  const verdicts = all.map((one) => all.map((other): Verdict => (one === other ? 'same' : compare(one, other))))
  const verdict = (i: number, j: number): Verdict => verdicts[i]?.[j] ?? 'unknown'
  const indexes = all.map((_, i) => i)
  const agreeing = indexes.map((i) => indexes.filter((j) => verdict(i, j) === 'same'))
  const majority = majorityOf(agreeing)
  const reference = majority.length > 0 ? majority : indexes
  const differing = indexes.flatMap((i) => {
    if (majority.includes(i)) return []
    const since = earliest(
      all[i]?.history.transactions ?? [],
      reference.map((j) => verdict(i, j)),
    )
    return since && all[i] ? [{ ...all[i].node, since }] : []
  })
  const named = (list: readonly number[]) => list.flatMap((i) => all[i]?.node ?? [])
  const compared = indexes.filter((i) => indexes.some((j) => i !== j && verdict(i, j) !== 'unknown'))
  return { compared: named(compared), majority: named(differing.length > 0 ? majority : compared), differing }
}

/**
 * Returns the largest group, or an empty list if a node outside it belongs to a group of the same
 * size.
 */
function majorityOf(groups: readonly (readonly number[])[]): readonly number[] {
  const largest = groups.reduce((best, group) => (group.length > best.length ? group : best), [])
  const isTied = groups.some((group, i) => !largest.includes(i) && group.length >= largest.length)
  return largest.length < 2 || isTied ? [] : largest
}

/** The earliest difference in the order of these transactions. */
function earliest(transactions: readonly HistoryEntry[], verdicts: readonly Verdict[]): FirstDifference | undefined {
  const position = ({ txId }: FirstDifference) =>
    txId === null ? -1 : transactions.findIndex((entry) => entry.txId === txId)
  return verdicts
    .flatMap((verdict) => (typeof verdict === 'object' ? [verdict] : []))
    .sort((a, b) => position(a) - position(b))[0]
}

function indexHistory({ node, history }: { node: ComparedNode; history: HistoryResponse }): NodeHistory {
  const sum = fromHex(history.before.sum)
  const states: NodeHistory['states'] = []
  const [sums, repeated] = [new Set([toHex(sum)]), new Set<Id>()]
  if (history.before.digest !== null) states.push({ at: 0, sum: toHex(sum), digest: history.before.digest })
  history.transactions.forEach(({ txId, digest }, i) => {
    fromHex(txId).forEach((byte, k) => {
      sum[k] = (sum[k] ?? 0) ^ byte
    })
    const text = toHex(sum)
    if (sums.has(text)) repeated.add(text)
    sums.add(text)
    if (digest !== null) states.push({ at: i + 1, sum: text, digest })
  })
  states.push({ at: history.transactions.length, ...history.now })
  const byId = new Map(history.transactions.map((entry) => [entry.txId, entry]))
  // A client can choose transactions whose ids cancel out. Their sum then identifies no state.
  const unique = states.filter((state) => !repeated.has(state.sum))
  return { node, history, byId, states: unique, bySum: new Map(unique.map((state) => [state.sum, state])) }
}

/**
 * For each number of transactions at the start of the first list, returns how long a start of the
 * second list must be to have all of them that it lists.
 */
function coveringLengths({ history }: NodeHistory, other: NodeHistory): number[] {
  const ends = new Map(other.history.transactions.map(({ txId }, i) => [txId, i + 1]))
  let length = 0
  return [0, ...history.transactions.map(({ txId }) => (length = Math.max(length, ends.get(txId) ?? 0)))]
}

/** Returns the states with equal sums, unless the lists show that their transactions differ. */
function commonStates(one: NodeHistory, other: NodeHistory): { at: number; isEqual: boolean }[] {
  const [inOther, inOne] = [coveringLengths(one, other), coveringLengths(other, one)]
  return one.states.flatMap(({ at, sum, digest }) => {
    const theirs = other.bySum.get(sum)
    const isSameSet = theirs && (inOther[at] ?? 0) <= theirs.at && (inOne[theirs.at] ?? 0) <= at
    return isSameSet ? { at, isEqual: theirs.digest === digest } : []
  })
}

/** Finds the first difference between two nodes, in the first node's execution order. */
function compare(one: NodeHistory, other: NodeHistory): Verdict {
  const { transactions } = one.history
  const pairs = transactions.map((entry) => ({ entry, theirs: other.byId.get(entry.txId) }))
  if (pairs.some(({ entry, theirs }) => theirs && theirs.order !== entry.order)) return 'unknown'
  const receiptAt = pairs.findIndex(({ entry, theirs }) => theirs && theirs.receipt !== entry.receipt)
  const common = commonStates(one, other)
  const stateAt = common.find(({ isEqual }) => !isEqual)?.at ?? Number.POSITIVE_INFINITY
  const equalAt = common.findLast(({ at, isEqual }) => at < stateAt && isEqual)?.at ?? -1
  // The first difference is a receipt, unless a state differed before it. It is exact if the state
  // just before that transaction was equal.
  if (receiptAt >= 0 && receiptAt < stateAt) return sinceAt(transactions, receiptAt, 'receipt', equalAt >= receiptAt)
  if (stateAt < Number.POSITIVE_INFINITY) return sinceAt(transactions, stateAt - 1, 'state', equalAt === stateAt - 1)
  return common.length > 0 || pairs.some(({ theirs }) => theirs) ? 'same' : 'unknown'
}

function sinceAt(
  transactions: readonly HistoryEntry[],
  at: number,
  what: FirstDifference['in'],
  isExact: boolean,
): FirstDifference {
  const { txId = null, batchId = null, index = null } = transactions[at] ?? {}
  return { txId, batchId, index, in: what, isExact: isExact && txId !== null }
}
