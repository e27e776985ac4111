// runs in CI
/** openapi.json is valid and current, and real nodes respond on every route as it says. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Validator } from '@seriousme/openapi-schema-validator'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { apiDescriptionFiles } from '../../../scripts/generators/openapi.js'
import { bitmapOf } from '../../../src/lib/base/bitmap.js'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { fromJson, toCbor, toJson } from '../../../src/lib/base/codec.js'
import { addToken } from '../../../src/lib/node/api/access/token-file.js'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { EvidenceStore } from '../../../src/lib/node/signer/evidence-store.js'
import { loadConfig } from '../../../src/lib/node/signer/signer-config.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import type { MembersResponse } from '../../../src/lib/protocol/contract/members.js'
import type { SignerStatusResponse } from '../../../src/lib/protocol/contract/status.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { approve, makeReconfigurationTransaction } from '../../../src/lib/protocol/model/reconfiguration.js'
import { voteDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { transactionCodec, transactionsCodec } from '../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { isLongRun, longTest } from '../../long-run.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles } from '../cluster-fixture.js'
import { type Cluster, startCluster } from '../replica/results/proof-fixture.js'
import { startSigner } from '../signers-fixture.js'
import { assertCovered, check, checkCallSocket, checkWebSocket, DOCUMENT_TEXT, problemsOf } from './openapi-checker.js'

const crypto = loadCrypto()
const WAIT = 'timeoutMs=60000'
const UNKNOWN = 'ab'.repeat(32)
const MACHINE = `
const read = ({ payload }) => JSON.parse(new TextDecoder().decode(payload))
export const check = (transaction) => (read(transaction) === 'invalid' ? 'it says so' : undefined)
export function apply(transaction, state) {
  const value = read(transaction)
  if (value === 'fatal') process.exit(1)
  if (value === 'fail') return { ok: false, reason: 'it says so' }
  state.set(transaction.deps[0], value)
  return { ok: true, result: value }
}`

type Polled = { status?: string; proof?: unknown; error?: { code: string; reason?: string } }

let nonces = 0
const fields = () => ({ deps: ['a'], client: null, nonce: toHex(utf8(`${nonces++}`)), expiry: null, signature: null })
const asJson = (json: unknown) => ({ ...fields(), json })
const asHex = (json: unknown) => ({ ...fields(), payload: toHex(utf8(JSON.stringify(json))) })
const has = (field: string) => (items: object[]) => items.some((item) => field in item)
const readFile = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

async function secretKeysOf({ configs }: ClusterFiles): Promise<Uint8Array[]> {
  const loaded = await Promise.all(configs.map((config) => loadConfig(config, crypto, new ManifestCache(crypto))))
  return loaded.map(({ key }) => key.secretKey)
}

/** Repeats a request until its body is the wanted one. Every response must be a documented one. */
function checkUntil(url: string, isWanted: (body: Polled) => boolean, headers = {}): Promise<void> {
  return until(url, async () => isWanted((await check<Polled>(url, undefined, { headers }))[0]))
}

/** Reads everything about an executed transaction and about the node itself. */
async function checkReads(url: string, txId: string): Promise<void> {
  await checkUntil(`${url}/api/transactions/${txId}`, ({ status }) => status === 'executed')
  const aboutBatch = ['batches', 'certificates', 'descriptions', 'groups', 'timelines'].map((route) => `/api/${route}/`)
  for (const path of [...aboutBatch, '/api/transactions/']) {
    await check(url + path + txId, 200)
    await check(url + path + UNKNOWN, 404)
    await check(`${url + path}xyz`, 400)
  }
  const lists = ['', '?limit=1&brief', `?key=a&before=${txId}`, '?prefix=a'].map((query) => `/api/transactions${query}`)
  const statuses = ['', '?brief', '?incremental'].map((query) => `/api/status${query}`)
  const others = ['/api/batches', '/api/conduct', '/api/manifest', '/api/reconfigurations', '/api/state']
  for (const path of [...lists, ...statuses, ...others, '/metrics', '/']) await check(url + path, 200)
  await check(`${url}/api/state-digest?cursor=start`, 200)
  await checkUntil(`${url}/healthz?within=1000`, ({ status }) => status === 'ready' || status === 'level')
  await checkUntil(`${url}/api/transactions/${txId}?prove`, ({ proof }) => Boolean(proof))
  await check(`${url}/api/events?after=start`, 200, { until: has('txId') })
  await check(`${url}/api/events?after=start&prove&brief&key=a`, 200, { until: has('batch') })
  await checkWebSocket(`${url}/api/subscribe?after=start&prove`, has('batch'))
  await checkCallSocket(`${url}/api/calls`)
  assert.equal(await check(`${url}/api/openapi.json`, 200), [JSON.parse(DOCUMENT_TEXT)])
}

let cluster: Cluster
let peer = ''
test.before(async () => {
  if (!isLongRun) return
  cluster = await startCluster({ timeBoundMs: 60_000, priority: 'epoch' }, { source: MACHINE, machineWorkers: 1 })
  const machineFile = join(cluster.files.folder, 'machine.mjs')
  peer = await cluster.addPeer({
    machineFile,
    machineWorkers: 1,
    sinks: [`jsonl:${join(cluster.files.folder, 'sink.jsonl')}`],
  })
})
test.after(() => cluster?.stop())

test('openapi.json and its reference page are up to date (if not, run scripts/generators/openapi.ts)', () => {
  for (const [path, text] of Object.entries(apiDescriptionFiles())) assert.ok(readFile(path) === text, path)
})

test('openapi.json is valid OpenAPI 3.1, and all its references resolve', async () => {
  const validator = new Validator()
  assert.equal(await validator.validate(JSON.parse(DOCUMENT_TEXT)), { valid: true })
  assert.is(validator.version, '3.1')
  validator.resolveRefs()
})

test('the checks reject an undocumented field, however deep it is', () => {
  const { schema: _, ...file } = JSON.parse(readFile('examples/certificates/slow.json'))
  assert.is(problemsOf('CertificateFile', file), '')
  file.certificate.value.extra = 1
  assert.match(problemsOf('CertificateFile', file), '"additionalProperty":"extra"')
})

longTest('every form of submission, and its errors', async () => {
  const url = `${cluster.urls[0]}/api/transactions`
  await check(`${url}?${WAIT}`, 200, { body: { transaction: asHex(1) } })
  await check(`${url}?${WAIT}&prove`, 200, { body: { transaction: asJson('fail') } })
  await check(`${url}?wait=none`, 202, { body: { transaction: asJson(2) } })
  for (const query of ['', 'prove', 'packed', 'packed&prove', 'packed=parts&prove', 'packed=parts&wait=none'])
    await check(`${url}?${WAIT}&${query}`, 200, { body: { transactions: [3, 'fail', 'invalid'].map(asJson) } })
  const many = { transactions: Array.from({ length: 40 }, (_, i) => asJson(i)) }
  assert.ok(has('pages')(await check(`${url}?${WAIT}&packed=parts&prove&pages`, 200, { body: many })))
  const cbor = toCbor(transactionsCodec, [fromJson(transactionCodec, asHex(4))])
  await check(`${url}?${WAIT}`, 200, { body: cbor, headers: { 'content-type': 'application/cbor' } })

  const [{ error }] = await check<{ error: { txId: string } }>(url, 422, { body: { transaction: asJson('invalid') } })
  await check(`${url}/${error.txId}`)
  const body = { transaction: asJson(5) }
  await check(`${cluster.urls[0]}/api/dry-run`, 200, { body })
  await check(`${cluster.urls[0]}/api/dry-run`, 401, { body, headers: { authorization: '' } })
  await check(`${cluster.urls[0]}/api/dry-run`, 500, { body: { transaction: asJson('fatal') } })
  await check(`${peer}/api/dry-run`, 404, { body })
  await check(`${cluster.urls[0]}/api/deps`, 200, { body })
  await check(`${cluster.urls[0]}/api/deps`, 401, { body, headers: { authorization: '' } })
  await check(`${peer}/api/deps`, 404, { body })
  const searches = (count: number) => ({ body: { transactions: Array(count).fill(body.transaction) } })
  await check(`${cluster.urls[0]}/api/key-searches`, 200, searches(2))
  await check(`${cluster.urls[0]}/api/key-searches?inOrder`, 200, searches(65))
  await check(`${cluster.urls[0]}/api/key-searches`, 400, { body: utf8(JSON.stringify(searches(65).body)) })
  await check(`${cluster.urls[0]}/api/key-searches`, 401, { ...searches(2), headers: { authorization: '' } })
  await check(`${peer}/api/key-searches`, 404, searches(2))
  const [{ txId }] = await check<{ txId: string }>(`${url}?${WAIT}`, 200, { body })
  await check(`${cluster.urls[0]}/api/deps/${txId}`)
  await check(`${cluster.urls[0]}/api/deps/${txId.slice(0, 12)}`, 400)
  await check(`${peer}/api/deps/${'0'.repeat(64)}?timeoutMs=1`, 504)
  await check(url, 400, { body: utf8('{') })
  await check(url, 401, { body, headers: { authorization: '' } })
  await check(url, 403, { body, headers: { origin: 'https://elsewhere.example' } })
  await check(`${peer}/api/transactions`, 405, { body })
  await check(url, 413, { body: utf8('{'), headers: { 'content-length': String(API_LIMITS.bodyBytes + 1) } })
  await check(url, 415, { body, headers: { 'content-type': 'text/plain' } })
})

longTest('every read of a signer and of a peer, after a reconfiguration', async () => {
  const { manifest, files, urls } = cluster
  const step = { type: 'renew', time: 1 } as const
  const approvals = (await secretKeysOf(files)).map((key, i) => [i, approve(crypto.bls, manifest, step, key)] as const)
  const renewal = makeReconfigurationTransaction(crypto, manifest, step, new Map(approvals), utf8('renewal'))
  assert.ok(renewal)
  const submit = (transaction: unknown) =>
    check<TransactionResult>(`${urls[0]}/api/transactions?${WAIT}`, 200, { body: { transaction } })
  await submit(toJson(transactionCodec, renewal))
  const [{ txId }] = await submit(asJson({ any: ['JSON'] }))
  const faults = [{ signer: 1, cut: false, delayMs: 1, lossPerMille: 0 }]
  await check(`${urls[0]}/api/faults`, 200, { body: { faults } })
  for (const url of [urls[0], peer]) {
    await checkReads(url, txId)
    await check(`${url}/api/query?path=a&fresh&${WAIT}`, 200)
    await check(`${url}/api/query?path=nothing`, 404)
    await check(`${url}/api/entries?limit=1`, 200)
    await check(`${url}/api/entries?limit=0`, 400)
    await check(`${url}/api/values?key=a&key=nothing&prove`, 200)
    await check(`${url}/api/watch?key=a`, 200, { until: has('proof') })
    await check(`${url}/api/watch?path=a`, 200, { until: has('changed') })
    await check(`${url}/api/watch?page=a*1`, 200, { until: has('steps') })
    await check(`${url}/api/machine`, 200)
    await check(`${url}/api/signer-set`, url === peer ? 404 : 200)
    await check(`${url}/api/identity?challenge=${UNKNOWN}`, url === peer ? 404 : 200)
    await check(`${url}/api/evidence/nothing.json`, 404)
    await check(`${url}/api/reconfigurations?until=9`, 404)
    await check(`${url}/api/subscribe`, 404)
  }
  const [{ reached }] = await check<{ reached: string }>(`${urls[0]}/api/events`, 200, { until: has('reached') })
  const ofOtherHistory = `${urls[0]}/api/events?after=${reached}&history=${'0'.repeat(32)}`
  await checkUntil(ofOtherHistory, ({ error }) => error?.reason === 'diverged')
})

longTest('a halted signer', async () => {
  const [url] = cluster.urls
  await check(`${url}/api/transactions?${WAIT}`, 500, { body: { transaction: asJson('fatal') } })
  await check(`${url}/api/status`, 200)
  await check(`${url}/healthz`, 503)
})

longTest('a cluster with fair order and a whole-state machine', async () => {
  const fair = await startCluster({ machine: 'append/3', order: 'fair', timeBoundMs: 60_000 })
  try {
    const [url, ...others] = fair.urls
    const body = { transaction: asHex(1) }
    for (const other of others) await check(`${other}/api/transactions?copy`, 202, { body })
    const [{ txId }] = await check<TransactionResult>(`${url}/api/transactions?sentToAll&${WAIT}`, 200, { body })
    await checkReads(url, txId)
  } finally {
    await fair.stop()
  }
})

test('a signer over TLS that has evidence and no quorum', async () => {
  const files = await clusterFiles(4, 'alone', '127.0.0.1', 0, { machine: 'append/3', tolerance: { a: 1, b: 3 } })
  const { manifest } = files
  const [url, access] = [(files.addresses[0] ?? '').replace('http:', 'https:'), join(files.folder, 'access.json')]
  const token = await addToken(access, { name: 'reader', role: 'read', perSecond: 1 })
  const [, faultyKey] = await secretKeysOf(files)
  const vote = (pending: string[]) => {
    const view = { heights: new Map<string, number>(), pending }
    const signature = crypto.bls.sign(faultyKey as Uint8Array, voteDigest(manifest, UNKNOWN, view))
    return { entries: [{ view, signers: bitmapOf(4, [1]) }], signature }
  }
  const configs = files.configs.map((config) => ({ ...config, api: url, access }))
  // The first start creates the store.
  await (await startSigner({ configs }, 0)).stop()
  const store = new EvidenceStore(configs[0]?.store ?? '', manifest.clusterId, (error) =>
    assert.unreachable(`${error}`),
  )
  store.keep({ type: 'double-vote', batchId: UNKNOWN, first: vote([]), second: vote([UNKNOWN]) }, [1], [UNKNOWN], {
    epoch: 0,
    reconfigurations: [],
  })
  await store.flushed()
  const signer = await startSigner({ configs }, 0)
  try {
    const publicKey = toHex(crypto.bls.publicKey(faultyKey as Uint8Array))
    await check(`${url}/api/ignore`, 200, { body: { publicKey, seconds: 600 } })
    const status = async () => (await check<SignerStatusResponse>(`${url}/api/status`, 200))[0]
    await until('the evidence is loaded', async () => (await status()).evidence.length > 0)
    await check(`${url}/api/${(await status()).evidence[0]?.file}`, 200)
    await check(`${url}/api/transactions?timeoutMs=1`, 503, { body: { transaction: asHex(1) } })
    await check(`${url}/api/query?path=a&fresh&timeoutMs=1`, 504)
    await check(`${url}/api/signer-set`, 200)
    await check(`${url}/api/addresses`, 200)
    const [{ digests }] = await check<MembersResponse>(`${url}/api/members`, 200)
    const list = `${url}/api/members/${Object.keys(digests)[0]}`
    await check(list, 200, { body: (await check(list, 200))[0] })
    await check(`${url}/api/values?key=a`, 501)
    await check(`${url}/api/entries`, 501)
    await check(`${url}/api/watch?key=a`, 503)
    await check(`${url}/api/machine`, 404)
    await check(`${url}/api/status`, 401, { headers: { authorization: '' } })
    await check(`${url}/healthz`, 503, { headers: { authorization: '' } })
    await check(`${url}/api/events?access_token=${token}`, 200, {
      headers: { authorization: '' },
      until: has('reached'),
    })
    const headers = { authorization: `Bearer ${token}` }
    await checkUntil(`${url}/api/state`, ({ error }) => error?.code === 'BUSY', headers)
  } finally {
    await signer.stop()
    files.remove()
  }
})

longTest('these requests cover every route, every status and every parameter', assertCovered)

test.run()
