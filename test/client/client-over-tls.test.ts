// runs in CI
/** A verifying client under load, over TLS with tokens, on four signers with the tolerance 1/3. */
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import { addToken } from '../../src/lib/node/api/access/token-file.js'
import type { RunningSigner } from '../../src/lib/node/signer/running-signer.js'
import { putDocument } from '../node/cluster-fixture.js'
import { startSigner } from '../node/signers-fixture.js'
import { until } from '../until.js'
import { tlsClusterFiles } from './tls-cluster.js'

const timeoutMs = 100_000
let files: Awaited<ReturnType<typeof tlsClusterFiles>>
let signers: RunningSigner[]
let client: Client

test.before(async () => {
  files = await tlsClusterFiles(4, 'tls', { machine: 'documents/6', timeBoundMs: 60_000, tolerance: { a: 1, b: 3 } })
  signers = await Promise.all(files.configs.map((_, i) => startSigner(files, i)))
  client = new Client({ clusterFile: files.clusterFile })
})
test.after(async () => {
  client.close()
  await Promise.all(signers.map((signer) => signer.stop()))
  files.remove()
})

const put = (id: string, text: string, to?: number) =>
  client.submit(putDocument(files.manifest, id, text), { timeoutMs, to })
const readMany = (count: number) =>
  Promise.all(Array.from({ length: count }, (_, i) => client.read(`doc:d${i % 50}`, { timeoutMs })))

test('50 writes and then 500 reads at once all succeed', async () => {
  const results = await Promise.all(Array.from({ length: 50 }, (_, i) => put(`d${i}`, 'text')))
  assert.ok(results.every(({ receipt, verified }) => receipt?.ok && verified))
  assert.ok((await readMany(500)).every(({ verified }) => verified))
})

test('calls, watches and subscriptions adopt a new token, unless the caller has given one', async () => {
  const fixed = new Client({ clusterFile: files.clusterFile, token: files.token })
  const seen: unknown[] = []
  await client.watch<{ document: string }>(['doc:a'], ({ value }) => seen.push(value?.document), { timeoutMs })
  const stop = await client.subscribe(({ txId }) => seen.push(txId))
  try {
    writeFileSync(files.tokenFile, await addToken(files.access, { name: 'new', role: 'submit' }))
    const access = JSON.parse(readFileSync(files.access, 'utf8'))
    writeFileSync(files.access, JSON.stringify({ ...access, tokens: access.tokens.slice(1) }))
    await until('the old token is refused', async () => /revoked/.test(await fixed.status().then(String, String)))
    await until('the new token is used', async () => (await client.status().catch(() => undefined)) !== undefined)
    const { txId } = await put('a', 'after')
    await until('the write is delivered', () => seen.includes('after') && seen.includes(txId))
  } finally {
    stop()
    fixed.close()
  }
})

test('reads and writes fail over when their signer stops under load', async () => {
  const { via = 0 } = await put('b', 'first')
  const [reads, write] = await Promise.all([readMany(200), put('b', 'second', via), signers[via]?.stop()])
  assert.ok(reads.every(({ verified }) => verified) && write.receipt?.ok)
  assert.is.not((await put('b', 'third', via)).via, via)
})

test.run()
