/** Many watches of one client, and their warnings, against a scripted node in virtual time. */
import { mock } from 'node:test'
import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import { Client } from '../../src/lib/client/client.js'
import { platform } from '../../src/lib/client/platform/node.js'
import type { SocketEvents } from '../../src/lib/client/platform/platform.js'
import { HEARTBEAT } from '../../src/lib/protocol/contract/watch.js'

const STEP_MS = 50
const ROWS = Array.from({ length: 50 }, (_, i) => `row:${i}`)

class ScriptedNode {
  readonly open = new Map<SocketEvents, string[]>()
  readonly stored = new Map<string, { height: number; text: string }>()
  handshakes = 0
  /** The status for all handshakes, and the keys that get the status 403. */
  status: number | undefined
  forbidden: string[] = []
  namesKeys = true

  readonly openSocket: typeof platform.openSocket = ({ url }, events) => {
    this.handshakes++
    const timer = setTimeout(() => this.#admit(url.searchParams.getAll('key'), events), 300)
    const terminate = () => {
      clearTimeout(timer)
      this.open.delete(events)
    }
    return { ping() {}, setPaused() {}, terminate }
  }

  write(key: string, value: string, height = (this.stored.get(key)?.height ?? 0) + 1): void {
    this.stored.set(key, { height, text: JSON.stringify(value) })
    for (const [events, keys] of this.open) if (keys.includes(key)) this.#send(events, key)
  }

  disconnect(): void {
    for (const events of [...this.open.keys()]) events.closed('')
  }

  #admit(keys: string[], events: SocketEvents): void {
    const refused = keys.filter((key) => this.forbidden.includes(key))
    const status = this.status ?? (keys.length > 64 ? 500 : refused.length > 0 ? 403 : undefined)
    if (status) return events.rejected(status, bodyOf({ error: this.namesKeys ? { keys: refused } : {} }))
    this.open.set(events, keys)
    events.opened({})
    for (const key of keys) this.#send(events, key)
  }

  #send(events: SocketEvents, key: string): void {
    events.received(JSON.stringify({ key, epoch: 0, height: 0, text: '"first"', ...this.stored.get(key), proof: {} }))
  }
}

async function* bodyOf(document: object) {
  yield utf8(JSON.stringify(document))
}

let node: ScriptedNode
let client: Client
test.before.each(() => {
  node = new ScriptedNode()
  mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'] })
  mock.method(platform, 'openSocket', node.openSocket)
  performance.now = () => Date.now()
  client = new Client({ addresses: ['http://127.0.0.1:1'], verify: false })
})
test.after.each(() => {
  client.close()
  mock.reset()
  Reflect.deleteProperty(performance, 'now')
})

async function pass(durationMs: number): Promise<void> {
  for (let left = durationMs; left > 0; left -= STEP_MS) {
    await yieldToEventLoop()
    mock.timers.tick(STEP_MS)
    for (const events of node.open.keys()) events.received(HEARTBEAT)
  }
  await yieldToEventLoop()
}

/** Starts a watch, whose `log` gets its values, the codes of its errors, and its recoveries. */
function watch(key: string) {
  const log: unknown[] = []
  const started = client
    .watch([key], ({ value }) => log.push(value), {
      warning: ({ code }) => log.push(code),
      recovered: () => log.push('recovered'),
    })
    .catch(({ code }) => void log.push(code))
  return { log, stop: async () => (await started)?.() }
}

const logsOf = (watches: { log: unknown[] }[]) => [...new Set(watches.map(({ log }) => log.join()))]

test('watches that start together share connections of 64 keys, which end with the last watch', async () => {
  const watches = [...ROWS, ...ROWS, ...ROWS.map((key) => `other-${key}`)].map(watch)
  await pass(1_000)
  assert.equal([logsOf(watches), node.handshakes], [['first'], 2])
  for (const { stop } of watches) await stop()
  assert.is(node.open.size, 0)
})

for (const pauseMs of [50, 500])
  test(`watches that start ${pauseMs} ms apart end up on few connections, and miss no change`, async () => {
    const watches = []
    for (const key of ROWS) {
      watches.push(watch(key))
      await pass(pauseMs)
    }
    await pass(1_000)
    for (const key of ROWS) node.write(key, 'second')
    await pass(STEP_MS)
    assert.equal(logsOf(watches), ['first,second'])
    assert.ok(node.open.size <= 3, `${node.open.size} connections`)
  })

test('a later watch of the same key starts with a value that the node had not sent yet', async () => {
  const early = watch('a')
  await pass(1_000)
  node.stored.set('a', { height: 1, text: '"second"' })
  const late = watch('a')
  await pass(1_000)
  assert.equal([early.log, late.log, node.open.size], [['first', 'second'], ['second'], 1])
})

for (const namesKeys of [true, false])
  test(`a refused or revoked key concerns only its watch, ${namesKeys ? 'with' : 'without'} its name`, async () => {
    Object.assign(node, { namesKeys, forbidden: ['refused'] })
    const [refused, revoked, others] = [watch('refused'), watch('revoked'), ROWS.map(watch)]
    await pass(3_000)
    if (namesKeys) assert.is(node.handshakes, 2)
    node.forbidden.push('revoked')
    node.disconnect()
    for (const key of ROWS) node.write(key, 'second')
    await pass(namesKeys ? 800 : 3_000)
    assert.equal(logsOf(others), ['first,second'])
    await pass(20_000)
    assert.equal([refused.log, revoked.log, logsOf(others)], [['BAD_INPUT'], ['first', 'BAD_INPUT'], ['first,second']])
  })

test('a running watch keeps its connection if the node admits no further one', async () => {
  const running = watch('a')
  await pass(1_000)
  node.status = 503
  const refused = watch('b')
  await pass(1_000)
  node.write('a', 'second')
  await pass(STEP_MS)
  assert.equal([running.log, refused.log], [['first', 'second'], ['UNREACHABLE']])
})

test('a watch moves away from large values, and from the changes of a watch that has ended', async () => {
  const [, ended] = ['small', 'ended', 'large'].map(watch)
  await pass(1_000)
  await ended?.stop()
  node.write('ended', 'second')
  await pass(1_000)
  assert.equal([...node.open.values()], [['small', 'large']])
  node.write('large', 'x'.repeat(300_000))
  await pass(1_000)
  assert.equal([...node.open.values()].at(-1), ['small'])
})

test('a watch reports each new cause once, and its recovery after the latest value', async () => {
  const { log } = watch('a')
  await pass(1_000)
  node.disconnect()
  node.write('a', 'second')
  for (const status of [503, 401, 503, undefined]) {
    node.status = status
    await pass(30_000)
  }
  assert.equal(log, ['first', 'UNREACHABLE', 'BAD_INPUT', 'UNREACHABLE', 'second', 'recovered'])
})

for (const height of [4, 5])
  test(`a watch at the height 5 reports a restored cluster with another value at the height ${height}`, async () => {
    node.write('a', 'lost', 5)
    const { log } = watch('a')
    await pass(1_000)
    node.disconnect()
    node.write('a', 'restored', height)
    for (const status of [503, undefined]) {
      node.status = status
      await pass(30_000)
    }
    assert.equal(log, ['lost', 'UNREACHABLE', 'CHECK_FAILED'])
  })

test('a key that looks like a pattern gets a warning, and is watched as it is', async () => {
  const warn = mock.method(platform, 'warn', () => {})
  const { log } = watch('row:*')
  await pass(1_000)
  assert.equal(log, ['first'])
  assert.match(String(warn.mock.calls[0]?.arguments), /no patterns.*“row:\*”/)
})

test.run()
