/** The shop of `shop-by-hand.ts`, with `musig-paxos/app`. The sender's account replaces the owner's key. */
import { type Account, defineApp, fail, signedIn, table } from '../../../src/app.js'
import { isOrder, type Order, type Orders, orderSchema, type Settings, type Wallet } from './order.js'

declare const USES_ZOD: boolean

const allSettings = table('settings', (_: Settings) => ['public'])
const wallets = table('wallet', (wallet: Wallet & { account: Account }) => [wallet.account])
const histories = table('orders', (orders: Orders & { account: Account }) => [orders.account])

function validOrder(input: object): Order {
  return isOrder(input as Order) ? (input as Order) : fail('INVALID_INPUT', 'not a valid order')
}

const order = signedIn(USES_ZOD ? orderSchema() : validOrder, ({ account, timeMs }, input) => {
  const wallet = wallets.get(account) ?? fail('NO_WALLET', 'you have no wallet')
  const settings = allSettings.get('public') ?? fail('CLOSED', 'the shop is closed')
  if (!settings.regions[wallet.region]) fail('CLOSED', `the region ${wallet.region} is closed`)
  if (input.quantity > settings.maxQuantity) fail('TOO_MANY', `order at most ${settings.maxQuantity}`)
  const net = input.quantity * input.price
  const fee = Math.floor((net * settings.feeBps) / 10_000)
  if (net + fee > wallet.balance) fail('NO_MONEY', `${input.user} has only ${wallet.balance}`)
  const orders = histories.get(account) ?? { account, user: input.user, count: 0, spent: 0, recent: [] }
  orders.count++
  orders.spent += net + fee
  orders.recent = [
    ...orders.recent.slice(-2),
    { item: input.item, quantity: input.quantity, price: input.price, fee, timeMs },
  ]
  orders.note = input.note
  wallet.balance -= net + fee
  wallets.put(wallet)
  histories.put(orders)
  return { number: orders.count, fee, balance: wallet.balance }
})

export const { apply, onTimer, keysOf, query, migrate, dataVersion } = defineApp({
  dataVersion: 1,
  tables: [],
  operations: { order },
})
