/**
 * Passes single transactions that become ready at the same moment to the core in one step. Customers
 * submit one transaction each, and a step costs about the same for one as for many.
 */
import type { Transaction } from '../../../protocol/model/transaction.js'
import type { Reply } from '../../replica/driver.js'

/** Submits transactions to the signer, and resolves with one reply for each. */
export type Submit = (transactions: readonly Transaction[], isSentToAll?: boolean) => Promise<Reply[]>

interface Group {
  transactions: Transaction[]
  replies: Promise<Reply[]>
  /** Submits the transactions, unless that has been done. */
  close(): void
}

export function submitTogether(submit: Submit): Submit {
  let open: Group | undefined
  const openGroup = (): Group => {
    const transactions: Transaction[] = []
    let close = () => {}
    const replies = new Promise<Reply[]>((resolve) => {
      close = () => {
        if (open?.transactions !== transactions) return
        open = undefined
        resolve(submit(transactions))
      }
    })
    // Within a promise's callback, `nextTick` runs after all other callbacks that are ready, so
    // their transactions can still join this group.
    process.nextTick(close)
    return { transactions, replies, close }
  }
  return (transactions, isSentToAll) => {
    if (transactions.length !== 1 || isSentToAll) {
      // The group may hold the previous slice of the same submission, which must stay ahead.
      if (transactions.length > 0) open?.close()
      return submit(transactions, isSentToAll)
    }
    open ??= openGroup()
    const end = open.transactions.push(...transactions)
    return open.replies.then((replies) => replies.slice(end - 1, end))
  }
}
