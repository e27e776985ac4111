/** The node's side of pushed pages, over a state and channels that the test controls. */
import type { IncomingMessage } from 'node:http'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Revocations } from '../../../src/lib/node/api/access/token-revocation.js'
import { HttpError } from '../../../src/lib/node/api/request-validation.js'
import type { SubscriberChannel } from '../../../src/lib/node/api/streams/subscriber-channel.js'
import { WatchServer, type WatchServerOptions } from '../../../src/lib/node/api/streams/watch-server.js'
import { isIn } from '../../../src/lib/node/execution/keyed/read-consistent-entries.js'
import { MAX_WAITING } from '../../../src/lib/node/execution/waiting-calls.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { type PageEntry, type PageUpdate, withChanges } from '../../../src/lib/protocol/contract/watched-page.js'
import { mayRead } from '../../../src/lib/protocol/machines/grants.js'
import type { KeyRange } from '../../../src/lib/protocol/machines/keyed-state-machine.js'
import { PLAIN_PAGES_PATH } from '../../../src/lib/protocol/machines/plain-pages.js'
import { userCaller } from '../../../src/lib/system/caller.js'
import { freshSeed } from '../../fresh-seed.js'
import { until } from '../../until.js'

class Channel implements SubscriberChannel {
  isOpen = true
  bufferedBytes = 0
  readonly updates: PageUpdate[] = []
  /** The values of the page after each step, for a watcher of one page. */
  readonly shown: string[] = []
  #entries: PageEntry[] = []
  send: SubscriberChannel['send'] = ({ text }, flushed) => {
    const update: PageUpdate = JSON.parse(text)
    this.updates.push(update)
    if (update.isWhole) this.#entries = []
    for (const step of update.steps ?? []) {
      this.#entries = withChanges(this.#entries, step)
      this.shown.push(this.#entries.map(([, value]) => value).join())
    }
    flushed?.()
  }
  get refusals(): number {
    return this.updates.filter(({ steps }) => steps === null).length
  }
  ping() {}
  onAlive() {}
  close() {
    this.isOpen = false
  }
  terminate() {
    this.close()
  }
}

const LIMITS = { ...API_LIMITS }
const stops: (() => void)[] = []
test.before.each(() => void Object.assign(API_LIMITS, { watchPauseMs: 1 }))
test.after.each(() => {
  for (const stop of stops.splice(0)) stop()
  Object.assign(API_LIMITS, LIMITS)
})

/** Keys that contain `sealed` are hidden. A user has the grant `*` unless the state has another one. */
function startNode() {
  const stored = new Map<string, string>()
  const node = { loads: 0, calls: 0, hasPlainPages: true, sandbox: Promise.resolve(), errors: [] as unknown[] }
  const listeners = new Set<(...values: unknown[]) => void>()
  const entriesIn = (range: KeyRange) =>
    [...stored]
      .filter(([key]) => isIn(range, key))
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .slice(0, range.limit)
  const view = () => {
    node.loads++
    return {
      async *entries(range: KeyRange) {
        const entries = entriesIn(range)
        await yieldToEventLoop()
        yield entries
      },
      close() {},
    }
  }
  const runtime = {
    name: 'first version',
    isDefaultPath(path: string) {
      node.calls++
      return node.sandbox.then(() => !path.includes('sealed'))
    },
    query: async () => node.hasPlainPages,
    async keysOf(path: string) {
      const [prefix, limit, after] = path.split(/[*,]/)
      return path === PLAIN_PAGES_PATH ? [] : { prefix, limit: Number(limit), after }
    },
  }
  const onCommit = (listener: () => void) => {
    listeners.add(listener)
    return () => listeners.delete(listener)
  }
  const state = {
    executor: { runtime, machine: { values: { view } }, queue: { onCommit } },
    results: { values: { isReadable: () => true } },
  } as unknown as WatchServerOptions['state']
  const admissionOf = ({ headers: { authorization: name = '' } }: IncomingMessage) => {
    const isGranted = (path: string) => mayRead(name, [stored.get(`grant:${name}`) ?? '*'], path)
    const check = (paths: string[]) => (paths.every(isGranted) ? 'granted' : new HttpError(403, 'not granted'))
    const caller = userCaller('page', 'customers', name, name)
    return { caller, user: Object({ caller, grants: { keys: [`grant:${name}`], check } }) }
  }
  const revocations = new Revocations(() => {})
  const failed = (error: unknown) => node.errors.push(error)
  const server = new WatchServer({
    state,
    revocations,
    admissionOf,
    awaitCaughtUp: async () => true,
    failed,
    heartbeatMs: 1e6,
  })
  stops.push(() => {
    server.close()
    revocations.close()
    assert.equal(node.errors, [])
  })
  async function watch(name: string, ...paths: string[]) {
    const url = `/api/watch?${paths.map((path) => `page=${path}`).join('&')}`
    const [start, channel] = [
      await server.admit({ url, headers: { authorization: name } } as IncomingMessage),
      new Channel(),
    ]
    return Object.assign(channel, { disconnect: start(channel) })
  }
  return Object.assign(node, {
    runtime,
    entriesIn,
    watch,
    occupancy: () => server.occupancy,
    commit(writes: Record<string, string | undefined>) {
      const changes = Object.entries(writes).map(([key, text]) => [key, stored.get(key), text] as const)
      for (const [key, , text] of changes) text === undefined ? stored.delete(key) : stored.set(key, text)
      const values = { changes, written: (key: string) => ({ value: writes[key] }) }
      for (const listener of listeners) listener({}, [], false, { values })
    },
    /** Watches one list as many pages, and waits for the first message about each. */
    async watchMany(name: string, path: string, count: number) {
      const channel = await watch(name, ...Array.from({ length: count }, (_, i) => `${path},${name}${node.loads}-${i}`))
      await until('all pages are answered', () => channel.updates.length >= count, undefined, 1)
      return channel
    },
    /** Waits until a further page has come, and so until the earlier work is done. */
    settle: async () => sees(await watch('other', 'other:*1'), ''),
  })
}

const sees = ({ shown }: Channel, page: string) =>
  until(`“${page.slice(0, 20)}” arrives`, () => shown.at(-1) === page, 10_000, 1)

/** Lets the node do all work that waits for no timer. */
async function passTurns(): Promise<void> {
  for (let turn = 0; turn < 100; turn++) await yieldToEventLoop()
}

test('a page follows random batches, shows only their states, and is shared by its watchers', async () => {
  const node = startNode()
  const pageOf = () =>
    node
      .entriesIn({ prefix: 'r:', after: 'r:20', limit: 4 })
      .map(([, text]) => text)
      .join()
  const watchers = await Promise.all(['ann', 'bob'].map((name) => node.watch(name, 'r:*4,r:20')))
  for (const watcher of watchers) await sees(watcher, '')
  assert.is(node.loads, 1)
  const states = ['']
  for (let batch = 0, random = 1 + freshSeed(1000); batch < 400; batch++) {
    const writes: Record<string, string | undefined> = {}
    // Runs of deletions use up the spare entries, so that the node must read the disk again.
    for (const [key] of node.entriesIn({ prefix: 'r:', limit: batch % 8 < 6 ? 1 : 15 })) writes[key] = undefined
    for (let i = 0; i < 6; i++) {
      random = (random * 48271) % 2147483647
      writes[`r:${10 + (random % 60)}`] = String(random)
    }
    node.commit(writes)
    states.push(pageOf())
    if (batch % 5 === 0) for (const watcher of watchers) await sees(watcher, pageOf())
  }
  assert.ok(node.loads > 1 && node.loads < 100, `${node.loads} loads`)
  for (const watcher of watchers) {
    await sees(watcher, pageOf())
    assert.ok(watcher.shown.reduce((at, page) => (at < 0 ? at : states.indexOf(page, at)), 0) >= 0)
  }
})

test('a page with a hidden value is refused once, and later changes of that value cause no message', async () => {
  const node = startNode()
  const [running, beside] = [await node.watch('eve', 'lot:*2'), await node.watch('eve', 'lot:*1')]
  node.commit({ 'lot:a': '1' })
  for (const watcher of [running, beside]) await sees(watcher, '1')
  node.commit({ 'lot:sealed': '450' })
  const later = await node.watch('eve', 'lot:*3')
  await until('the pages are refused', () => running.refusals + later.refusals === 2)
  const before = [running, later, beside].map(({ updates }) => updates.length)
  for (const bid of ['500', '6'.repeat(300_000)]) {
    node.commit({ 'lot:sealed': bid })
    await node.settle()
  }
  assert.equal(
    [running, later, beside].map(({ updates }) => updates.length),
    before,
  )
  assert.not.match(JSON.stringify([running.updates, later.updates]), 'sealed')
})

test('a user gets nothing that was written while its grant was revoked', async () => {
  const node = startNode()
  const [eve, ann] = [await node.watch('eve', 'room:*5'), await node.watch('ann', 'room:*5')]
  await sees(eve, '')
  node.commit({ 'grant:eve': 'none', 'room:1': 'SECRET' })
  node.commit({ 'grant:eve': '*', 'room:1': 'open' })
  await sees(eve, 'open')
  // The grant returns while the node waits for the application, and still has the page with the secret.
  let resume = () => {}
  node.sandbox = new Promise((resolve) => {
    resume = resolve
  })
  node.commit({ 'grant:eve': 'none', 'room:2': 'SECRET' })
  await yieldToEventLoop()
  node.commit({ 'grant:eve': '*', 'room:2': 'again' })
  resume()
  await sees(eve, 'open,again')
  node.commit({ 'grant:eve': 'none', 'room:2': 'SECRET' })
  await until('the watch ends', () => !eve.isOpen)
  assert.equal(eve.shown, ['', 'open', 'open,again'])
  assert.ok(ann.shown.includes('SECRET') && ann.shown.includes('open,SECRET'))
})

test('a user needs the grants of both the page and its listing', async () => {
  const node = startNode()
  node.commit({ 'grant:eve': 'room:*5', 'room:1': 'SECRET' })
  assert.match(await node.watch('eve', 'room:*4').then(String, String), 'not granted')
  const eve = await node.watch('eve', 'room:*5')
  await until('the page is refused', () => eve.refusals === 1)
  assert.equal(eve.shown, [])
})

test('the steps and messages of a guest’s pages count against its share before they are built', async () => {
  Object.assign(API_LIMITS, { pageBytes: 2 * 1024 * 1024 })
  const node = startNode()
  node.commit({ 'x:a': '0' })
  const [guest, ann] = [await node.watchMany('guest', 'x:*1', 64), await node.watch('ann', 'x:*1')]
  await sees(ann, '0')
  for (const text of ['1'.repeat(100_000), '2']) node.commit({ 'x:a': text })
  await sees(ann, '2')
  await until('each page has changed or is refused', () => guest.updates.length >= 128)
  assert.ok(JSON.stringify(guest.updates).length < API_LIMITS.pageBytes)
})

test('a guest that fills the room for pages gives way to a customer', async () => {
  Object.assign(API_LIMITS, { pageBytes: 512 * 1024 })
  const node = startNode()
  const guest = await node.watchMany('guest', 'x:*1', 64)
  assert.is(guest.refusals, 32)
  await sees(await node.watch('ann', 'x:*1'), '')
  assert.is(guest.refusals, 33)
})

test('a node counts its watchers and pages, and has room for fewer pages if they are large', async () => {
  Object.assign(API_LIMITS, { watchers: 10, pageBytes: 512 * 1024 })
  const node = startNode()
  const idle = { watchers: { used: 0, max: 10 }, pushedPages: { used: 0, max: 32 } }
  assert.equal(node.occupancy(), idle)
  node.commit({ 'x:a': '0', 'y:a': '0' })
  const watchers = [await node.watch('ann', 'x:*1'), await node.watch('bob', 'x:*1'), await node.watch('eve', 'y:*1')]
  for (const watcher of watchers) await sees(watcher, '0')
  assert.equal(node.occupancy(), { watchers: { used: 3, max: 10 }, pushedPages: { used: 2, max: 32 } })
  const large = '1'.repeat(100_000)
  node.commit({ 'x:a': large, 'y:a': large })
  for (const watcher of watchers) await sees(watcher, large)
  await until('five such pages fit', () => node.occupancy().pushedPages.max === 5)
  for (const watcher of watchers) watcher.disconnect()
  assert.equal(node.occupancy(), idle)
})

test('an account has a limit of pages, and other work gets turns between their updates', async () => {
  const node = startNode()
  const guests = []
  for (let i = 0; i < 3; i++) guests.push(await node.watchMany('guest', 'x:*1', 64))
  assert.equal(
    guests.map(({ refusals }) => refusals),
    [0, 0, 64],
  )
  const countUpdated = (
    (all) => () =>
      all.flatMap(({ shown }) => shown).filter((page) => page === '1').length
  )(guests)
  await node.settle()
  node.commit({ 'x:a': '1' })
  await yieldToEventLoop()
  assert.ok(countUpdated() <= 64, `${countUpdated()} pages in one turn`)
  await until('all pages are updated', () => countUpdated() === API_LIMITS.pagesPerVisitor)
  guests[0]?.disconnect()
  assert.is((await node.watchMany('guest', 'x:*1', 64)).refusals, 0)
})

test('a page goes on when its first watcher leaves, and a slow watcher gets it whole', async () => {
  const node = startNode()
  const [first, slow] = [await node.watch('ann', 'x:*5'), await node.watch('bob', 'x:*5')]
  await sees(slow, '')
  slow.bufferedBytes = 1e6
  node.commit({ 'x:a': '1' })
  await sees(first, '1')
  first.disconnect()
  node.commit({ 'x:b': '2' })
  await node.settle()
  slow.bufferedBytes = 0
  await sees(slow, '1,2')
  assert.equal(slow.shown, ['', '1,2'])
})

test('a node refuses large pages, and all pages after an upgrade to an application with its own', async () => {
  const node = startNode()
  const [large, small] = [await node.watch('ann', 'x:*5'), await node.watch('ann', 'y:*5')]
  await sees(small, '')
  node.commit({ 'x:a': '1'.repeat(140_000) })
  await until('the large page is refused', () => large.refusals === 1)
  node.runtime.name = 'second version'
  node.hasPlainPages = false
  node.commit({ 'y:a': '1' })
  const later = await node.watch('ann', 'z:*5')
  await until('both are refused', () => small.refusals + later.refusals === 2)
  assert.equal([small.shown, later.shown], [[''], []])
})

test('a guest’s many watchers of a popular page do not go before a customer', async () => {
  const node = startNode()
  const guests = await Promise.all(Array.from({ length: 1_000 }, () => node.watch('guest', 'x:*5')))
  const ann = await node.watch('ann', 'x:*5')
  for (const watcher of [...guests, ann]) await sees(watcher, '')
  let earlier = 0
  const { send } = ann
  ann.send = (...message) => {
    earlier = guests.filter(({ shown }) => shown.includes('1')).length
    send(...message)
  }
  node.commit({ 'x:a': '1' })
  for (const watcher of [ann, ...guests]) await sees(watcher, '1')
  assert.ok(earlier < 500, `${earlier} of the guest’s watchers came first`)
})

test('a guest’s large pages cannot add up to one long pause for everybody', async () => {
  // The first pause then outlasts the test.
  Object.assign(API_LIMITS, { pageMessagesPerSecond: 0.01 })
  const node = startNode()
  node.commit({ 'x:a': '1'.repeat(140_000) })
  await node.watch('guest', ...Array.from({ length: 60 }, (_, i) => `x:*1,${i}`))
  await passTurns()
  assert.ok(node.loads > 0 && node.loads <= 20, `${node.loads} pages were read before the first pause ended`)
})

test('customers who arrive together do not overfill the queue of the application’s calls', async () => {
  const node = startNode()
  const names = Array.from({ length: 40 }, (_, i) => `user${i}`)
  for (const name of names) for (let row = 0; row < 100; row++) node.commit({ [`${name}:${row}`]: '1' })
  let resume = () => {}
  node.sandbox = new Promise((resolve) => {
    resume = resolve
  })
  const watchers = await Promise.all(names.map((name) => node.watch(name, `${name}:*100`)))
  await passTurns()
  assert.ok(node.calls > 0 && node.calls <= MAX_WAITING.reads / 2, `${node.calls} calls wait`)
  resume()
  for (const watcher of watchers) await sees(watcher, new Array(100).fill('1').join())
})

test.run()
