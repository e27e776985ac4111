/** A shop without the library. An order reads the shared settings, and updates two objects. */
import type { KeyedState, Position, Receipt, Transaction } from '../../../src/index.js'
import { isOrder, type Order, type Orders, orderSchema, type Settings, type Wallet } from './order.js'

declare const USES_ZOD: boolean

const schema = USES_ZOD ? orderSchema() : undefined
const read = ({ payload }: Transaction): Order & { op: string } => JSON.parse(new TextDecoder().decode(payload))
const refuse = (reason: string): Receipt => ({ ok: false, reason })

export function check(transaction: Transaction): string | undefined {
  if (transaction.client === null) return 'the transaction must be signed'
  try {
    const order = read(transaction)
    if (order.op === 'order' && (schema ? schema.safeParse(order).success : isOrder(order))) return undefined
  } catch {}
  return 'not a valid order'
}

export function apply(transaction: Transaction, state: KeyedState, { timeMs = 0 }: Position): Receipt {
  const order = read(transaction)
  const wallet = state.get(`acct:${order.user}`) as (Wallet & { owner: string }) | undefined
  const sender = (transaction.client as Uint8Array & { toHex(): string }).toHex()
  if (wallet?.owner !== sender) return refuse(`${order.user} is not your account`)
  const settings = state.get('settings') as Settings
  if (!settings.regions[wallet.region]) return refuse(`the region ${wallet.region} is closed`)
  if (order.quantity > settings.maxQuantity) return refuse(`order at most ${settings.maxQuantity}`)
  const net = order.quantity * order.price
  const fee = Math.floor((net * settings.feeBps) / 10_000)
  if (net + fee > wallet.balance) return refuse(`${order.user} has only ${wallet.balance}`)
  const orders = (state.get(`orders:${order.user}`) ?? { user: order.user, count: 0, spent: 0, recent: [] }) as Orders
  orders.count++
  orders.spent += net + fee
  orders.recent = [
    ...orders.recent.slice(-2),
    { item: order.item, quantity: order.quantity, price: order.price, fee, timeMs },
  ]
  orders.note = order.note
  wallet.balance -= net + fee
  state.set(`acct:${order.user}`, wallet)
  state.set(`orders:${order.user}`, orders)
  return { ok: true, result: { number: orders.count, fee, balance: wallet.balance } }
}
