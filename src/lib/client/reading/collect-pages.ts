/** Joins the pages of a search, each of which examines only a part of the history. */
import { MusigError } from '../../base/errors.js'
import type { TransactionPage } from '../../protocol/contract/transactions.js'

interface PageRequest {
  limit: number
  timeoutMs: number
  before: string | undefined
}

/** Reads pages until they have `limit` transactions or end. Throws `TIMED_OUT`. */
export async function collectPages(
  first: PageRequest,
  readPage: (request: PageRequest) => Promise<TransactionPage>,
): Promise<TransactionPage['transactions']> {
  const deadline = performance.now() + first.timeoutMs
  let { transactions, next } = await readPage(first)
  while (next !== null && transactions.length < first.limit) {
    const timeoutMs = Math.floor(deadline - performance.now())
    if (timeoutMs <= 0)
      throw new MusigError(
        'TIMED_OUT',
        `the search did not end within ${first.timeoutMs} ms; search in steps with listPage`,
      )
    const page = await readPage({ limit: first.limit - transactions.length, timeoutMs, before: next })
    transactions = transactions.concat(page.transactions)
    next = page.next
  }
  return transactions
}
