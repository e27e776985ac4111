// time limit: 600 s
/**
 * One of four signer processes lies to its clients, with each forgery in turn. The default client
 * and the commands return the true result, or an error that names the signer. Each test also shows
 * that the forgery deceives a client that does not verify.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import type { ReceivedTransaction } from '../../../src/lib/client/subscribing/subscription-progress.js'
import { FORGED_RECEIPT } from '../../../src/lib/node/signer/forgery/forgeries.js'
import {
  FORGERY_DESCRIPTIONS,
  FORGERY_NAMES,
  type ForgeryName,
} from '../../../src/lib/protocol/attacks/forgery-catalog.js'
import { parseWatermark } from '../../../src/lib/protocol/contract/session-token.js'
import type { TransactionResult } from '../../../src/lib/protocol/contract/transactions.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { jsonOf } from '../../commands/musig.js'
import { putDocument } from '../../node/cluster-fixture.js'
import { until } from '../../until.js'
import { waitAtNode } from '../../wait-at-node.js'
import { LyingCluster } from './byzantine-cluster.js'
import { fetchWithToken } from './fetch-with-token.js'

/** A new client reads from signer 0 first. */
const LIAR = 0
const HONEST = 1
/** A forgery is hidden in three ways in turn, so each check is repeated with a new client. */
const DISGUISES = 3
const timeoutMs = 30_000

const cluster = new LyingCluster()
const tested = new Set<ForgeryName>()
const clients: Client[] = []
/** The nodes that the clients of the current test have reported. */
let culprits: unknown[] = []
let documents = 0

test.before(() => cluster.lie(4, `${LIAR}:forge-receipt`))
test.after(() => cluster.end())

function open(verify?: false): Client {
  const client = new Client({ clusterFile: cluster.files.file, verify, onCulprit: ({ node }) => culprits.push(node) })
  clients.push(client)
  return client
}

function forgery(name: ForgeryName, check: () => Promise<void>): void {
  tested.add(name)
  test(`${name}: a signer ${FORGERY_DESCRIPTIONS[name]}`, async () => {
    if (cluster.files.read().liars[0]?.strategy !== name)
      await cluster.good(['cluster', 'restart', String(LIAR), '--byzantine', name])
    culprits = []
    try {
      await check()
    } finally {
      for (const client of clients.splice(0)) client.close()
    }
    assert.equal(
      culprits.filter((node) => node !== LIAR),
      [],
      'no honest signer is accused',
    )
  })
}

/** Returns a transaction that writes a document, by default a new one. */
function put(id = `d${documents++}`, content = 1) {
  const transaction = putDocument(cluster.manifest, id, content)
  return { id, transaction, txId: transactionId(cluster.manifest.clusterId, transaction) }
}

async function write(id?: string, content?: number) {
  const written = put(id, content)
  await open().submit(written.transaction, { to: HONEST, timeoutMs })
  // The Byzantine signer must know the true result, to have something to lie about.
  await open(false)
    .wait(written.txId, { from: LIAR, timeoutMs })
    .catch(() => undefined)
  return written
}

const essence = ({ txId, status, batchId, position, receipt }: TransactionResult) =>
  JSON.parse(JSON.stringify({ txId, status, batchId, position, receipt }))

async function assertTrueResult(result: object, txId = (result as TransactionResult).txId): Promise<void> {
  const truth = await waitAtNode(open(false), txId, HONEST, timeoutMs)
  assert.equal(essence(result as TransactionResult), essence(truth))
  assert.is((result as { verified?: boolean }).verified, true)
}

/** Checks a request that only the Byzantine signer may answer. */
async function assertTrueOrNamed<T>(request: Promise<T>, assertTrue: (result: T) => unknown): Promise<void> {
  const outcome = await request.catch((error: unknown) => (error instanceof MusigError ? error : Promise.reject(error)))
  if (outcome instanceof MusigError) assert.match(outcome.message, `signer ${LIAR}`)
  else await assertTrue(outcome)
}

/** Checks the library and the commands against a signer that lies about results. */
async function assertTrueResults(): Promise<void> {
  for (let i = 0; i < DISGUISES; i++) {
    const { transaction, txId } = put()
    await assertTrueResult(await open().submit(transaction, { to: LIAR, timeoutMs }), txId)
  }
  const several = [put(), put(), put()]
  const results = await open().submitAll(
    several.map(({ transaction }) => transaction),
    { to: LIAR, timeoutMs },
  )
  for (const [i, result] of results.entries()) await assertTrueResult(result, several[i]?.txId)
  const { txId } = await write()
  for (let i = 0; i < DISGUISES; i++) await assertTrueResult(await open().wait(txId, { timeoutMs }), txId)
  for (let i = 0; i < DISGUISES; i++)
    await assertTrueOrNamed(open().wait(txId, { from: LIAR }), (result) =>
      result.verified ? assertTrueResult(result, txId) : undefined,
    )
  for (let i = 0; i < DISGUISES; i++) {
    const id = `d${documents++}`
    const result = await cluster.tx(['put', id, '1', '--to', String(LIAR)])
    await assertTrueResult(result)
    assert.equal(Object.keys(result.position), [`doc:${id}`])
  }
  const file = join(cluster.folder, 'proof.json')
  await assertTrueResult(await cluster.tx(['show', txId, '--proof', file]), txId)
  const proved = await cluster.document(['verify', 'proof', file])
  await assertTrueResult({ ...proved, status: 'executed', verified: proved['valid'] }, txId)
  assert.ok(culprits.includes(LIAR), 'the signer is reported')
}

forgery('forge-receipt', async () => {
  assert.equal((await open(false).submit(put().transaction, { to: LIAR, timeoutMs })).receipt, FORGED_RECEIPT)
  assert.equal((await cluster.tx(['put', 'a', '1', '--to', String(LIAR), '--no-verify'])).receipt, FORGED_RECEIPT)
  await assertTrueResults()
  const { stderr } = await cluster.good(['tx', 'put', 'a', '2', '--to', String(LIAR)])
  assert.match(stderr, `signer ${LIAR}`)
})

forgery('swap-receipt', async () => {
  const [first, second] = [put(), put()]
  await open().submit(first.transaction, { to: LIAR, timeoutMs })
  assert.is((await open(false).submit(second.transaction, { to: LIAR, timeoutMs })).txId, first.txId)
  await assertTrueResults()
})

forgery('false-rejection', async () => {
  const { transaction, txId } = put()
  const error = await open(false)
    .submit(transaction, { to: LIAR, timeoutMs })
    .catch((error: unknown) => error)
  assert.ok(error instanceof MusigError && error.code === 'REJECTED' && error.definite, String(error))
  assert.is((await waitAtNode(open(), txId, HONEST, timeoutMs)).status, 'executed')
  await assertTrueResults()
})

/** Checks `query` and `query --proof`, through the library and the command. */
async function assertTrueValues(client: () => Client, id: string): Promise<void> {
  for (const path of [`doc:${id}`, `docs:${id}`]) {
    const truth = await open(false).query(path, { from: HONEST, fresh: true })
    for (let i = 0; i < DISGUISES; i++) {
      assert.equal(await client().query(path, { timeoutMs }), truth)
      assert.equal(await open().query(path, { fresh: true, timeoutMs }), truth)
      assert.equal((await cluster.document(['query', path]))['value'], truth)
    }
    for (let i = 0; i < DISGUISES; i++)
      await assertTrueOrNamed(client().read(path, { from: LIAR }), ({ verified, value }) =>
        assert.ok(!verified || JSON.stringify(value) === JSON.stringify(truth)),
      )
    if (path.startsWith('doc:')) assert.equal((await cluster.document(['query', path, '--proof', '-']))['value'], truth)
  }
}

forgery('forge-value', async () => {
  const { id } = await write('balance', 5)
  const truth = await open().query(`doc:${id}`, { from: HONEST })
  assert.not.equal(await open(false).query(`doc:${id}`, { fresh: false }), truth)
  assert.not.equal(
    (await cluster.document(['query', `doc:${id}`, '--from', String(LIAR), '--no-verify']))['value'],
    truth,
  )
  await assertTrueValues(open, id)
  assert.ok(culprits.includes(LIAR), 'the signer is reported')
})

forgery('stale-value', async () => {
  const { id } = await write('stock', 1)
  const path = `doc:${id}`
  const old = await open(false).query(path, { from: LIAR })
  for (const read of [path, `docs:${id}`]) await open().query(read, { from: LIAR })
  // Each client submits the same transaction, so that all of them have seen this write.
  const { transaction } = put(id, 2)
  const [deceived, verifying] = [open(false), Array.from({ length: 4 * DISGUISES }, () => open())]
  for (const client of [deceived, ...verifying]) await client.submit(transaction, { to: HONEST, timeoutMs })
  assert.equal(await deceived.query(path, { fresh: false }), old)
  await assertTrueValues(() => verifying.pop() as Client, id)
})

/** Subscribes, writes documents through an honest signer, and returns what the subscriber got. */
async function receive(client: Client, count: number, after?: string) {
  const received: ReceivedTransaction[] = []
  const end = await client.subscribe((result) => received.push(result), { after, warning: () => undefined })
  const txIds: string[] = []
  for (let i = 0; i < count; i++) txIds.push((await write('feed', i)).txId)
  await until('the subscriber has all', () => txIds.every((id) => received.some(({ txId }) => txId === id)), timeoutMs)
  end()
  return { received, txIds }
}

forgery('invent-transaction', async () => {
  const believed: ReceivedTransaction[] = []
  await open(false).subscribe((result) => believed.push(result))
  const real = await write('feed')
  await until('the subscriber has a transaction', () => believed.length > 0, timeoutMs)
  assert.is.not(believed[0]?.txId, real.txId)
  assert.equal(believed[0]?.receipt, FORGED_RECEIPT)
  for (let i = 0; i < DISGUISES; i++) {
    const { received, txIds } = await receive(open(), 1)
    assert.equal(
      received.map(({ txId }) => txId),
      txIds,
    )
    for (const result of received) await assertTrueResult(result)
  }
  assert.ok(culprits.includes(LIAR), 'the signer is reported')
  const { received } = await receive(open(), 1)
  const { txId } = await write('feed')
  const watch = ['tx', 'watch', '--limit', '1', '--json', '--after', received[0]?.cursor ?? '']
  assert.is(jsonOf(await cluster.good(watch))['txId'], txId)
})

/** Sends a query to an honest signer with the union of eight tokens of the Byzantine signer. */
async function statusWithForgedTokens(): Promise<number> {
  const [liar, honest] = [LIAR, HONEST].map((index) => cluster.files.read().signers[index]?.url)
  const tokens: string[] = []
  for (let i = 0; i < 8; i++)
    tokens.push((await fetchWithToken(cluster.home, `${liar}/api/status?brief`)).headers.get('musig-reached') ?? '')
  const { epoch, bounds } = tokens.map(parseWatermark).reduce((a, b) => a.union(b))
  // `formatWatermark` would shorten the union until it fits (READ-20).
  const union = `${epoch}-${bounds.map((numbers) => numbers.join('.')).join('_')}`
  return (await fetchWithToken(cluster.home, `${honest}/api/query?path=documents&timeoutMs=300&after=${union}`)).status
}

/** Checks that a client which has used the Byzantine signer still works at the honest ones. */
async function assertUnharmed(): Promise<void> {
  const client = open()
  const { id, transaction } = put()
  await client.submit(transaction, { to: LIAR, timeoutMs })
  for (let i = 0; i < 8; i++) await client.briefStatus({ from: LIAR })
  const truth = await open().query(`doc:${id}`, { fresh: true })
  for (const from of [HONEST, undefined]) assert.equal(await client.query(`doc:${id}`, { from }), truth)
  assert.is(await client.query('documents', { from: HONEST }).then(Boolean), true)
  const { received } = await receive(client, 2)
  const { txId } = await write('feed')
  const resumed: string[] = []
  await open().subscribe((result) => resumed.push(result.txId), { from: HONEST, after: received.at(-1)?.cursor })
  await until('the cursor resumes at an honest signer', () => resumed.length > 0, timeoutMs)
  assert.equal(resumed, [txId])
}

forgery('forge-cursor', async () => {
  const { received } = await receive(open(false), 1)
  assert.match(received[0]?.cursor ?? '', /^1000-/)
  await assertUnharmed()
})

forgery('long-session-token', async () => {
  assert.is(await statusWithForgedTokens(), 431)
  await assertUnharmed()
})

test('every forgery is tested and documented', () => {
  assert.equal([...tested], FORGERY_NAMES)
  const page = readFileSync('docs/simulator.md', 'utf8')
  for (const name of FORGERY_NAMES) assert.ok(page.includes(`| \`${name}\` | ${FORGERY_DESCRIPTIONS[name]} |`), name)
})

test.run()
