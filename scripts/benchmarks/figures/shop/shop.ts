/** The application of the figures: an order reads the shared settings, and updates two objects. */
import type { KeyedState, Position, Receipt, Transaction } from '../../../../src/index.js'

export type Order = { customer: string; item: string; quantity: number; price: number; note: string }
export type Settings = { feePercent: number; currency: string; openRegions: string[] }
export type Account = { owner: string; name: string; region: string; balance: number }
type History = { count: number; spent: number; note: string; latest: { item: string; total: number; timeMs: number }[] }

export const orderIn = ({ payload }: Transaction): Order => JSON.parse(new TextDecoder().decode(payload))

export function checkWith(isValid: (order: Order) => boolean) {
  return (transaction: Transaction): string | undefined => {
    try {
      if (transaction.client && isValid(orderIn(transaction))) return undefined
    } catch {}
    return 'this is not a signed and valid order'
  }
}

export function apply(transaction: Transaction, state: KeyedState, position: Position): Receipt {
  return placeOrder(orderIn(transaction), transaction, state, position)
}

export function placeOrder(
  order: Order,
  transaction: Transaction,
  state: KeyedState,
  { timeMs = 0 }: Position,
): Receipt {
  const { customer, item, quantity, price, note } = order
  const account = state.get(`account:${customer}`) as Account | undefined
  const signedBy = (transaction.client as Uint8Array & { toHex(): string }).toHex()
  if (account?.owner !== signedBy) return { ok: false, reason: `you do not own the account ${customer}` }
  const { feePercent, openRegions } = state.get('settings') as Settings
  if (!openRegions.includes(account.region)) return { ok: false, reason: `no deliveries to ${account.region}` }
  const total = Math.ceil((quantity * price * (100 + feePercent)) / 100)
  const balance = account.balance - total
  if (balance < 0) return { ok: false, reason: `the account lacks ${-balance}` }
  const { count = 0, spent = 0, latest = [] } = (state.get(`history:${customer}`) ?? {}) as Partial<History>
  state.set(`account:${customer}`, { ...account, balance })
  state.set(`history:${customer}`, {
    count: count + 1,
    spent: spent + total,
    note,
    latest: [{ item, total, timeMs }, ...latest].slice(0, 3),
  })
  return { ok: true, result: { number: count + 1, total, balance } }
}
