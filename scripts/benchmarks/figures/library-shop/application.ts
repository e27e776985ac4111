/** A shop on the library. An order reads an article, charges a wallet, and creates a row and an index entry. */
import * as z from 'zod'
import { type Account, defineApp, fail, signedIn, table } from '../../../../src/app.js'

z.config({ jitless: true })

export type Article = { id: string; title: string; price: number; stock: number }
type Wallet = { account: Account; balance: number; orders: number }
type Order = { account: Account; number: number; title: string; total: number; note: string }

const MAX_ORDERS = 1_000_000

const articles = table('article', ({ id }: Article) => ['public', id])
const wallets = table('wallet', ({ account }: Wallet) => [account])
const orders = table('order', ({ account, number }: Order) => [account, number]).index(
  'latest',
  ['account', 'number', 'title', 'total'],
  ({ account, number }) => [[account, MAX_ORDERS - number]],
)

const orderInput = z.compile(
  z.object({
    article: z.string().regex(/^[a-z0-9-]{1,24}$/),
    quantity: z.int().min(1).max(100),
    note: z.string().max(200),
    takesStock: z.boolean(),
  }),
)

const order = signedIn(orderInput, ({ account }, { article: id, quantity, note, takesStock }) => {
  const article = articles.get('public', id) ?? fail('NO_ARTICLE', 'there is no such article', 'article')
  const wallet = wallets.get(account) ?? fail('NO_WALLET', 'you have no wallet')
  const [number, total] = [wallet.orders + 1, quantity * article.price]
  if (total > wallet.balance) fail('NO_MONEY', 'your wallet has too little')
  if (takesStock) articles.put({ ...article, stock: article.stock - quantity })
  wallets.put({ account, balance: wallet.balance - total, orders: number })
  orders.put({ account, number, title: article.title, total, note })
  return { number, total }
})

const shop = defineApp({ dataVersion: 1, tables: [articles, wallets, orders], operations: { order } })
export type Shop = typeof shop
export const { apply, onTimer, keysOf, query, migrate, dataVersion } = shop
