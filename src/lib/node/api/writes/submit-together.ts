/**
 * Passes single transactions that become ready at the same moment to the core in one step. Customers
 * submit one transaction each, and a step costs about the same for one as for many.
 */
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { Reply } from '../../replica/driver.js'

/** Submits transactions to the signer, and resolves with one reply for each. */
export type Submit = (transactions: readonly Transaction[], limitMs?: number, isSentToAll?: boolean) => Promise<Reply[]>

/** Submissions share a step only if their time limits differ by at most this fraction. */
const LIMIT_TOLERANCE = 0.1

interface Group {
  transactions: Transaction[]
  limitMs: number
  replies: Promise<Reply[]>
}

export function submitTogether(submit: Submit): Submit {
  let open: Group | undefined
  const openGroup = (limitMs: number): Group => {
    const transactions: Transaction[] = []
    // Within a promise's callback, `nextTick` runs after all other callbacks that are ready, so
    // their transactions can still join this group.
    const replies = new Promise((resolve) => process.nextTick(resolve)).then(() => {
      open = undefined
      return submit(transactions, limitMs, false)
    })
    return { transactions, limitMs, replies }
  }
  return (transactions, limitMs, isSentToAll) => {
    if (transactions.length !== 1 || limitMs === undefined || isSentToAll)
      return submit(transactions, limitMs, isSentToAll)
    open ??= openGroup(limitMs)
    if (Math.abs(open.limitMs - limitMs) > LIMIT_TOLERANCE * open.limitMs) return submit(transactions, limitMs, false)
    const end = open.transactions.push(...transactions)
    return open.replies.then((replies) => replies.slice(end - 1, end))
  }
}
