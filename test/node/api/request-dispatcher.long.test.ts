// runs in CI
/** The API of one signer: its responses, its rejections and its limits. */
import { rmSync } from 'node:fs'
import { get, type IncomingMessage, request } from 'node:http'
import { connect } from 'node:net'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocket } from 'ws'
import { fromHex } from '../../../src/lib/base/bytes.js'
import { fromJson, toCbor, toJson } from '../../../src/lib/base/codec.js'
import { API_LIMITS } from '../../../src/lib/node/api/request-validation.js'
import type { RunningSigner } from '../../../src/lib/node/signer/running-signer.js'
import { certificateCodec, validateCertificate } from '../../../src/lib/protocol/model/certificate.js'
import {
  decodeBatch,
  type Transaction,
  transactionCodec,
  transactionId,
  transactionsCodec,
} from '../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

/** The fields that these tests look at. */
interface Body {
  [field: string]: unknown
  error?: { code: string; message: string; definite?: boolean; txId?: string }
  txId?: string
  batchId?: string
  status?: string
  name?: string
  value?: { version?: number }
}

interface Answer {
  status: number
  headers: IncomingMessage['headers']
  body: Body
  text: string
}

let alone: ClusterFiles
let four: ClusterFiles
let signer: RunningSigner
/** The errors that the signer logged. */
const errors: string[] = []
let lonely: RunningSigner

function ask(
  base: string,
  path: string,
  options: { method?: string; headers?: Record<string, string>; body?: string | Uint8Array } = {},
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const sent = request(
      new URL(path, base),
      { method: options.method ?? 'GET', headers: options.headers ?? {}, agent: false },
      (response) => {
        let text = ''
        response.setEncoding('utf8')
        response.on('data', (chunk) => {
          text += chunk
        })
        response.on('end', () => {
          const isJson = response.headers['content-type']?.startsWith('application/json')
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            body: isJson && text !== '' ? JSON.parse(text) : {},
            text,
          })
        })
      },
    )
    sent.on('error', reject)
    sent.end(options.body)
  })
}

const authorized = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }

function post(base: string, transaction: Transaction, query = ''): Promise<Answer> {
  const body = JSON.stringify({ transaction: toJson(transactionCodec, transaction) })
  return ask(base, `/api/transactions${query}`, { method: 'POST', headers: authorized, body })
}

test.before(async () => {
  alone = await clusterFiles(1, 'api')
  four = await clusterFiles(4, 'api4')
  signer = await startSigner(alone, 0, pino({ level: 'error' }, { write: (line: string) => void errors.push(line) }))
  lonely = await startSigner(four, 1)
})

test.after(async () => {
  await signer.stop()
  await lonely.stop()
  alone.remove()
  four.remove()
})

test('a transaction is executed and shown with position, votes, score, receipt, latency and phases', async () => {
  const transaction = putDocument(alone.manifest, 'first', { a: 1 })
  const txId = transactionId(alone.manifest.clusterId, transaction)
  const { status, body } = await post(signer.url, transaction)
  assert.is(status, 200)
  const { latencyMs, phases, batchId, ...rest } = body
  assert.equal(rest, {
    txId,
    position: { 'doc:first': 1 },
    index: 0,
    status: 'executed',
    path: 'fast',
    ballot: 0,
    score: 1,
    votes: 1,
    n: 1,
    receipt: { ok: true, result: { id: 'first', version: 1 } },
  })
  assert.match(batchId ?? '', /^[0-9a-f]{64}$/)
  assert.type(latencyMs, 'number')
  assert.ok(Object.keys(phases as object).every((phase) => ['1a', '1b', '2', '3a', '3b'].includes(phase)))
  const again = await ask(signer.url, `/api/transactions/${txId.slice(0, 8)}`)
  const { deps, signature, ...content } = toJson(transactionCodec, transaction) as Record<string, unknown>
  const { time } = (await ask(signer.url, `/api/batches/${batchId}`)).body as Record<string, unknown>
  const json = { op: 'put', id: 'first', document: { a: 1 } }
  assert.equal(again.body, { ...body, ...content, keys: deps, payloadBytes: transaction.payload.length, json, time })
  assert.equal((await ask(signer.url, `/api/transactions/${txId}?brief`)).body, body)
  const list = await ask(signer.url, '/api/transactions?limit=1')
  assert.equal(list.body, { transactions: [again.body], next: null })
})

test('a key’s log can be read page by page, newest first', async () => {
  const txIds: string[] = []
  for (const title of ['a', 'b', 'c', 'd']) {
    const own = await post(signer.url, putDocument(alone.manifest, 'logged', { title }))
    txIds.unshift(String(own.body.txId))
    await post(signer.url, putDocument(alone.manifest, 'beside', { title }))
  }
  const page = async (query: string) => {
    const { body } = await ask(signer.url, `/api/transactions?key=doc:logged${query}`)
    return (body.transactions as { txId: string }[]).map(({ txId }) => txId)
  }
  assert.equal(await page(''), txIds)
  assert.equal(await page('&limit=3'), txIds.slice(0, 3))
  assert.equal(await page(`&limit=3&before=${txIds[2]}`), txIds.slice(3))
  assert.equal(await page(`&before=${txIds[3]}`), [])
  assert.equal((await ask(signer.url, '/api/transactions?key=doc:never')).body, { transactions: [], next: null })
  assert.is((await ask(signer.url, `/api/transactions?key=doc:beside&before=${txIds[0]}`)).status, 400)
})

test('transactions in the CBOR encoding of batches are accepted and rejected like those in JSON', async () => {
  const headers = { ...authorized, 'content-type': 'application/cbor' }
  const given = (body: Uint8Array) => ask(signer.url, '/api/transactions', { method: 'POST', headers, body })
  const pair = ['cbor1', 'cbor2'].map((id) => putDocument(alone.manifest, id, {}))
  const { status, body } = await given(toCbor(transactionsCodec, pair))
  assert.is(status, 200)
  const results = body.results as { txId: string; status: string }[]
  assert.equal(
    results.map(({ txId, status }) => [txId, status]),
    pair.map((transaction) => [transactionId(alone.manifest.clusterId, transaction), 'executed']),
  )
  for (const bad of [new Uint8Array(), Uint8Array.of(0x81, 0xa0), toCbor(transactionsCodec, pair).subarray(1)]) {
    const refused = await given(bad)
    assert.equal([refused.status, (refused.body.error as { code: string }).code], [400, 'BAD_ENCODING'])
  }
  const faults = await ask(signer.url, '/api/faults', { method: 'POST', headers, body: Uint8Array.of(0x80) })
  assert.is(faults.status, 415)
})

test('a body is read however its text was saved, and an ambiguous body is rejected', async () => {
  const given = (body: string | Uint8Array) =>
    ask(signer.url, '/api/transactions', { method: 'POST', headers: authorized, body })
  const bodyOf = (id: string) =>
    JSON.stringify({ transaction: toJson(transactionCodec, putDocument(alone.manifest, id, {})) })
  for (const body of [
    `\ufeff${bodyOf('marked')}`,
    Buffer.from(`\ufeff${bodyOf('wide')}`, 'utf16le'),
    bodyOf('escaped').replace('doc:', 'doc\\u003a'),
  ])
    assert.is((await given(body)).status, 200)
  const twice = bodyOf('twice').replace('"expiry"', '"nonce":"00","expiry"')
  const refused: [body: string | Uint8Array, reason: RegExp][] = [
    [twice, /^the body, line 1, has the name "nonce" twice/],
    [twice.replace('doc:', 'doc\\u003a'), /^the body, line 1, has the name "nonce" twice/],
    [
      Buffer.from(bodyOf('x').replace('doc:x', 'doc:ä'), 'latin1'),
      /^the body, line 1, is not UTF-8; send it as UTF-8$/,
    ],
    ['{"transaction":', /^the body is not JSON/],
    [`${'['.repeat(300_000)}${']'.repeat(300_000)}`, /nested more than 64 deep/],
  ]
  for (const [body, reason] of refused) {
    const { status, body: answer } = await given(body)
    assert.equal([status, answer.error?.code], [400, 'BAD_ENCODING'])
    assert.match(answer.error?.message ?? '', reason)
  }
})

test('a resubmitted transaction is not executed again', async () => {
  const transaction = putDocument(alone.manifest, 'twice', {})
  const first = await post(signer.url, transaction)
  const second = await post(signer.url, transaction)
  assert.equal(second.body, first.body)
  const { body } = await ask(signer.url, '/api/query?path=doc:twice')
  assert.is(body.value?.version, 1)
})

test('a batch is found by its id or a transaction id, and its certificate verifies with only the manifest', async () => {
  const { txId, batchId } = (await post(signer.url, putDocument(alone.manifest, 'proof', {}))).body
  const batch = await ask(signer.url, `/api/batches/${batchId}`)
  const known = batch.body as {
    bytes: string
    status: string
    transactions: { txId: string }[]
    certificate: unknown
    ownVote: object
    value: object
  }
  assert.is(known.status, 'executed')
  assert.is(known.transactions[0]?.txId, txId)
  assert.ok(known.ownVote && known.value)
  assert.is(decodeBatch(alone.manifest.clusterId, fromHex(known.bytes)).id, batchId)
  assert.equal((await ask(signer.url, `/api/batches/${txId?.slice(0, 10)}`)).body, batch.body)
  const proof = (await ask(signer.url, `/api/certificates/${txId}`)).body
  assert.equal(proof.certificate, known.certificate)
  const certificate = fromJson(certificateCodec, proof.certificate)
  assert.is(validateCertificate(loadCrypto('noble'), alone.manifest, certificate), undefined)
})

test('status, health, manifest and metrics', async () => {
  const status = (await ask(signer.url, '/api/status')).body
  assert.is(status['index'], 0)
  assert.is(status['health'], 'ready')
  assert.is(status['pid'], process.pid)
  assert.is(status['version'], '0.0.0-test')
  assert.match(String(status['orderDigest']), /^[0-9a-f]{64}$/)
  assert.match(String(status['machineDigest']), /^[0-9a-f]{64}$/)
  assert.is((await ask(signer.url, '/healthz')).status, 200)
  assert.is((await ask(lonely.url, '/healthz')).status, 503)
  assert.is((await ask(signer.url, '/api/manifest')).body.name, 'api')
  const metrics = await ask(signer.url, '/metrics')
  assert.match(metrics.text, /musig_transactions_total\{result="ok",self="0"\} [1-9]/)
  assert.match(metrics.text, /musig_batches_total\{path="fast",self="0"\} [1-9]/)
  assert.match(metrics.text, /musig_connected_signers\{self="0"\} 0/)
  assert.match(metrics.text, /musig_latency_seconds_count\{self="0"\} [1-9]/)
  assert.match(metrics.text, /musig_store_append_seconds_count\{self="0"\} [1-9]/)
})

test('a signer that has lost its records is not ready, also in its metrics, whichever signers it reaches', async () => {
  const files = await clusterFiles(1, 'lost')
  const whole = await startSigner(files, 0)
  await post(whole.url, putDocument(files.manifest, 'a', {}), '?wait=executed')
  assert.match((await ask(whole.url, '/metrics')).text, /musig_ready\{self="0"\} 1/)
  await whole.stop()
  rmSync(files.configs[0]?.store ?? '', { recursive: true })
  const follower = await startSigner(files, 0)
  assert.is((await ask(follower.url, '/healthz')).body.status, 'follows')
  assert.match((await ask(follower.url, '/metrics')).text, /musig_ready\{self="0"\} 0/)
  await follower.stop()
  files.remove()
})

test('a transaction that can never be valid is rejected, and remembered as such', async () => {
  const valid = putDocument(alone.manifest, 'bad', {})
  const { status, body } = await post(signer.url, { ...valid, payload: fromHex('00ff') })
  assert.is(status, 422)
  assert.is(body.error?.code, 'REJECTED')
  const shown = await ask(signer.url, `/api/transactions/${body.error?.txId}`)
  assert.is(shown.body.status, 'rejected')
})

test('without a quorum, wait=none is accepted; otherwise the error is no quorum, with an unknown outcome', async () => {
  const taken = await post(lonely.url, putDocument(four.manifest, 'x', {}), '?wait=none')
  assert.is(taken.status, 202)
  assert.is(taken.body.status, 'pending')
  const { status, body } = await post(lonely.url, putDocument(four.manifest, 'y', {}), '?timeoutMs=50')
  assert.is(status, 503)
  assert.is(body.error?.code, 'NO_QUORUM')
  assert.match(
    body.error?.message ?? '',
    /no quorum: 1 of 4 signers reachable, and a quorum is 4; it may have happened: ask again with tx show [0-9a-f]{64}/,
  )
  const shown = await ask(lonely.url, `/api/transactions/${body.error?.txId}`)
  assert.is(shown.body.status, 'pending')
})

test('a transaction that never got into a batch is dropped, and its client gets a definite outcome', async () => {
  // First fill the window of undecided batches.
  const answers: Answer[] = []
  for (let i = 0; i < four.manifest.window + 1; i++)
    answers.push(await post(lonely.url, putDocument(four.manifest, `w${i}`, {}), '?timeoutMs=50'))
  const { error } = answers.at(-1)?.body ?? {}
  assert.is(error?.definite, true)
  assert.match(
    error?.message ?? '',
    /^no quorum: 1 of 4 signers reachable, and a quorum is 4; this signer has dropped the transaction$/,
  )
  assert.is((await ask(lonely.url, `/api/transactions/${error?.txId}`)).status, 404)
})

test('write requests need the token', async () => {
  const body = JSON.stringify({ transaction: toJson(transactionCodec, putDocument(alone.manifest, 'z', {})) })
  for (const authorization of [
    undefined,
    'Bearer ',
    `Bearer ${TOKEN}0`,
    `Bearer ${TOKEN.slice(1)}`,
    `Basic ${TOKEN}`,
    `Bearer${TOKEN}`,
  ]) {
    const headers = { 'content-type': 'application/json', ...(authorization !== undefined && { authorization }) }
    const answer = await ask(signer.url, '/api/transactions', { method: 'POST', headers, body })
    assert.is(answer.status, 401, authorization)
    assert.is(answer.headers['www-authenticate'], 'Bearer')
    assert.not.ok(answer.text.includes(TOKEN))
  }
})

test('HEAD responds like GET without the body, and other methods get the list of allowed methods', async () => {
  for (const path of ['/healthz', '/metrics', '/api/manifest', '/api/nothing']) {
    const [head, got] = await Promise.all(['HEAD', 'GET'].map((method) => ask(signer.url, path, { method })))
    assert.is(head?.status, got?.status, path)
    assert.is(head?.headers['content-type'], got?.headers['content-type'], path)
    assert.is(head?.text, '', path)
  }
  assert.is((await ask(lonely.url, '/healthz', { method: 'HEAD' })).status, 503)
  for (const [path, allow] of [
    ['/healthz', 'GET, HEAD'],
    ['/metrics', 'GET, HEAD'],
    ['/api/status', 'GET, HEAD'],
    ['/api/transactions', 'GET, HEAD, POST'],
  ] as const) {
    const { status, headers } = await ask(signer.url, path, { method: 'PUT' })
    assert.equal([status, headers.allow], [405, allow], path)
  }
})

test('foreign hosts and foreign origins are rejected, also for reads', async () => {
  const { port, host } = new URL(signer.url)
  for (const name of ['evil.example', `evil.example:${port}`, 'evil.example:1', `127.0.0.1.evil.example:${port}`]) {
    assert.is((await ask(signer.url, '/api/status', { headers: { host: name } })).status, 403, name)
  }
  for (const origin of ['http://evil.example', 'null', 'https://127.0.0.1', `http://localhost:${port}`]) {
    assert.is((await ask(signer.url, '/api/status', { headers: { origin } })).status, 403, origin)
  }
  assert.is((await ask(signer.url, '/api/status', { headers: { origin: `http://${host}` } })).status, 200)
})

test('an invalid path is a client error, not an error of the signer', async () => {
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    get({ host: '127.0.0.1', port: new URL(signer.url).port, path: '//', agent: false }, resolve).on('error', reject)
  })
  answer.resume()
  assert.is(answer.statusCode, 400)
})

test('a browser that opens the address of a signer is told where the explorer is', async () => {
  const answer = await ask(signer.url, '/')
  assert.is(answer.status, 200)
  assert.match(
    answer.text,
    /^This is a node of the cluster “.+”\. To see .+ in the browser: musig explorer --cluster .+\n$/,
  )
  assert.is((await ask(signer.url, '/', { method: 'POST' })).status, 405)
})

test('malformed requests get one clear error', async () => {
  const cases: [path: string, status: number, method?: string, body?: string][] = [
    ['/api', 404],
    ['/api/nothing', 404],
    ['/api/transactions/1/2', 404],
    ['/api/transactions/12345', 400],
    ['/api/transactions/zzzzzz', 400],
    ['/api/transactions/%00%ff', 400],
    ['/api/transactions/123456', 404],
    ['/api/batches/123456', 404],
    ['/api/certificates/123456', 404],
    ['/api/transactions?limit=-1', 400],
    ['/api/transactions?limit=x', 400],
    ['/api/query', 400],
    ['/api/query?path=doc:none', 404],
    ['/api/status', 405, 'DELETE'],
    ['/api/transactions', 400, 'POST', '{'],
    ['/api/transactions', 400, 'POST', '[]'],
    ['/api/transactions', 400, 'POST', '{"transaction":{"deps":[]}}'],
    ['/api/transactions', 400, 'POST', '{"transaction":{"__proto__":1}}'],
    [
      '/api/transactions?wait=x',
      400,
      'POST',
      JSON.stringify({ transaction: toJson(transactionCodec, putDocument(alone.manifest, 'w', {})) }),
    ],
    ['/api/transactions', 413, 'POST', ' '.repeat(API_LIMITS.bodyBytes + 1)],
  ]
  for (const [path, status, method, body] of cases) {
    const answer = await ask(signer.url, path, {
      ...(method && { method }),
      ...(body !== undefined && { body, headers: authorized }),
    })
    assert.is(answer.status, status, `${method ?? 'GET'} ${path}: ${answer.text}`)
    assert.ok(answer.body.error?.code && answer.body.error.message, path)
  }
  const plain = await ask(signer.url, '/api/transactions', {
    method: 'POST',
    headers: { ...authorized, 'content-type': 'text/plain' },
    body: '{}',
  })
  assert.is(plain.status, 415)
})

test('a client that aborts its request causes no error in the signer', async () => {
  const { port } = new URL(signer.url)
  const socket = connect(Number(port), '127.0.0.1')
  socket.write(
    `POST /api/transactions HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nAuthorization: Bearer ${TOKEN}\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{`,
  )
  await new Promise((resolve) => setTimeout(resolve, 200))
  socket.destroy()
  await new Promise((resolve) => setTimeout(resolve, 200))
  assert.equal(errors, [])
})

test('a body that goes on past the limit is cut off', async () => {
  const { port } = new URL(signer.url)
  const socket = connect(Number(port), '127.0.0.1')
  socket.on('error', () => {})
  const head = `POST /api/transactions HTTP/1.1\r\nHost: 127.0.0.1:${port}\r\nAuthorization: Bearer ${TOKEN}\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n`
  socket.write(head)
  const chunk = `10000\r\n${' '.repeat(0x10000)}\r\n`
  let closed = false
  let answer = ''
  socket.on('data', (data) => {
    answer += data
  })
  socket.on('close', () => {
    closed = true
  })
  for (let i = 0; i < 40 && !closed; i++) {
    socket.write(chunk)
    await new Promise((resolve) => setTimeout(resolve, 2))
  }
  await until('the connection is closed', () => closed)
  assert.match(answer, /^HTTP\/1.1 413.*\r\nconnection: close\r\n/is)
})

test('link fault injection needs the token and an existing link, and shows in the status', async () => {
  const fault = (index: number) => ({ signer: index, cut: true, delayMs: 0, lossPerMille: 0 })
  const give = (faults: unknown, headers: Record<string, string> = authorized) =>
    ask(lonely.url, '/api/faults', { method: 'POST', headers, body: JSON.stringify({ faults }) })
  assert.is((await give([], { 'content-type': 'application/json' })).status, 401)
  for (const [faults, reason] of [
    [[fault(4)], /no signer 4/],
    [[fault(1)], /faults of signer 1 name signer 1, which is the signer itself/],
    [[fault(0), fault(0)], /named twice/],
    [[{ ...fault(0), delayMs: 60_001 }], /delayMs/],
    [[{ ...fault(0), lossPerMille: 1001 }], /lossPerMille/],
    [[{ signer: 0 }], /faults/],
    ['none', /faults/],
  ] as const) {
    const { status, body } = await give(faults)
    assert.is(status, 400, JSON.stringify(faults))
    assert.match(body.error?.message ?? '', reason)
  }
  assert.is((await give([fault(0)])).status, 200)
  assert.equal((await ask(lonely.url, '/api/status')).body['faults'], [fault(0)])
  assert.is((await give([])).status, 200)
  assert.equal((await ask(lonely.url, '/api/status')).body['faults'], [])
})

test('connections that send nothing, or send headers very slowly, are closed after the timeout', async () => {
  const { port, host } = new URL(signer.url)
  // This connection has sent its headers, so only the longer timeout for whole requests ends it.
  const earlier = connect(Number(port), '127.0.0.1')
    .on('error', () => {})
    .resume()
  earlier.write(
    `POST /api/transactions HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${TOKEN}\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n`,
  )
  const closedAfter = (first: string, drip: boolean) =>
    new Promise<void>((resolve) => {
      const socket = connect(Number(port), '127.0.0.1')
      socket.write(first)
      const timer = drip ? setInterval(() => socket.write('x'), 200) : undefined
      socket.on('error', () => {})
      socket.resume()
      socket.on('close', () => {
        clearInterval(timer)
        resolve()
      })
    })
  await Promise.all([
    closedAfter('', false),
    closedAfter('GET / HTTP/1.1\r\n', false),
    closedAfter('GET / HTTP/1.1\r\nX: ', true),
  ])
  assert.equal([earlier.bytesRead, earlier.destroyed], [0, false])
  earlier.destroy()
})

test('sequential requests on a connection are served, and pipelined requests close it', async () => {
  const { port, host } = new URL(signer.url)
  const question = `GET /metrics HTTP/1.1\r\nHost: ${host}\r\n\r\n`
  const open = () => {
    const seen = { answers: 0, isClosed: false }
    const socket = connect(Number(port), '127.0.0.1')
    socket.on('error', () => {})
    socket.on('data', (data) => {
      seen.answers += String(data).split('HTTP/1.1 200').length - 1
    })
    socket.on('close', () => {
      seen.isClosed = true
    })
    return { socket, seen }
  }
  const patient = open()
  for (let i = 1; i <= 5; i++) {
    patient.socket.write(question)
    await until(`answer ${i}`, () => patient.seen.answers === i)
  }
  assert.not.ok(patient.seen.isClosed)
  patient.socket.destroy()
  const hasty = open()
  hasty.socket.write(question.repeat(2000))
  await until('the end of it', () => hasty.seen.isClosed || hasty.seen.answers > 10)
  assert.ok(hasty.seen.answers <= 1, `${hasty.seen.answers} answers`)
})

test('subscribers receive executed transactions; foreign origins and other paths do not', async () => {
  const { host } = new URL(signer.url)
  const socket = new WebSocket(`ws://${host}/api/subscribe`)
  const lines: { txId: string; status: string }[] = []
  socket.on('message', (data) => lines.push(JSON.parse(String(data))))
  await new Promise((resolve) => socket.on('open', resolve))
  const { body } = await post(signer.url, putDocument(alone.manifest, 'heard', {}))
  await until('the line', () => lines.length > 0)
  assert.equal(lines, [(await ask(signer.url, `/api/transactions/${body.txId}`)).body])
  socket.terminate()
  for (const [path, headers] of [
    ['/api/subscribe', { origin: 'http://evil.example' }],
    ['/api/subscribe', { host: 'evil.example' }],
    ['/elsewhere', {}],
  ] as const) {
    const refused = new WebSocket(`ws://${host}${path}`, { headers })
    const error = await new Promise<Error>((resolve) => refused.on('error', resolve))
    assert.match(error.message, /40[34]/)
  }
})

test.run()
