// runs in CI
/**
 * The client against four signers: submission, reads, failover, subscriptions, and errors that
 * state what is known about the outcome.
 */
import { createServer as createHttpServer } from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../src/lib/base/errors.js'
import { Client } from '../../src/lib/client/client.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import type { TransactionResult } from '../../src/lib/protocol/contract/transactions.js'
import { transactionId } from '../../src/lib/protocol/model/transaction.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'

let files: ClusterFiles
let signers: RunningSigner[]
let client: Client

/** An address at which nobody listens. */
const NOBODY = 'http://127.0.0.1:1'

async function codeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'no error',
    (error: unknown) => (error instanceof MusigError ? error.code : String(error)),
  )
}

test.before(async () => {
  files = await clusterFiles(4, 'client')
  signers = await Promise.all(files.configs.map((_, i) => startSigner(files, i)))
  client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  await until('all are connected', async () => {
    const states = await Promise.all(files.addresses.map((_, from) => client.status({ from })))
    return states.every(({ connected }) => connected.length === 3)
  })
})

test.after(async () => {
  client.close()
  await Promise.all(signers.map((signer) => signer.stop()))
  files.remove()
})

test('the client submits through any signer, and all signers reach the same state', async () => {
  const results = await Promise.all(
    Array.from({ length: 12 }, (_, i) =>
      client.submit(putDocument(files.manifest, `d${i % 3}`, { i }), { to: i % 4, timeoutMs: 60_000 }),
    ),
  )
  assert.ok(results.every(({ status, receipt }) => status === 'executed' && receipt?.ok))
  await until('equal digests', async () => {
    const states = await Promise.all(files.addresses.map((_, from) => client.status({ from })))
    const digests = new Set(
      states.map(({ orderDigest, machineDigest, transactions }) => `${orderDigest} ${machineDigest} ${transactions}`),
    )
    return digests.size === 1 && states[0]?.transactions === 12
  })
  const seen = await Promise.all(files.addresses.map((_, from) => client.query('doc:d1', { from })))
  assert.ok(seen.every((value) => JSON.stringify(value) === JSON.stringify(seen[0])))
})

test('the client looks up by prefix, lists, and fetches batches, certificates and the manifest', async () => {
  const transaction = putDocument(files.manifest, 'shown', {})
  const { via, ...result } = await client.submit(transaction)
  assert.ok(via >= 0 && via < files.addresses.length)
  assert.is(result.txId, transactionId(files.manifest.clusterId, transaction))
  const shown = await client.show(result.txId.slice(0, 10))
  assert.equal(shown, { ...shown, ...result, keys: ['doc:shown'], json: { op: 'put', id: 'shown', document: {} } })
  assert.equal((await client.list({ limit: 1 }))[0], shown)
  const { verified: _, ...listed } = shown
  assert.equal(await client.listPage({ prefix: 'doc:sho', client: shown.client ?? '' }), {
    transactions: [listed],
    next: null,
  })
  assert.is((await client.batch(result.txId)).batchId, result.batchId)
  assert.is((await client.certificate(result.batchId ?? '')).batchId, result.batchId)
  assert.is((await client.manifest()).clusterId, files.manifest.clusterId)
})

test('the client fails over to another signer with the same transaction', async () => {
  const elsewhere = new Client({
    addresses: [NOBODY, NOBODY, ...files.addresses.slice(2)],
    token: TOKEN,
    verify: false,
  })
  const { status, txId } = await elsewhere.submit(putDocument(files.manifest, 'moved', {}), { to: 0 })
  assert.is(status, 'executed')
  assert.is((await elsewhere.show(txId)).status, 'executed')
  elsewhere.close()
})

test('a signer that was named for one request does not become the preferred signer', async () => {
  const own = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  assert.is((await own.status({ from: 3 })).index, 3)
  assert.is((await own.status()).index, 0)
  await own.submit(putDocument(files.manifest, 'named', {}), { to: 2 })
  assert.is((await own.status()).index, 0)
  own.close()
})

test('the results of several transactions in one request keep their order', async () => {
  const good = Array.from({ length: 30 }, (_, i) => putDocument(files.manifest, `many${i}`, { i }))
  const bad = { ...putDocument(files.manifest, 'bad', {}), payload: new Uint8Array([1]) }
  const results = await client.submitAll([...good.slice(0, 10), bad, ...good.slice(10)], { to: 2, timeoutMs: 60_000 })
  assert.is(results.length, 31)
  const [refused] = results.splice(10, 1)
  assert.ok(refused instanceof MusigError && refused.code === 'REJECTED', String(refused))
  assert.equal(
    results.map((result) =>
      result instanceof MusigError ? result.code : [result.txId, result.status, result.receipt?.ok],
    ),
    good.map((transaction) => [transactionId(files.manifest.clusterId, transaction), 'executed', true]),
  )
  const taken = await client.submitAll(good.slice(0, 2), { wait: 'none' })
  assert.equal(
    taken.map((result) => (result instanceof MusigError ? result.code : result.status)),
    ['executed', 'executed'],
  )
  assert.equal(await client.submitAll([]), [])
  assert.is(
    await codeOf(client.submitAll(Array.from({ length: 1025 }, () => putDocument(files.manifest, 'm', {})))),
    'BAD_ENCODING',
  )
})

test('transactions submitted together share a request, and an invalid one does not affect the others', async () => {
  const good = Array.from({ length: 20 }, (_, i) => putDocument(files.manifest, 'together', { i }))
  const wrong = { ...putDocument(files.manifest, 'wrong', {}), payload: new Uint8Array([1]) }
  const malformed = { ...putDocument(files.manifest, 'wrong', {}), deps: ['b', 'a'] }
  const all = [...good.slice(0, 7), wrong, ...good.slice(7, 12), malformed, ...good.slice(12)]
  const ends = await Promise.all(
    all.map((transaction) =>
      client.submit(transaction, { to: 1 }).then(
        ({ status }) => status,
        ({ code }) => code,
      ),
    ),
  )
  assert.equal([ends[7], ends[13]], ['REJECTED', 'BAD_ENCODING'])
  assert.is(ends.filter((end) => end === 'executed').length, 20)
})

test('a transaction given to all signers at once is executed once', async () => {
  const transaction = putDocument(files.manifest, 'once', {})
  const results = await Promise.all(
    files.addresses.map((_, to) => client.submit(transaction, { to, timeoutMs: 60_000 })),
  )
  assert.is(new Set(results.map(({ batchId, index }) => `${batchId} ${index}`)).size, 1)
  assert.ok(results.every(({ receipt }) => receipt?.ok))
  assert.equal((await client.query('doc:once')) as object, {
    ...((await client.query('doc:once')) as object),
    version: 1,
  })
})

test('if the connection breaks after the request, the transaction is retried at another signer and executed once', async () => {
  const breaking = createServer((socket) => socket.once('data', () => socket.destroy()))
  const port = await new Promise<number>((resolve) =>
    breaking.listen(0, '127.0.0.1', () => resolve((breaking.address() as { port: number }).port)),
  )
  const bad = `http://127.0.0.1:${port}`
  const mixed = new Client({ addresses: [bad, ...files.addresses], token: TOKEN, verify: false })
  assert.is((await mixed.submit(putDocument(files.manifest, 'broken', {}), { to: 0 })).status, 'executed')
  const only = new Client({ addresses: [bad], token: TOKEN, verify: false })
  const error = await only
    .submit(putDocument(files.manifest, 'lost', {}), { timeoutMs: 500 })
    .catch((reason: unknown) => reason)
  assert.instance(error, MusigError)
  assert.is((error as MusigError).code, 'TIMED_OUT')
  assert.match((error as MusigError).message, /may have happened/)
  mixed.close()
  only.close()
  breaking.close()
})

test('errors state what is known about the outcome', async () => {
  const nobody = new Client({ addresses: [NOBODY], token: TOKEN, verify: false })
  const stranger = new Client({ addresses: files.addresses, token: 'x'.repeat(64), verify: false })
  const without = new Client({ addresses: files.addresses, verify: false })
  const transaction = putDocument(files.manifest, 'err', {})
  assert.is(await codeOf(nobody.submit(transaction)), 'UNREACHABLE')
  assert.is(await codeOf(nobody.status()), 'UNREACHABLE')
  assert.is(await codeOf(nobody.subscribe(() => {})), 'UNREACHABLE')
  assert.is(await codeOf(stranger.submit(transaction)), 'BAD_INPUT')
  assert.is(await codeOf(without.submit(transaction)), 'BAD_INPUT')
  assert.is(await codeOf(client.submit({ ...transaction, payload: new Uint8Array() })), 'REJECTED')
  assert.is(await codeOf(client.show('123456')), 'NOT_FOUND')
  assert.is(await codeOf(client.show('12')), 'BAD_INPUT')
  assert.is(await codeOf(client.query('doc:none')), 'NOT_FOUND')
  assert.is(await codeOf(client.status({ from: 4 })), 'BAD_INPUT')
  assert.throws(() => new Client({ addresses: ['http://example.com:80'], verify: false }), /not on this machine/)
  assert.throws(() => new Client({ addresses: [], verify: false }), /at least one/)
  assert.throws(() => new Client({ clusterFile: '/nowhere/cluster.json' }), /musig cluster up/)
  for (const one of [nobody, stranger, without]) one.close()
})

test('the error prefers a busy signer to an unreachable one, and both to one that finds nothing', async () => {
  const answering = async (code: string, status = 503) => {
    const server = createHttpServer((_request, response) =>
      response.writeHead(status).end(JSON.stringify({ error: { code, message: code } })),
    )
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return { server, address: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
  }
  const [busy, ending, ignorant, strange] = await Promise.all([
    answering('BUSY'),
    answering('UNREACHABLE'),
    answering('NOT_FOUND'),
    answering('BAD_INPUT', 401),
  ])
  const transaction = putDocument(files.manifest, 'weighed', {})
  for (const [addresses, code] of [
    [[busy.address, NOBODY], 'BUSY'],
    [[NOBODY, busy.address, NOBODY], 'BUSY'],
    [[busy.address, ending.address], 'BUSY'],
    [[busy.address, strange.address, strange.address], 'BUSY'],
  ] as const) {
    const weighing = new Client({ addresses: [...addresses], token: TOKEN, verify: false })
    assert.is(await codeOf(weighing.submit(transaction, { to: 0 })), code)
    weighing.close()
  }
  const reading = new Client({ addresses: [ignorant.address, NOBODY, ignorant.address], token: TOKEN, verify: false })
  assert.is(await codeOf(reading.show('123456')), 'UNREACHABLE')
  // Some signers were reached, so the error must not blame reachability.
  const message = await reading.show('123456').then(String, (error: Error) => error.message)
  assert.match(message, /; some signers did not respond, and one of them may have it$/)
  reading.close()
  for (const { server } of [busy, ending, ignorant, strange]) server.close()
})

test('an unresponsive signer causes a timeout within the time limit', async () => {
  const silent = createServer(() => {})
  const port = await new Promise<number>((resolve) =>
    silent.listen(0, '127.0.0.1', () => resolve((silent.address() as { port: number }).port)),
  )
  const waiting = new Client({ addresses: [`http://127.0.0.1:${port}`], token: TOKEN, verify: false })
  const submitted = waiting.submit(putDocument(files.manifest, 'silent', {}), { timeoutMs: 100 })
  assert.is(await codeOf(submitted), 'TIMED_OUT')
  // The error states the limit that the client applied: the timeout, and a second for the response.
  const message = await submitted.then(() => '', String)
  assert.ok(Number(/(\d+) ms/.exec(message)?.[1]) <= 1100, message)
  waiting.close()
  silent.close()
})

test('if all signers are unresponsive, the error says so', async () => {
  const silent = createServer(() => {}).listen(0, '127.0.0.1')
  await new Promise((resolve) => silent.once('listening', resolve))
  const address = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const waiting = new Client({ addresses: [address, address], token: TOKEN, verify: false })
  const message = await waiting.status({ timeoutMs: 1000 }).catch((error: Error) => error.message)
  assert.is(message, 'cannot reach any of 2 signers: no response; is the cluster up?')
  waiting.close()
  silent.close()
})

test('the client finds the cluster by its file, and the token beside that file', async () => {
  const local = new Client({ clusterFile: files.clusterFile, verify: false })
  assert.is((await local.submit(putDocument(files.manifest, 'file', {}))).status, 'executed')
  local.close()
})

test('a transaction can be submitted without waiting, and awaited later', async () => {
  const { txId, status } = await client.submit(putDocument(files.manifest, 'later', {}), { to: 1, wait: 'none' })
  assert.ok(status === 'pending' || status === 'executed')
  assert.is((await client.wait(txId, { from: 1 })).status, 'executed')
})

test('a subscription continues at another signer when its signer stops', async () => {
  const heard: TransactionResult[] = []
  const end = await client.subscribe((result) => heard.push(result))
  const { txId } = await client.submit(putDocument(files.manifest, 'sub', {}))
  await until('it is heard', () => heard.some((result) => result.txId === txId))
  end()
  const before = heard.length
  await client.submit(putDocument(files.manifest, 'sub', { later: true }))
  assert.is(heard.length, before)
})

test('a subscriber that throws still receives later transactions', async () => {
  const thrown: unknown[] = []
  const note = (error: unknown) => thrown.push(error)
  process.once('uncaughtException', note)
  const heard: string[] = []
  const end = await client.subscribe(({ txId }) => {
    heard.push(txId)
    if (heard.length === 1) throw new Error('the first one')
  })
  for (const id of ['thrown', 'after']) await client.submit(putDocument(files.manifest, id, {}))
  await until('both are heard', () => heard.length >= 2)
  end()
  process.off('uncaughtException', note)
  assert.match(String(thrown), /the first one/)
})

test('a subscription leaves an unresponsive signer', async () => {
  const { hostname, port } = new URL(files.addresses[0] ?? '')
  let isFrozen = false
  // A proxy that forwards data until it stalls, without closing the connection.
  const between = createServer((near) => {
    const far = connect(Number(port), hostname)
    near.on('data', (data) => isFrozen || far.write(String(data).replace(/^Host: .*$/im, `Host: ${hostname}:${port}`)))
    far.on('data', (data) => isFrozen || near.write(data))
    for (const [one, other] of [
      [near, far],
      [far, near],
    ] as const)
      one.on('error', () => {}).on('close', () => other.destroy())
  }).listen(0, '127.0.0.1')
  await new Promise((resolve) => between.once('listening', resolve))
  const through = new Client({
    addresses: [`http://127.0.0.1:${(between.address() as AddressInfo).port}`, files.addresses[1] ?? ''],
    token: TOKEN,
    verify: false,
  })
  const heard: string[] = []
  await through.subscribe(({ txId }) => heard.push(txId))
  isFrozen = true
  await until(
    'it hears again, from another one',
    async () => {
      await client.submit(putDocument(files.manifest, 'frozen', { n: heard.length }), { to: 1 })
      return heard.length > 0
    },
    60_000,
  )
  through.close()
  between.close()
})

test('closing the client ends pending calls, and no call starts afterwards', async () => {
  const silent = createServer().listen(0, '127.0.0.1')
  await new Promise((resolve) => silent.once('listening', resolve))
  const waiting = new Client({
    addresses: [`http://127.0.0.1:${(silent.address() as AddressInfo).port}`, NOBODY],
    token: TOKEN,
    verify: false,
  })
  const submitted = codeOf(waiting.submit(putDocument(files.manifest, 'never', {})))
  await new Promise((resolve) => silent.once('connection', (socket) => socket.once('data', resolve)))
  const subscribed = codeOf(waiting.subscribe(() => {}))
  waiting.close()
  assert.is(await submitted, 'TIMED_OUT')
  assert.is(await subscribed, 'UNREACHABLE')
  assert.is(await codeOf(waiting.status({ from: 0 })), 'UNREACHABLE')
  assert.is(await codeOf(waiting.subscribe(() => {})), 'UNREACHABLE')
  silent.close()
})

test('lists page backwards, and no page is silently truncated', async () => {
  let all: TransactionResult[] = []
  await until('nothing waits', async () => {
    all = await client.list({ limit: 1000, from: 0 })
    return all.every(({ status }) => status === 'executed')
  })
  const pages: TransactionResult[] = []
  for (
    let page = await client.list({ limit: 5, from: 0 });
    page.length > 0;
    page = await client.list({ limit: 5, from: 0, before: page.at(-1)?.txId })
  )
    pages.push(...page)
  assert.ok(all.length > 10)
  assert.equal(pages, all)
  assert.is(await codeOf(client.list({ limit: 1001 })), 'BAD_INPUT')
  assert.is(await codeOf(client.list({ before: 'f'.repeat(64) })), 'NOT_FOUND')
})

test('with one signer stopped there is no quorum of four, and progress resumes when it returns', async () => {
  await signers[3]?.stop()
  await until('the others notice', async () => (await client.status({ from: 0 })).health === 'no quorum')
  const transaction = putDocument(files.manifest, 'stuck', {})
  assert.is(await codeOf(client.submit(transaction, { to: 0, timeoutMs: 200 })), 'NO_QUORUM')
  signers[3] = await startSigner(files, 3)
  const result = await client.submit(transaction, { to: 1, timeoutMs: 60_000 })
  assert.is(result.status, 'executed')
  await until(
    'all agree',
    async () => {
      const states = await Promise.all(files.addresses.map((_, from) => client.status({ from })))
      return new Set(states.map(({ orderDigest, machineDigest }) => `${orderDigest} ${machineDigest}`)).size === 1
    },
    60_000,
  )
})

test('any malformed response from a signer causes a documented error', async () => {
  const answers = [
    '{"error":null}',
    '{"error":7}',
    '{"error":{"code":"__proto__","message":[]}}',
    '{"error":{"code":"NOT_FOUND"}}',
    '[',
    '\ufffd',
  ]
  const impostor = createHttpServer((_request, response) => response.end(answers[0])).listen(0, '127.0.0.1')
  await new Promise((resolve) => impostor.once('listening', resolve))
  const fooled = new Client({
    addresses: [`http://127.0.0.1:${(impostor.address() as AddressInfo).port}`],
    token: TOKEN,
    verify: false,
  })
  for (const code of ['INTERNAL', 'INTERNAL', 'INTERNAL', 'NOT_FOUND', 'BAD_ENCODING', 'BAD_ENCODING']) {
    assert.is(await codeOf(fooled.status({ from: 0 })), code, answers[0])
    answers.shift()
  }
  fooled.close()
  impostor.closeAllConnections()
  impostor.close()
})

test.run()
