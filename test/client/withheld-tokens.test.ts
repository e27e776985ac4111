// runs in CI
/** A signer that withholds its session token cannot hide what a client has seen from later reads (CLIENT-13). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { Client } from '../../src/lib/client/client.js'
import { asError, type LyingProxy, type ProxiedResponse, withDocument } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { type ProxiedCluster, startProxiedCluster } from './proxied-cluster.js'

let cluster: ProxiedCluster

test.before(async () => {
  cluster = await startProxiedCluster('withheld-tokens', { machine: 'documents/6' })
})
test.after.each(() => cluster.reset())
test.after(() => cluster.stop())

const readOf = ({ searchParams }: URL) => searchParams.get('path') ?? searchParams.get('key') ?? ''

/**
 * Writes 'old' to a document. Signer 1 then keeps that value until a token or a read barrier makes it
 * wait, signer 0 repeats its range, and signer 2 is too slow for reads.
 */
async function lagBehind(id: string, others: readonly string[] = []): Promise<void> {
  await Promise.all([id, ...others].map((one) => cluster.put(one, 'old')))
  const old = new Map<string, ProxiedResponse>()
  for (const path of [`query?path=docs:${id}`, ...[id, ...others].map((one) => `values?key=doc:${one}`)]) {
    const url = new URL(`${cluster.files.addresses[1]}/api/${path}&fresh`)
    const found = await fetch(url)
    const response = { status: 200, headers: Object.fromEntries(found.headers), body: await found.text() }
    old.set(
      readOf(url),
      withDocument(response, (document: object) => ({ ...document, ageMs: 60_000 })),
    )
  }
  const [liar, lagging, slow] = cluster.proxies as [LyingProxy, LyingProxy, LyingProxy]
  lagging.lies.subscribe = () => 503
  lagging.lies.respond = async (url, forward) => {
    const stale = old.get(readOf(url))
    const token = stale?.headers['musig-reached']
    // A barrier on another key does not wait for the document.
    const runsBarrier = url.searchParams.has('fresh') && readOf(url).endsWith(`:${id}`)
    return stale && !runsBarrier && (url.searchParams.get('after') ?? token) === token ? stale : forward()
  }
  liar.lies.respond = async (url, forward) => {
    const { headers, ...response } = (url.pathname === '/api/query' && old.get(readOf(url))) || (await forward())
    const { 'musig-reached': _, ...rest } = headers
    return withDocument({ ...response, headers: rest }, (document: object) => ({ ...document, ageMs: 0 }))
  }
  slow.lies.respond = async (url, forward) => {
    if (old.has(readOf(url))) await new Promise((resolve) => setTimeout(resolve, 2_000).unref())
    return forward()
  }
}

async function prove(client: Client, id: string): Promise<void> {
  await cluster.writer.read(`doc:${id}`, { from: 0, fresh: true })
  await until('a proof arrives', async () => (await client.read(`doc:${id}`, { from: 0 })).verifiedBy === 'proof')
}

const assertNew = async (client: Client, id: string) =>
  assert.match(JSON.stringify(await client.query(`docs:${id}`, { fresh: false })), '"new"')

test('a range includes a value for which a proof took the place of a lagging signer’s reply', async () => {
  await lagBehind('a')
  await cluster.put('a', 'new')
  const { client } = cluster.connect()
  await prove(client, 'a')
  await assertNew(client, 'a')
})

test('a read barrier on another key does not stand for many proved values', async () => {
  const others = Array.from({ length: 17 }, (_, i) => `other${i}`)
  await lagBehind('b', others)
  await cluster.put('b', 'new')
  const { client } = cluster.connect()
  for (const id of ['b', ...others]) await prove(client, id)
  await client.read('doc:other0', { verifyAge: true })
  await assertNew(client, 'b')
})

test('a key that is read with verifyAge includes a transaction that was seen on another key', async () => {
  await lagBehind('e', ['f'])
  const body = await (await fetch(`${cluster.files.addresses[1]}/api/values?key=doc:e`)).text()
  const { respond } = cluster.liar.lies
  cluster.liar.lies.respond = async (url, forward) => {
    const response = await (respond ? respond(url, forward) : forward())
    return readOf(url) === 'doc:e' ? { ...response, body } : response
  }
  const changes = ['e', 'f'].map((id) => ({ op: 'put', id, document: 'new' }))
  const { client: writer } = cluster.connect({ addresses: cluster.files.addresses })
  await writer.submitJson({ op: 'all', changes }, { deps: 'auto', secretKey: new Uint8Array(32).fill(1) })
  const { client } = cluster.connect()
  await prove(client, 'f')
  assert.match(JSON.stringify(await client.read('doc:e', { verifyAge: true })), '"new"')
})

for (const method of ['proveValues', 'proveTransaction'] as const)
  test(`later reads include the file from ${method}`, async () => {
    const [key, { manifest, addresses }] = [`doc:${method}`, cluster.files]
    await lagBehind(method)
    const body = await (await fetch(`${addresses[0]}/api/values?key=${key}&prove&fresh`)).text()
    const { txId } = await cluster.put(method, 'new')
    const { client } = cluster.connect()
    if (method === 'proveValues') await client.proveValues(manifest, [key], { from: 0 })
    else await client.proveTransaction(manifest, txId, { from: 0 })
    await assertNew(client, method)
    cluster.liar.lies.respond = async (_, forward) => ({ ...(await forward()), body })
    for (const ask of [() => client.read(key, { from: 0 }), () => client.proveValues(manifest, [key], { from: 0 })])
      assert.match(await ask().then(JSON.stringify, String), 'has seen a later one')
  })

for (const path of ['docs:g', 'doc:g,h'])
  test(`READ-33: after a read of ${path}, no signer can prove an older value of its keys`, async () => {
    const { manifest, addresses } = cluster.files
    await Promise.all(['g', 'h'].map((id) => cluster.put(id, 'old')))
    const body = await (await fetch(`${addresses[0]}/api/values?key=doc:g&prove&fresh`)).text()
    await cluster.put('g', 'new')
    cluster.liar.lies.respond = async (url, forward) => ({
      ...(await forward()),
      ...(readOf(url) === 'doc:g' && { body }),
    })
    const afterRange = async (ask: (client: Client) => Promise<unknown>) => {
      const { client } = cluster.connect()
      assert.match(JSON.stringify(await client.query(path, { fresh: true })), '"new"')
      return ask(client).then(JSON.stringify, String)
    }
    assert.match(await afterRange((client) => client.read('doc:g', { fresh: false })), '"new"')
    assert.match(await afterRange((client) => client.read('doc:g', { from: 0 })), /has seen a later|"verified":false/)
    assert.match(await afterRange((client) => client.proveValues(manifest, ['doc:g'], { from: 0 })), 'has seen a later')
  })

for (const proves of [true, false])
  test(`a range includes a transaction that a subscription has delivered ${proves ? 'with' : 'without'} a proof`, async () => {
    const id = `c-${proves}`
    await lagBehind(id)
    cluster.liar.lies.stream = (message) => {
      const fields = JSON.parse(message)
      return [fields.proof && !proves ? JSON.stringify({ ...fields, proof: null }) : message]
    }
    const { client } = cluster.connect()
    const received: boolean[] = []
    await client.subscribe(({ verified }) => received.push(verified))
    await cluster.put(id, 'new')
    await until('the transaction has arrived', () => received.length > 0)
    assert.equal(received, [true])
    assert.match(JSON.stringify(await client.query(`docs:${id}`, { from: 1 })), '"new"')
    await assertNew(client, id)
  })

test('a key and a named node need no read barrier after something was seen without a token', async () => {
  for (const proxy of cluster.proxies) {
    proxy.lies.stream = (message) => {
      const fields = JSON.parse(message)
      return [fields.proof ? JSON.stringify({ ...fields, proof: null }) : message]
    }
    // Without a quorum, a batch in flight holds up every barrier.
    proxy.lies.respond = async ({ searchParams }, forward) => {
      const response = await forward()
      if (searchParams.has('fresh')) return asError(response, 504, 'TIMED_OUT')
      return withDocument(response, (document: object) => ({ ...document, ageMs: 60_000 }))
    }
  }
  const { client } = cluster.connect()
  let received = 0
  await client.subscribe(() => received++)
  await cluster.put('d', 'new')
  await until('the transaction has arrived', () => received > 0)
  assert.match(JSON.stringify(await client.query('doc:d', { fresh: false })), '"new"')
  for (const path of ['doc:d', 'docs:d']) assert.match(JSON.stringify(await client.query(path, { from: 1 })), '"new"')
})

test.run()
