/** The states and pauses of a ticket's renewal, on a clock that the test moves. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../src/lib/base/errors.js'
import { type TicketNeed, TicketRenewal } from '../../src/lib/client/connections/ticket-renewal.js'
import { ticketFor } from '../../src/lib/client/issue-tickets.js'

const LIFETIME_MS = 900_000
const token = `musig_token1_${'01'.repeat(32)}`
const publicKey = '02'.repeat(32)
const realNow = Date.now
const realNavigator = Object.getOwnPropertyDescriptor(globalThis, 'navigator')
let now = 0
test.before.each(() => {
  now = realNow()
  Date.now = () => now
})
test.after.each(() => {
  Date.now = realNow
  if (realNavigator) Object.defineProperty(globalThis, 'navigator', realNavigator)
  else Reflect.deleteProperty(globalThis, 'navigator')
})

function startLogin() {
  const login = { state: 'up' as 'up' | 'down' | 'signed-out', calls: 0 }
  const tickets = new TicketRenewal(() => {
    login.calls++
    if (login.state === 'down') throw new Error('it is down')
    return login.state === 'up' ? ticketFor(token, { publicKey, account: 'ann', expiresAtMs: now + LIFETIME_MS }) : null
  }, publicKey)
  const renew = (need: TicketNeed) =>
    tickets.renew(need).then(
      () => 'issued',
      ({ code }: MusigError) => code,
    )
  /** Asks for a ticket twice a second, and returns how often the login server was called. */
  const keepAsking = async (need: TicketNeed, seconds: number) => {
    const before = login.calls
    for (const end = now + 1000 * seconds; now < end; now += 500) await renew(need)
    return login.calls - before
  }
  return { login, tickets, renew, keepAsking }
}

test('the old ticket serves while the login server is down, and none after it has expired', async () => {
  const { login, tickets, renew } = startLogin()
  const first = await tickets.renew('call')
  login.state = 'down'
  now += 0.9 * LIFETIME_MS
  assert.equal([await renew('call'), tickets.current()], ['UNREACHABLE', first])
  now += 0.2 * LIFETIME_MS
  assert.is(tickets.current(), undefined)
  login.state = 'up'
  assert.is(await tickets.renew('call'), tickets.current())
})

test('a user who is signed out loses the ticket, and can sign in again', async () => {
  const { login, tickets, renew } = startLogin()
  await renew('call')
  login.state = 'signed-out'
  assert.equal([await renew('call'), tickets.current()], ['BAD_INPUT', undefined])
  login.state = 'up'
  now += 1000
  assert.is(await renew('call'), 'issued')
})

for (const state of ['down', 'signed-out'] as const)
  test(`the pauses grow, but stay bounded, while the login server says “${state}”`, async () => {
    for (const [need, least, most] of [
      ['background', 20, 25],
      ['call', 60, 75],
    ] as const) {
      const { login, keepAsking } = startLogin()
      login.state = state
      await keepAsking(need, 60)
      const calls = await keepAsking(need, 600)
      assert.ok(calls >= least - 1 && calls <= most, `${calls} calls for the need “${need}”`)
    }
  })

test('the retries of a watch do not delay the next call of the program', async () => {
  const { login, renew, keepAsking } = startLogin()
  login.state = 'down'
  await keepAsking('background', 600)
  now += 30_000
  await renew('background')
  login.state = 'up'
  now += 1000
  assert.equal([await renew('background'), await renew('call')], ['UNREACHABLE', 'issued'])
})

test('a pause ends when the browser is online again', async () => {
  const navigator = { onLine: false }
  Object.defineProperty(globalThis, 'navigator', { value: navigator, configurable: true })
  const { login, renew } = startLogin()
  login.state = 'down'
  await renew('background')
  login.state = 'up'
  assert.is(await renew('background'), 'UNREACHABLE')
  navigator.onLine = true
  assert.is(await renew('background'), 'issued')
})

test.run()
