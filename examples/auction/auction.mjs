import 'musig:sandbox'

// An auction house with play money. Its state has these keys:
//
//   feePercent   the administrator's share of each sale
//   user:NAME    { owner, balance, news }; `user:admin` comes from the initial values
//   lot:NAME     { seller, closesAtMs, feePercent, bid, isSettled }
//   open:NAME    true until the lot is settled, so that `open-lots` reads no settled lots
//
// The initial values let every user read the lots. Only its owner may read an account.

const STARTING_BALANCE = 100

const parse = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
const fail = (reason) => ({ ok: false, reason })
const isName = (name) => typeof name === 'string' && /^[a-z]{1,20}$/.test(name)
const isBetween = (number, min, max) => Number.isInteger(number) && number >= min && number <= max

export function check(transaction) {
  if (transaction.client === null) return 'the transaction must be signed'
  try {
    const { op, user, lot, amount, seconds, percent } = parse(transaction)
    if (!isName(user)) return 'a user’s name has 1 to 20 lower-case letters'
    if (op === 'join') return undefined
    if (op === 'setFee' && isBetween(percent, 0, 50)) return undefined
    if (op === 'offer' && isName(lot) && isBetween(seconds, 1, 30 * 86_400)) return undefined
    if (op === 'bid' && isName(lot) && isBetween(amount, 1, 1e9)) return undefined
  } catch {}
  return 'expected join, setFee with a percent, offer with a lot and seconds, or bid with a lot and an amount'
}

export function apply(transaction, state, { timeMs }) {
  const request = parse(transaction)
  const [key, sender] = [`user:${request.user}`, transaction.client.toHex()]
  // The first client that uses a name owns it.
  const account = state.get(key)
  if (!account) state.set(key, { owner: sender, balance: STARTING_BALANCE })
  else if (account.owner !== sender) return fail(`the name ${request.user} belongs to someone else`)
  state.grant(sender, key)
  return { join, setFee, offer, bid }[request.op](request, state, timeMs)
}

const join = () => ({ ok: true, result: null })

function setFee({ user, percent }, state) {
  if (user !== 'admin') return fail('only the administrator may set the fee')
  state.set('feePercent', percent)
  return { ok: true, result: { percent } }
}

function offer({ user, lot: name, seconds }, state, timeMs) {
  if (state.get(`lot:${name}`)) return fail(`there already is a lot ${name}`)
  const closesAtMs = timeMs + 1000 * seconds
  state.set(`lot:${name}`, { seller: user, closesAtMs, feePercent: state.get('feePercent'), isSettled: false })
  state.set(`open:${name}`, true)
  state.setTimer(name, { atMs: closesAtMs, deps: [`lot:${name}`, `open:${name}`, `user:${user}`, 'user:admin'] })
  return { ok: true, result: { closesAtMs } }
}

function bid({ user, lot: name, amount }, state, timeMs) {
  const lot = state.get(`lot:${name}`)
  if (!lot) return fail(`there is no lot ${name}`)
  // The timer fires a little after the deadline, so `isSettled` would still admit late bids.
  if (timeMs >= lot.closesAtMs) return fail(`the lot ${name} has closed`)
  if (user === lot.seller) return fail('the seller cannot bid')
  if (lot.bid && amount <= lot.bid.amount) return fail(`the highest bid is ${lot.bid.amount}`)
  if (lot.bid) pay(state, lot.bid.user, lot.bid.amount, `You were outbid on ${name}: ${user} bid ${amount}.`)
  const balance = pay(state, user, -amount, `You bid ${amount} on ${name}.`)
  // A failure also undoes both payments.
  if (balance < 0) return fail(`${user} has only ${balance + amount}`)
  state.set(`lot:${name}`, { ...lot, bid: { user, amount } })
  return { ok: true, result: { balance } }
}

/** Settles a lot. The winner has paid with the bid, so only the seller and the administrator remain. */
export function onTimer({ name }, state) {
  const lot = state.get(`lot:${name}`)
  state.set(`lot:${name}`, { ...lot, isSettled: true })
  state.delete(`open:${name}`)
  if (!lot.bid) return { ok: true, result: null }
  const fee = Math.floor((lot.bid.amount * lot.feePercent) / 100)
  pay(state, 'admin', fee, `The fee for ${name} was ${fee}.`)
  pay(state, lot.seller, lot.bid.amount - fee, `You sold ${name} for ${lot.bid.amount}, less a fee of ${fee}.`)
  return { ok: true, result: null }
}

function pay(state, user, amount, news) {
  const account = state.get(`user:${user}`)
  state.set(`user:${user}`, { ...account, balance: account.balance + amount, news })
  return account.balance + amount
}

export const keysOf = (path) => (path === 'open-lots' ? { prefix: 'open:' } : undefined)
export const query = (_path, lots) => [...lots].map(([key]) => key.slice('open:'.length))
