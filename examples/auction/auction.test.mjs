// Run with: node --test auction.test.mjs
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { TestKit } from 'musig-paxos/machine-compliance'

/** Sam offers a vase for a minute. */
async function start() {
  const initialValues = join(import.meta.dirname, 'initial-values.yaml')
  const kit = await TestKit.open(join(import.meta.dirname, 'auction.mjs'), { initialValues })
  const send = (user, request) => kit.submit({ user, ...request }, { as: user })
  const bid = (user, amount, lot = 'vase') => send(user, { op: 'bid', lot, amount })
  const balances = (...users) => users.map((user) => kit.get(`user:${user}`).balance)
  send('sam', { op: 'offer', lot: 'vase', seconds: 60 })
  return { kit, send, bid, balances }
}

test('a bidder who is outbid gets the money back, and is told', async () => {
  const { kit, bid, balances } = await start()
  bid('ann', 30)
  assert.equal(bid('bob', 30).reason, 'the highest bid is 30')
  assert.equal(bid('bob', 101).reason, 'bob has only 100')
  assert.deepEqual(balances('ann'), [70])
  bid('bob', 40)
  assert.deepEqual(balances('ann', 'bob'), [100, 60])
  assert.equal(kit.get('user:ann').news, 'You were outbid on vase: bob bid 40.')
})

test('a lot settles at its deadline, once', async () => {
  const { kit, bid, balances } = await start()
  bid('bob', 40)
  assert.deepEqual(kit.advance(59_999), [])
  assert.deepEqual(kit.query('open-lots'), ['vase'])
  assert.equal(kit.advance(1)[0].receipt.ok, true)
  assert.deepEqual(kit.query('open-lots'), [])
  assert.deepEqual(balances('sam', 'bob', 'admin'), [138, 60, 2])
  assert.equal(bid('ann', 50).reason, 'the lot vase has closed')
  assert.deepEqual(kit.advance(86_400_000), [])
})

test('only the administrator sets the fee, and only for later lots', async () => {
  const { kit, send, bid, balances } = await start()
  assert.equal(send('sam', { op: 'setFee', percent: 0 }).ok, false)
  assert.equal(kit.submit({ op: 'setFee', user: 'admin', percent: 0 }, { as: 'sam' }).ok, false)
  assert.equal(send('admin', { op: 'setFee', percent: 25 }).ok, true)
  send('sam', { op: 'offer', lot: 'lamp', seconds: 90 })
  for (const lot of ['vase', 'lamp']) bid('bob', 40, lot)
  kit.advance(90_000)
  assert.deepEqual(balances('admin'), [2 + 10])
})

test('a bidder reads the lots and their own account, but no other', async () => {
  const { kit, bid } = await start()
  bid('ann', 30)
  assert.equal(kit.submit({ op: 'join', user: 'sam' }, { as: 'ann' }).ok, false)
  assert.deepEqual(kit.query('open-lots', { as: 'ann' }), ['vase'])
  assert.equal(kit.get('user:ann', { as: 'ann' }).balance, 70)
  for (const path of ['user:sam', 'user:anna', 'user:*'])
    assert.throws(() => kit.query(path, { as: 'ann' }), /not granted/)
})
