// runs in CI
/** Subscriptions and watches wait for the promises of their callbacks. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { App } from '../../src/app.js'
import { AppClient } from '../../src/app-client.js'
import type { MusigError } from '../../src/lib/base/errors.js'
import type { Client } from '../../src/lib/client/client.js'
import { CallbackQueue, QUEUE_LIMIT } from '../../src/lib/client/subscribing/callback-queue.js'
import type { ReceivedTransaction } from '../../src/lib/client/subscribing/subscription.js'
import { readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { putDocument } from '../node/cluster-fixture.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

const usualLimit = { ...QUEUE_LIMIT }
let cluster: ProxiedCluster
test.before(async () => {
  cluster = await startProxiedCluster('async', { machine: 'documents/6', timeBoundMs: 60_000 })
})
test.after.each(() => {
  Object.assign(QUEUE_LIMIT, usualLimit)
  cluster.reset()
})
test.after(() => cluster.stop())

/** Work that ends when the test says so. */
function gate() {
  const ends = { open() {}, fail(_: Error) {} }
  const promise = new Promise<void>((open, fail) => Object.assign(ends, { open, fail }))
  return { promise, ...ends }
}

/** Returns what the process reports for this event, in place of its usual listeners. */
async function firstReport(event: 'unhandledRejection' | 'uncaughtException', cause: () => void): Promise<unknown> {
  const emitter: NodeJS.EventEmitter = process
  const listeners = emitter.listeners(event) as (() => void)[]
  emitter.removeAllListeners(event)
  const report = await new Promise((resolve) => {
    emitter.once(event, resolve)
    cause()
  })
  for (const listener of listeners) emitter.on(event, listener)
  return report
}

/** Writes a document, and waits until a later subscriber has got a cursor after it. */
async function putAndPass(client: Client, id: string): Promise<void> {
  let hasPassed = false
  await client.subscribe(() => {}, { keys: ['doc:none'], onCursor: () => (hasPassed = true) })
  await cluster.put(id, 1)
  await until('another subscriber has passed it', () => hasPassed)
}

test('no cursor and no transaction overtakes an unfinished handler', async () => {
  const { client } = cluster.connect()
  const [bank, events] = [gate(), [] as string[]]
  const pay = async ({ position }: ReceivedTransaction) => {
    events.push(`begin ${position['doc:pay']}`)
    await bank.promise
    events.push('end')
  }
  await client.subscribe(pay, { keys: ['doc:pay'], onCursor: () => events.push('cursor') })
  for (const version of [1, 2]) await cluster.put('pay', version)
  await putAndPass(client, 'other')
  assert.equal(events, ['begin 1'])
  bank.open()
  await until('the cursor follows', () => events.includes('cursor'))
  assert.equal(events, ['begin 1', 'end', 'begin 2', 'end', 'cursor'])
})

test('a handler that rejects ends the subscription, even in a process that survives it', async () => {
  const { client } = cluster.connect()
  const [bank, events, warnings] = [gate(), [] as string[], [] as MusigError[]]
  const options = {
    keys: ['doc:refused'],
    onCursor: () => events.push('cursor'),
    warning: warnings.push.bind(warnings),
  }
  await client.subscribe(() => events.push('begin') && bank.promise, options)
  for (const version of [1, 2]) await cluster.put('refused', version)
  await until('the handler has begun', () => events.length > 0)
  const error = new Error('the bank is closed')
  assert.is(await firstReport('unhandledRejection', () => bank.fail(error)), error)
  await putAndPass(client, 'other')
  assert.equal(events, ['begin'])
  assert.is(warnings.at(-1)?.code, 'REJECTED')
  assert.match(warnings.at(-1)?.message ?? '', /has ended.*the bank is closed/)
})

test('a handler that waits for a later transaction of its subscription causes a warning', async () => {
  QUEUE_LIMIT.patienceMs = 10
  const { client } = cluster.connect()
  const [reply, warnings] = [gate(), [] as MusigError[]]
  let calls = 0
  const options = { keys: ['doc:asked'], warning: warnings.push.bind(warnings) }
  await client.subscribe(() => (++calls === 1 ? reply.promise : reply.open()), options)
  for (const version of [1, 2]) await cluster.put('asked', version)
  await until('there is a warning', () => warnings.some(({ code }) => code === 'BUSY'))
  assert.match(warnings.at(-1)?.message ?? '', /must not wait for a later transaction/)
  reply.open()
  await until('the subscription goes on', () => calls === 2)
})

test('an exception is reported before the next callback, so it can end the process first', async () => {
  const events: string[] = []
  const call = new CallbackQueue({ setFull() {}, rejected() {}, stuck() {} }).wrap((name: string) => {
    if (name === 'first') throw new Error(name)
    events.push(name)
  })
  await firstReport('uncaughtException', () => ['first', 'second'].forEach(call))
  assert.equal(events, [])
  await until('the queue goes on', () => events.length > 0)
})

for (const verify of [true, false])
  test(`a subscriber that is behind disconnects, and loses nothing, with verify: ${verify}`, async () => {
    QUEUE_LIMIT.characters = 2_000
    const { client, culprits } = cluster.connect({ verify })
    const [bank, received, problems] = [gate(), [] as string[], [] as unknown[]]
    const note = (problem: unknown) => problems.push(problem)
    await client.subscribe(({ txId }) => received.push(txId) && bank.promise, { missed: note, warning: note })
    const all: string[] = []
    await cluster.connect().client.subscribe(({ txId }) => all.push(txId))
    const documents = Array.from({ length: 30 }, (_, i) => putDocument(cluster.files.manifest, `behind-${verify}`, i))
    await Promise.all(documents.map((document) => cluster.writer.submit(document, { to: 1, timeoutMs: 60_000 })))
    await until('a quick subscriber has all', () => all.length === 30)
    bank.open()
    await bank.promise
    await new Promise(setImmediate)
    assert.ok(received.length < 10, `${received.length} transactions were kept in memory`)
    await until('the slow one has all too', () => received.length >= 30)
    assert.equal([received, problems, culprits], [all, [], []])
  })

test('transactions wait until missed has read the state', async () => {
  const { client } = cluster.connect()
  let after = ''
  const stop = await client.subscribe(({ cursor = '' }) => (after ||= cursor))
  for (const version of [1, 2]) await cluster.put('pruned', version)
  await until('there is a cursor', () => after !== '')
  stop()
  for (const { lies } of cluster.proxies)
    lies.subscribe = (url) => (url.searchParams.get('after') === readCursor(after).reached ? 410 : url)
  const [reading, events] = [gate(), [] as string[]]
  const missed = () => events.push('missed') && reading.promise
  await client.subscribe(() => events.push('transaction'), { after, missed })
  await putAndPass(client, 'later')
  assert.equal(events, ['missed'])
  reading.open()
  await until('the transaction follows', () => events.includes('transaction'))
})

test('the callback of a watch or a live list finishes one value before it gets the latest', async () => {
  const { client } = cluster.connect()
  const watchers = [
    (show: (value: unknown) => unknown) => client.watch(['doc:shown'], ({ value }) => show(value)),
    (show: (value: unknown) => unknown) => client.watchQuery('doc:shown', show),
  ]
  await cluster.put('shown', 'v1')
  const drawing = gate()
  const views = watchers.map((watch) => ({ watch, slow: [] as unknown[], quick: [] as unknown[] }))
  const versionOf = (value: unknown) => /v\d/.exec(JSON.stringify(value))?.[0]
  for (const { watch, slow, quick } of views) {
    await watch((value) => slow.push(versionOf(value)) && drawing.promise)
    await watch((value) => quick.push(versionOf(value)))
  }
  for (const version of ['v2', 'v3']) {
    await cluster.put('shown', version)
    await until('the quick callbacks have it', () => views.every(({ quick }) => quick.includes(version)))
  }
  for (const { slow } of views) assert.equal(slow, ['v1'])
  drawing.open()
  await until('the slow callbacks have the latest', () => views.every(({ slow }) => slow.at(-1) === 'v3'))
})

test('an application’s client names the cause of changing keys, and refuses a field “op”', async () => {
  const reason = 'the transaction uses the key “in:public:review:7”, which is not among its dependency keys'
  const submitJson = async () => ({ receipt: { ok: false, reason }, attempts: 9 })
  const app = new AppClient<App>({ submitJson } as unknown as Client, { dataVersion: 1 })
  assert.match(JSON.stringify(await app.submit('review', {})), /"FAILED".*review:7.*each of 9 attempts.*a counter/)
  assert.match(await app.submit('review', { op: 'add' }).then(JSON.stringify, String), /“review” has a field “op”/)
})

test.run()
