// runs in CI
/** Live lists against real signers, some of which withhold changes (WATCH-8 to WATCH-10). */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { present } from '../../src/lib/base/errors.js'
import { platform } from '../../src/lib/client/platform/node.js'
import { WatchedQuery } from '../../src/lib/client/watching/watched-query.js'
import { findInputs } from '../../src/lib/node/api/streams/hint-feed.js'
import type { MachineRuntime } from '../../src/lib/node/execution/machine-runtime.js'
import { HEARTBEAT } from '../../src/lib/protocol/contract/watch.js'
import { type CallerSignal, OWN_WORK } from '../../src/lib/system/caller.js'
import { publicKeyOf, timeoutMs } from '../node/api/users/user-cluster.js'
import { withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { errorOf, type Shop, startShop } from './customers.js'

let shop: Shop
let serial = 0
test.before(async () => {
  shop = await startShop()
  await shop.run(...['count/a:', 'count/b:', 'count/bid:'].map((path) => ['grant', publicKeyOf('ann'), path]))
})
test.after.each(() => shop.reset())
test.after(() => shop.stop())

/** Returns the paths for which signer 0 sends hints because of these calls. */
async function hintsAfter(calls: unknown[][], isUser = true, before = async () => {}): Promise<string[]> {
  const url = new URL('/api/watch?path=count/bid:&path=ann:end', shop.addresses[0])
  const socket = new WebSocket(url, isUser ? ['musig', `bearer.${shop.credentialOf('ann')}`] : [])
  const hints: string[] = []
  socket.on('message', (data) => hints.push(...(JSON.parse(String(data)).changed ?? [])))
  await until('the first hints arrive', () => hints.splice(0).length === 2)
  await before()
  await shop.run(...calls, ['set', 'ann:end', ++serial])
  await until('the last hint arrives', () => hints.includes('ann:end')).finally(() => socket.terminate())
  return hints.filter((path) => path !== 'ann:end')
}

test('a listing and a query show insertions and deletions that one signer withholds and denies', async () => {
  const client = shop.connect()
  const [counts, lengths]: [unknown[], unknown[]] = [[], []]
  await Promise.all([
    client.watchQuery('count/a:', (count) => counts.push(count), { timeoutMs }),
    client.watchQuery<{ entries: [] }>('ann:a:*', (page) => lengths.push(page?.entries.length), { timeoutMs }),
  ])
  assert.equal([counts, lengths], [[0], [0]])
  const liar = shop.proxies.find(({ requests }) => requests.some((request) => request.startsWith('/api/watch')))
  present(liar, 'a signer that serves the watch').lies = {
    stream: () => [HEARTBEAT],
    respond: async (_, forward) => withDocument(await forward(), (reply: object) => ({ ...reply, value: 0 })),
  }
  await shop.run(...['a:1', 'a:2', 'ann:a:1', 'ann:a:2'].map((key) => ['set', key, 1]))
  await until('the insertions arrive', () => counts.includes(2) && lengths.includes(2))
  await shop.run(['delete', 'a:1'], ['delete', 'ann:a:1'])
  await until('the deletions arrive', () => counts.includes(1) && lengths.includes(1))
  assert.equal([counts, lengths], Array(2).fill([0, 2, 1]))
})

test('signers that reverse the fields of an answer, one at a time, do not change it', async () => {
  const reverse = (reply: { value: object }) => ({
    ...reply,
    value: Object.fromEntries(Object.entries(reply.value).reverse()),
  })
  for (const proxy of shop.proxies) {
    proxy.lies.respond = async (_, forward) => withDocument(await sleep(20).then(() => forward()), reverse)
    assert.equal(Object.keys(Object(await shop.connect().query('ann:n*', { timeoutMs }))), ['entries', 'next'])
    shop.reset()
  }
})

test('a live list delivers a result in which only the order has changed', async () => {
  const results = [
    { ann: 1, bob: 1 },
    { bob: 1, ann: 1 },
  ]
  const seen: string[] = []
  const query = new WatchedQuery(
    async () => results.shift(),
    (value) => seen.push(Object.keys(Object(value)).join()),
    {},
  )
  await query.start()
  query.accept()
  await until('both orders arrive', () => seen.length === 2).finally(() => query.stop())
  assert.equal(seen, ['ann,bob', 'bob,ann'])
})

test('a live list warns once when it outgrows its page, and names the next one', async () => {
  const [{ warn }, warnings, pages] = [platform, [] as string[], [] as unknown[]]
  const addLarge = (n: number) => shop.run(['set', `ann:large:${n}`, 'x'.repeat(60_000)])
  platform.warn = (message) => warnings.push(message)
  try {
    await shop
      .connect()
      .watchQuery<{ next: string | null }>('ann:large:*', (page) => pages.push(page?.next), { timeoutMs })
    assert.equal([pages, warnings], [[null], []])
    await Promise.all(Array.from({ length: 19 }, (_, n) => addLarge(10 + n)))
    await until('the page is full', () => pages.at(-1) === 'ann:large:*,ann:large:27')
    await addLarge(0)
    await until('the page ends earlier', () => pages.at(-1) === 'ann:large:*,ann:large:26')
  } finally {
    platform.warn = warn
  }
  assert.is(warnings.length, 1)
  assert.match(warnings.join(), /“ann:large:\*” is incomplete.*“next” \(now “ann:large:\*,ann:large:27”\)/)
})

test('unrelated writes cause no hint', async () => {
  assert.equal(await hintsAfter(['bid', 'bids:1', 'ann:end2'].map((key) => ['set', key, 1])), [])
})

test('hints do not show a user whether a transaction has changed a value that the query hides', async () => {
  assert.equal(await hintsAfter([['set', 'bid:highest', 70]]), ['count/bid:'])
  assert.equal(await hintsAfter([['get', 'bid:highest']]), ['count/bid:'])
  assert.equal(await hintsAfter([['get', 'bid:highest']], false), [])
})

test('a transaction causes a hint for the keys that it uses, even if it fails, and for no others', async () => {
  const hintsOf = (isOk: boolean, ...calls: unknown[][]) =>
    hintsAfter([], true, async () => {
      const { receipt } = await shop.operator.submitJson(calls, { deps: ['bid:x', 'other'], to: 0, timeoutMs })
      assert.is(receipt.ok, isOk)
    })
  const failure = ['get', 'undeclared']
  assert.equal(await hintsOf(true, ['set', 'other', 1]), [])
  assert.equal(await hintsOf(false, ['get', 'other'], failure), [])
  assert.equal(await hintsOf(false, ['get', 'bid:x'], failure), ['count/bid:'])
  assert.equal(await hintsOf(false, ['set', 'bid:x', 1], failure), ['count/bid:'])
})

test('hints do not show which of its keys a timer has used', async () => {
  const fire = async () => {
    await shop.run(['setTimer', 'close', { atMs: 1, deps: ['bid:x'], value: null }])
    const isPending = async () => JSON.stringify((await shop.run(['getTimer', 'close'])).receipt).includes('atMs')
    await until('the timer fires', async () => !(await isPending()))
  }
  assert.equal(await hintsAfter([], true, fire), ['count/bid:'])
})

test('a path needs a grant, and its watch warns after a revocation and recovers', async () => {
  assert.is((await shop.ask('ann', '/api/watch?path=count/b:&path=b:*')).status, 403)
  const [client, events] = [shop.connect(), [] as unknown[]]
  assert.match(await errorOf(client.watchQuery('b:*', () => {}, { timeoutMs })), /^BAD_INPUT: .*HTTP 403/)
  await client.watchQuery('count/b:', (count) => events.push(count), {
    timeoutMs,
    warning: ({ code }) => code === 'BAD_INPUT' && !events.includes(code) && events.push(code),
    recovered: () => events.push('recovered'),
  })
  await shop.run(['revoke', publicKeyOf('ann'), 'count/b:'], ['set', 'b:1', 1])
  await until('the watch warns', () => events.length > 1)
  await shop.run(['grant', publicKeyOf('ann'), 'count/b:'])
  await until('the watch recovers', () => events.includes('recovered'))
  assert.equal(events, [0, 'BAD_INPUT', 1, 'recovered'])
})

test('hints during a read cause one further read, and a failed read is repeated', async () => {
  const seen: unknown[] = []
  let reads = 0
  const read = async () => {
    if (++reads === 1) for (let i = 0; i < 100; i++) query.accept()
    if (reads === 2) throw new Error('busy')
    return reads
  }
  const query = new WatchedQuery(read, (value) => seen.push(value), { warning: (problem) => seen.push(problem) })
  await query.start()
  await until('the read is repeated', () => seen.length > 1).finally(() => query.stop())
  assert.equal(seen, [1, 3])
})

test('too many keys and a malformed path give errors', async () => {
  const runtime = {
    keysOf: async (_path: string, _signal: CallerSignal): Promise<readonly string[]> => Array(200).fill('k'),
  } as MachineRuntime
  assert.match(await errorOf(findInputs(runtime, ['a', 'b'], OWN_WORK)), /more than 256 keys/)
  assert.match(await errorOf(shop.connect().watchQuery('', () => {})), /^BAD_INPUT: .*1 to 512 characters/)
})

test('a watch of a custom query points to watchQuery', async () => {
  const [{ warn }, warnings] = [platform, [] as string[]]
  platform.warn = (message) => warnings.push(message)
  try {
    const stop = await shop.operator.watch(['absent', 'count/a:'], () => {}, { timeoutMs })
    await until('the client warns', () => warnings.length > 0).finally(stop)
  } finally {
    platform.warn = warn
  }
  assert.match(warnings.join(), /^the watched key “count\/a:” [^“]* use watchQuery$/)
  assert.match(await errorOf(shop.clientOf('ann').watch(['count/a:'], () => {}, { timeoutMs })), 'watchQuery')
})

test.run()
