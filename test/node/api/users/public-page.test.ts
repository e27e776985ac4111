// runs in CI
// time limit: 300 s
/** Whatever one visitor does on any route, the others read, watch and write, and no secret leaks. */
import { rejects } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../../../src/index.js'
import { present } from '../../../../src/lib/base/errors.js'
import { DEFAULT_QUOTA } from '../../../../src/lib/node/api/admission/quotas.js'
import { USER_LIMITS } from '../../../../src/lib/node/api/admission/user.js'
import { ROUTES } from '../../../../src/lib/node/api/routes.js'
import { API_LIMITS } from '../../../../src/lib/protocol/contract/api-constants.js'
import { skipped } from '../../../skip.js'
import { until } from '../../../until.js'
import { startSigner } from '../../signers-fixture.js'
import { type Identity, NO_ROUTE, Visitor, WAYS, type Way } from './greedy-visitor.js'
import { publicShop, ticketOf } from './public-shop.js'
import { publicKeyOf, secretKeyOf, timeoutMs } from './user-cluster.js'

Object.assign(API_LIMITS, { connections: 64, watchers: 16, inFlightBytes: 8 * 1024 * 1024 })
const GREEDY_REQUESTS = 72
const GREEDY_ACCOUNTS = 3

async function openShop(reserve: number) {
  const shop = await publicShop(1, 100_000)
  const signer = await startSigner(shop, 0)
  await shop.stock(reserve)
  return { ...shop, close: () => signer.stop().finally(shop.remove) }
}

let shop: Awaited<ReturnType<typeof openShop>>
let customer: Client
test.before(async () => {
  shop = await openShop(10)
  customer = shop.clientOf('customer')
  await useShop(customer)
})
test.after(() => shop.close())

let serial = 0
const guest = (name = `guest ${serial++}`, token = shop.tokens.page): Identity => ({
  secretKey: secretKeyOf(name),
  token,
})

function holderOf(account: string, token = shop.tokens.login): Identity {
  const { secretKey } = guest()
  return { secretKey, token: ticketOf(token, secretKey, account) }
}

async function useShop(client: Client, padding = ''): Promise<void> {
  const [title, stopWatching, { receipt }] = await Promise.all([
    client.query('lot:vase', { timeoutMs }),
    client.watch(['item:100'], () => {}, { timeoutMs }),
    client.submitJson({ calls: [['set', `order:${serial++}`, 1]], padding }, { deps: 'auto', timeoutMs }),
  ])
  stopWatching()
  assert.equal([title, receipt.ok], ['Vase', true])
}

/** The visitor uses one key, new keys and several accounts at once. */
async function serveOthersDuring(way: Way): Promise<void> {
  const [visitor, passerBy] = [new Visitor(shop, '127.0.0.2'), new Visitor(shop)]
  const newcomer = shop.clientOf(`newcomer ${serial++}`, shop.tokens.page)
  const identities = [() => guest('greedy'), guest, () => holderOf(`greedy ${serial % GREEDY_ACCOUNTS}`)]
  const [[bytesBefore = 0], startedAt] = [shop.storedBytes(), performance.now()]
  try {
    for (let i = 0; i < GREEDY_REQUESTS; i++, await sleep(1))
      void visitor.repeat(way, present(identities[i % identities.length], 'an identity'), 0, 1000)
    assert.is((await passerBy.ask({ target: '/healthz' }, guest())).status, 200)
    if (way.isSlow) {
      await until('a slow call', () => 200 in visitor.counts)
      const behind: number[] = []
      for (const identity of Array(3).fill(holderOf('modest'))) {
        const before = visitor.counts[200] ?? 0
        const { status } = await passerBy.ask({ target: `/api/query?path=lot:vase&timeoutMs=${timeoutMs}` }, identity)
        if (status === 200) behind.push((visitor.counts[200] ?? 0) - before)
      }
      // The least of three, because the worker goes on while this process pauses. Each step of a
      // query waits for the calls that the worker already has, but never for the visitor's backlog.
      assert.ok(Math.min(...behind) < GREEDY_REQUESTS / 2, `queries waited for ${behind} slow calls`)
    }
    await Promise.all([useShop(shop.operator, 'x'.repeat(100_000)), useShop(customer), useShop(newcomer)])
    assert.not(400 in visitor.counts || 401 in visitor.counts || 500 in visitor.counts, JSON.stringify(visitor.counts))
  } finally {
    for (const one of [visitor, passerBy]) one.leave()
    newcomer.close()
  }
  const quota = USER_LIMITS.savedBytes + (DEFAULT_QUOTA.bytes * (performance.now() - startedAt)) / 1000
  const grown = present(shop.storedBytes()[0], 'a store') - bytesBefore
  // The factor leaves room for certificates, indexes and the others' writes.
  assert.ok(grown < 3 * (1 + GREEDY_ACCOUNTS) * quota, `the store grew by ${grown} bytes`)
}

const rows = [...ROUTES.filter(({ forUsers }) => forUsers).map(({ method, path }) => `${method} ${path}`), NO_ROUTE]

test('every route that is open to users has its ways of being greedy', () => {
  assert.equal(Object.keys(WAYS).sort(), rows.toSorted())
})

for (const row of rows)
  for (const [name, way] of Object.entries(WAYS[row] ?? {}))
    if (process.platform === 'linux') test(`${row}: the others are served during ${name}`, () => serveOthersDuring(way))
    else skipped(1, 'the visitor needs a second loopback address')

test('a visitor cannot tell two clusters apart that differ in a hidden value', async () => {
  const reads = [
    'values?key=lot:vase&prove',
    'values?key=item:1&key=lot:vase&partial&asPath',
    'query?path=lot:*',
    'query?path=lot:*,lot:a',
    'query?path=lot:vase',
  ]
  const ways: Way[] = [
    ...reads.map((read) => ({ target: `/api/${read}` })),
    { target: '/api/deps', payload: { bid: 15 }, deps: [] },
    ...[['lot:vase'], ['sold'], ['lot:vase', 'sold']].map((deps) => ({
      target: '/api/transactions',
      payload: { bid: 15 },
      deps,
    })),
  ]
  const viewOf = async (one: typeof shop) => {
    const visitor = new Visitor(one)
    const responses = await Promise.all(ways.map((way) => visitor.ask(way, holderOf('curious', one.tokens.login))))
    visitor.leave()
    await rejects(
      one.clientOf('curious').watch(['lot:vase'], () => {}, { timeoutMs }),
      /its own query/,
    )
    return responses.map(({ status, text }) => {
      const { value, values, deps, receipt, error } = JSON.parse(text)
      return { status, value, values, deps, receipt, error }
    })
  }
  const other = await openShop(20)
  const [first, second] = await Promise.all([viewOf(shop), viewOf(other).finally(other.close)])
  assert.equal(first, second)
  assert.equal(
    first.map(({ status }) => status),
    [501, 501, 403, 403, 200, 200, 200, 200, 200],
  )
})

test('a read-only token writes nothing, and shows a banned customer only what all may read', async () => {
  await shop.run(['set', 'own', 1], ['grant', publicKeyOf('banned'), 'own'])
  const [visitor, { readOnly, page }] = [new Visitor(shop), shop.tokens]
  const ways = [
    ...['item:1', 'own', `musig:reader:${publicKeyOf('banned')}`].map((key) => ({ target: `/api/values?key=${key}` })),
    ...['/api/transactions', '/api/deps'].map((target) => ({ target, payload: {} })),
  ]
  const statusesWith = (token: string) =>
    Promise.all(ways.map(async (way) => (await visitor.ask(way, guest('banned', token))).status))
  const tokens = [page, readOnly, ticketOf(readOnly, secretKeyOf('banned'), 'invented')]
  const refused = [200, 403, 403, 403, 403]
  assert.equal(await Promise.all(tokens.map(statusesWith)).finally(() => visitor.leave()), [
    Array(5).fill(200),
    refused,
    refused,
  ])
})

test('a visitor gains no quota by issuing tickets with the token of a page', async () => {
  const [visitor, way] = [new Visitor(shop), present(WAYS['POST /api/transactions']?.['large-writes'], 'a way')]
  await visitor.ask({ target: '/api/values?key=item:1' }, guest())
  const countStored = async (token: string) => {
    const responses = await Promise.all([...'abcdef'].map((account) => visitor.ask(way, holderOf(account, token))))
    return responses.filter(({ status }) => status === 200).length
  }
  const [real, invented] = [await countStored(shop.tokens.login), await countStored(shop.tokens.page)]
  visitor.leave()
  assert.ok(real === 6 && invented <= 3, `${real} and ${invented}`)
})

test.run()
