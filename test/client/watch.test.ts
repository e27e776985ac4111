// runs in CI
/** Watches on four signers with the tolerance 1/3, of which the first lies. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../src/lib/base/errors.js'
import type { Client } from '../../src/lib/client/client.js'
import type { WatchOptions } from '../../src/lib/client/watching/watch.js'
import type { ProvedValue } from '../../src/lib/protocol/contract/watch.js'
import { openEvents } from '../node/event-stream.js'
import type { LyingProxy } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

let cluster: ProxiedCluster
test.before(async () => {
  const settings = { machine: 'documents/6', timeBoundMs: 60_000, tolerance: { a: 1, b: 3 } }
  cluster = await startProxiedCluster('watch', settings, undefined, 4)
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

/** Watches documents, and collects `ID=CONTENT` for each delivered value. */
async function watch(client: Client, ids: string[], options: WatchOptions = {}) {
  const seen: string[] = []
  const stop = await client.watch<{ document: string }>(
    ids.map((id) => `doc:${id}`),
    ({ key, value, verified }) => seen.push(`${key.slice(4)}=${value?.document}${verified ? '' : '?'}`),
    { timeoutMs: 60_000, warning() {}, ...options },
  )
  return { seen, stop, sees: (entry: string) => until(`the watch has ${entry}`, () => seen.includes(entry)) }
}

/** Returns the first message of a watch over Server-Sent Events. */
async function provedValue(id: string): Promise<ProvedValue> {
  const { events, response } = await openEvents(`${cluster.files.addresses[1]}/api/watch?key=doc:${id}`)
  const first = () => events.find(({ type }) => type === 'message')
  await until('the value arrives', () => first() !== undefined)
  response.destroy()
  return first()?.data as unknown as ProvedValue
}

const failureOf = (call: Promise<unknown>) => call.then(String, ({ code, message }: MusigError) => `${code} ${message}`)

test('a watch delivers the current values, then changes, and gets nothing about other keys', async () => {
  await cluster.put('a', 'one')
  const keys = new Set<string>()
  for (const proxy of cluster.proxies)
    proxy.lies.stream = (message) => {
      keys.add(JSON.parse(message).key ?? 'doc:a')
      return [message]
    }
  const { seen, sees, stop } = await watch(cluster.connect().client, ['a', 'é&+b'])
  assert.equal(seen, ['a=one', 'é&+b=undefined'])
  await cluster.put('other', 'x')
  await cluster.put('a', 'two')
  await sees('a=two')
  assert.equal([...keys].sort(), ['doc:a', 'doc:é&+b'])
  assert.ok(cluster.proxies.every(({ requests }) => requests.every((path) => path.startsWith('/api/watch?'))))
  stop()
  await until('no connection is left', () => cluster.proxies.every(({ connections }) => connections === 0))
  assert.is(seen.length, 3)
})

test('a forged value is never delivered, and its sender is reported', async () => {
  await cluster.put('forged', 'real')
  const real = await provedValue('forged')
  const forged = { ...real, height: real.height + 1, text: real.text?.replace('real', 'fake') }
  for (const lie of [forged, { ...forged, proof: null }, await provedValue('a'), null]) {
    cluster.liar.lies.stream = () => [JSON.stringify(lie)]
    const { client, culprits } = cluster.connect()
    const { seen, stop } = await watch(client, ['forged'])
    assert.equal(seen, ['forged=real'])
    await until('the liar is reported', () => /^signer 0 .* false response/.test(culprits.join()))
    stop()
  }
})

test('a replayed value neither starts a watch nor takes it back', async () => {
  await cluster.put('replayed', 'old')
  const old = JSON.stringify(await provedValue('replayed'))
  await cluster.put('replayed', 'new')
  cluster.liar.lies.stream = () => [old]
  ;(cluster.proxies[1] as LyingProxy).lies.stream = () => []
  assert.equal((await watch(cluster.connect().client, ['replayed'])).seen, ['replayed=new'])

  cluster.reset()
  const { seen, sees } = await watch(cluster.connect().client, ['replayed', 'marker'], { from: 0 })
  cluster.liar.lies.stream = (message) => [old, message]
  await cluster.put('marker', 'set')
  await sees('marker=set')
  assert.equal(seen, ['replayed=new', 'marker=undefined', 'marker=set'])
})

test('a signer that withholds a change, but sends heartbeats, is left', async () => {
  const { sees } = await watch(cluster.connect().client, ['withheld'])
  cluster.liar.lies.stream = (message) => (message.includes('proof') ? [] : [message])
  await cluster.put('withheld', 'news')
  await sees('withheld=news')
  await until('the client has left', () => cluster.liar.connections === 0)
})

test('a watch survives the loss of its nodes, with or without verifying', async () => {
  const verified = await watch(cluster.connect().client, ['moved'])
  const trusting = await watch(cluster.connect({ verify: false }).client, ['moved'])
  for (const proxy of cluster.proxies.slice(0, 2)) {
    proxy.reset()
    proxy.lies.subscribe = () => 503
  }
  await cluster.put('moved', 'on')
  await Promise.all([verified.sees('moved=on'), trusting.sees('moved=on?')])
  assert.equal(verified.seen, ['moved=undefined', 'moved=on'])
})

test('a watch warns while the honest nodes refuse its token, and then goes on', async () => {
  const codes: string[] = []
  const { sees } = await watch(cluster.connect().client, ['outage'], { warning: ({ code }) => codes.push(code) })
  for (const proxy of cluster.proxies) {
    proxy.reset()
    proxy.lies.subscribe = () => (proxy === cluster.liar ? 503 : 401)
  }
  await cluster.put('outage', 'over')
  await until('the caller is warned', () => codes.length > 0)
  for (const proxy of cluster.proxies) proxy.reset()
  await sees('outage=over')
  assert.equal(codes, ['BAD_INPUT'])
})

test('a watch starts although an overloaded signer drops its first connection', async () => {
  cluster.liar.lies.stream = () => []
  const starting = watch(cluster.connect().client, ['dropped'], { from: 0 })
  await until('the watch has connected', () => cluster.liar.requests.length > 0)
  await sleep(2_100)
  cluster.liar.reset()
  assert.equal((await starting).seen, ['dropped=undefined'])
})

test('a watch takes 64 keys, and says why it cannot start', async () => {
  const { client } = cluster.connect()
  const ids = Array.from({ length: 65 }, (_, i) => `many-${i}`)
  assert.is((await watch(client, ids.slice(1))).seen.length, 64)
  assert.match(await failureOf(watch(client, ids)), /^BAD_INPUT cannot watch 65 keys; .* 1 to 64/)
  assert.match(await failureOf(watch(client, ['a', 'a'])), /^BAD_INPUT .*“doc:a” twice/)
  assert.match(await failureOf(watch(client, ['e\u0301'])), /^BAD_INPUT .*NFC/)
  assert.match(await failureOf(watch(client, ['a'], { from: 9 })), /^BAD_INPUT there is no signer 9/)
  assert.is((await fetch(`${cluster.files.addresses[0]}/api/watch`)).status, 400)
  for (const proxy of cluster.proxies.slice(1)) proxy.lies.subscribe = () => 404
  assert.match(await failureOf(watch(client, ['a'])), /^UNSUPPORTED .*fewer than 2 signers serve it/)
  const starting = failureOf(watch(client, ['a']))
  client.close()
  assert.match(await starting, /the client was closed/)
})

test.run()
