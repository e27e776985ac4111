/** The tables of `bank.ts`, which a client can import too. */
import { type Account, descending, table } from '../../src/app.js'

type Payment = { account: Account; ref: string; day: number; count: number }

export const payments = table('payment', (payment: Payment) => [payment.account, payment.ref]).index(
  'latest',
  ['account', 'ref', 'day', 'count'],
  ({ account, ref, day }) => [[account, descending(day), ref]],
)
