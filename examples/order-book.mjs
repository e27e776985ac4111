// A keyed state machine with one order book for each key. Start a cluster with it, and buy:
//
//   musig cluster up --machine order-book.mjs
//   musig tx submit '{"side":"buy","shares":10,"limit":120}' --deps book:acme
//
// An order trades with the best opposite offers up to its limit, and the rest stays in the book.
// The trader is the client that signed the order. A new book has three offers, so that there is
// something to buy. The example keeps no balances.
import 'musig:sandbox'

const OPENING_BOOK = { buy: [], sell: [100, 110, 120].map((limit) => ({ trader: 'market', shares: 10, limit })) }
const MAX_OFFERS = 1000

const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
const isAmount = (value) => Number.isInteger(value) && value > 0 && value <= 1_000_000

export function check(transaction) {
  const { client, deps } = transaction
  if (client === null) return 'the order must be signed'
  if (deps.length !== 1 || !deps[0].startsWith('book:')) return 'the order needs one key, such as book:acme'
  try {
    const { side, shares, limit } = parse(transaction)
    if ((side === 'buy' || side === 'sell') && isAmount(shares) && isAmount(limit)) return undefined
  } catch {}
  return 'expected {"side": "buy" or "sell", "shares": 1 to 1000000, "limit": 1 to 1000000}'
}

export function apply(transaction, state) {
  const { side, shares, limit } = parse(transaction)
  const [key] = transaction.deps
  const book = state.get(key) ?? structuredClone(OPENING_BOOK)
  // Each side lists its best offer first, and among equal offers the oldest.
  const [own, opposite, sign] = side === 'buy' ? [book.buy, book.sell, 1] : [book.sell, book.buy, -1]
  const trades = []
  let left = shares
  while (left > 0 && opposite.length > 0 && sign * (limit - opposite[0].limit) >= 0) {
    const [offer] = opposite
    const traded = Math.min(left, offer.shares)
    trades.push({ shares: traded, price: offer.limit })
    left -= traded
    offer.shares -= traded
    if (offer.shares === 0) opposite.shift()
  }
  if (left > 0) {
    if (own.length === MAX_OFFERS) return { ok: false, reason: `the book has ${MAX_OFFERS} offers to ${side} already` }
    own.push({ trader: transaction.client.toHex(), shares: left, limit })
    own.sort((a, b) => sign * (b.limit - a.limit))
  }
  state.set(key, book)
  return { ok: true, result: { trades, left } }
}
