/** A standard generator turns the description that a node serves into a client that works. */
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex, utf8 } from '../../../src/lib/base/bytes.js'
import { canonicalJson } from '../../../src/lib/base/canonical-json.js'
import { toJson } from '../../../src/lib/base/codec.js'
import { signTransaction, transactionCodec, transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { putDocument, TOKEN } from '../cluster-fixture.js'
import { assertProvedResult, assertProvedValues, startCluster } from '../replica/results/proof-fixture.js'

const PACKAGES = fileURLToPath(new URL('../../../node_modules', import.meta.url))

/** A user's program. It must compile against the generated types without a cast. */
const PROGRAM = `
import { ok } from '@oazapfts/runtime'
import * as api from './musig-api.js'

const [url, token, given] = process.argv.slice(2)
const [first, { payload, ...second }]: api.Transaction[] = JSON.parse(given)
api.defaults.baseUrl = url
api.defaults.headers = { Authorization: 'Bearer ' + token }

const submitted = await ok(api.submitTransactions({ transaction: first }, { prove: true, timeoutMs: 60_000 }))
if (!('txId' in submitted)) throw new Error('expected one result')
const json = JSON.parse(Buffer.from(payload, 'hex').toString())
const list = await ok(api.submitTransactions({ transactions: [{ ...second, json }] }, { timeoutMs: 60_000 }))
const shown = await ok(api.getTransaction(submitted.txId))
const missing = await api.getTransaction('abcdef')
const unauthorized = await api.submitTransactions({ transaction: first }, {}, { headers: { Authorization: '' } })
const page = await ok(api.listTransactions({ prefix: ['doc:b', 'doc:x'] }))
const status = await ok(api.getStatus({ brief: true }))
console.log(JSON.stringify({
  submitted,
  values: await ok(api.readValues(['doc:a', 'doc:b'], { prove: true, fresh: true, timeoutMs: 60_000 })),
  listed: ['results' in list && list.results.length, page.transactions.map(({ txId }) => txId)],
  shown: [shown.receipt?.ok, shown.client, shown.payload],
  errors: [missing.status === 404 && missing.data.error.code, unauthorized.status === 401 && unauthorized.data.error.definite],
  query: (await ok(api.queryState('doc:b'))).value,
  certified: (await ok(api.getCertificate(submitted.txId))).certificate.batchId === submitted.batchId,
  node: [status.n, status.health, (await ok(api.getManifest())).signers.length],
  hasMetrics: (await ok(api.getMetrics())).includes('musig_ready'),
}))`

test('a client from oazapfts compiles, submits signed transactions, reads, and gets valid proofs', async () => {
  const cluster = await startCluster({ machine: 'documents/5' })
  // The program must be able to import the generator's runtime.
  mkdirSync(join(PACKAGES, '.cache'), { recursive: true })
  const folder = mkdtempSync(join(PACKAGES, '.cache', 'musig-openapi-'))
  const node = async (...args: string[]) =>
    (
      await promisify(execFile)(process.execPath, args, { cwd: folder }).catch((error) => {
        throw new Error(`${error.stdout}${error.stderr}`)
      })
    ).stdout
  try {
    const { manifest, urls } = cluster
    writeFileSync(join(folder, 'openapi.json'), await (await fetch(`${urls[0]}/api/openapi.json`)).text())
    writeFileSync(join(folder, 'package.json'), '{"type": "module"}')
    writeFileSync(join(folder, 'program.ts'), PROGRAM)
    const compilerOptions = { strict: true, module: 'nodenext', target: 'es2023', types: ['node'], skipLibCheck: true }
    writeFileSync(
      join(folder, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, files: ['program.ts', 'musig-api.ts'] }),
    )
    await node(join(PACKAGES, 'oazapfts/dist/cli.js'), 'openapi.json', 'musig-api.ts')
    await node(join(PACKAGES, 'typescript/bin/tsc'), '-p', '.')

    const [first, draft] = [putDocument(manifest, 'a', 1), putDocument(manifest, 'b', 'two')]
    // The second payload is sent as JSON, so its signature must cover the canonical text.
    const payload = utf8(canonicalJson(JSON.parse(Buffer.from(draft.payload).toString())))
    const second = signTransaction(loadCrypto().ed25519, manifest.clusterId, new Uint8Array(32), { ...draft, payload })
    const given = JSON.stringify([first, second].map((transaction) => toJson(transactionCodec, transaction)))
    const { submitted, values, query, ...rest } = JSON.parse(await node('program.js', urls[0], TOKEN, given))
    assertProvedResult(manifest, submitted)
    assertProvedValues(manifest, values)
    assert.is(values.values.length, 2)
    assert.match(JSON.stringify(query), '"two"')
    assert.equal(rest, {
      listed: [1, [transactionId(manifest.clusterId, second)]],
      shown: [true, toHex(first.client ?? utf8('')), toHex(first.payload)],
      errors: ['NOT_FOUND', true],
      certified: true,
      node: [3, 'ready', 3],
      hasMetrics: true,
    })
  } finally {
    rmSync(folder, { recursive: true, force: true })
    await cluster.stop()
  }
})

test.run()
