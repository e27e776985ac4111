// runs in CI
/** What a running signer reports about its limits, in its status and its metrics. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { warningsOf } from '../../../src/lib/node/process/capacity-limit-warnings.js'
import { API_LIMITS } from '../../../src/lib/protocol/contract/api-constants.js'
import { until } from '../../until.js'
import { clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const DOCUMENTS = 5
const DOCUMENT_BYTES = 10_000

test('a small signer reports its usage, also after a restart, and has no warning', async () => {
  const made = await clusterFiles(1, 'limits')
  const files = { ...made, configs: made.configs.map((config) => ({ ...config, snapshotEvery: 1 })) }
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const limits = async () => (await client.briefStatus()).limits ?? []
  const used = async (limit: string) => (await limits()).find(({ name }) => name === limit)?.used ?? -1
  const coversState = async () => (await used('snapshot-size')) > DOCUMENTS * DOCUMENT_BYTES
  let signer = await startSigner(files, 0)
  try {
    for (let i = 0; i < DOCUMENTS; i++)
      await client.submit(putDocument(files.manifest, `document-${i}`, { text: 'x'.repeat(DOCUMENT_BYTES) }))
    await until('a checkpoint with all documents', coversState, 60_000)
    await signer.stop()
    signer = await startSigner(files, 0)
    assert.ok(await coversState())
    assert.ok((await used('snapshot-size')) < 1.1 * DOCUMENTS * DOCUMENT_BYTES)
    const counts = [
      'keys',
      'key-log-entries',
      'state-entries',
      'retained-batches',
      'retained-transactions',
      'total-batches',
    ]
    for (const limit of counts) assert.is(await used(limit), DOCUMENTS, limit)
    assert.ok((await used('unbounded-store')) > DOCUMENTS * DOCUMENT_BYTES)
    // The disk of the machine that runs the tests may be full or slow.
    assert.equal(
      warningsOf(await limits(), Date.now()).filter(({ name }) => name !== 'disk-space' && name !== 'slow-disk'),
      [],
    )
    const metrics = await (await fetch(new URL('/metrics', files.addresses[0]))).text()
    assert.match(metrics, `musig_limit_used{limit="keys",subject="",self="0"} ${DOCUMENTS}\n`)
    assert.match(metrics, 'musig_limit_warning_threshold{limit="snapshot-size",subject="",self="0"} 751619277\n')
  } finally {
    client.close()
    await signer.stop()
    files.remove()
  }
})

test('a signer warns about its watchers before it refuses one, until they have left', async () => {
  const { watchers } = API_LIMITS
  Object.assign(API_LIMITS, { watchers: 4 })
  const files = await clusterFiles(1, 'watchers', undefined, 0, { machine: 'ledger/4' })
  const signer = await startSigner(files, 0)
  const newClient = () => new Client({ addresses: files.addresses, manifest: files.manifest, token: TOKEN })
  const [operator, pages] = [newClient(), Array.from({ length: 3 }, newClient)]
  const warning = async () =>
    warningsOf((await operator.briefStatus()).limits ?? [], Date.now()).find(({ name }) => name === 'watchers')
  try {
    for (const page of pages) await page.watch(['acct:alice'], () => {}, { timeoutMs: 60_000 })
    await until(
      'the warning',
      async () => (await warning())?.message === 'the node serves 3 watchers (75% of 4)',
      90_000,
    )
    const metrics = await (await fetch(new URL('/metrics', files.addresses[0]))).text()
    assert.match(metrics, 'musig_limit_used{limit="watchers",subject="",self="0"} 3\n')
    assert.match(metrics, 'musig_limit_max{limit="watchers",subject="",self="0"} 4\n')
    assert.match(metrics, 'musig_limit_used{limit="pushed-pages",subject="",self="0"} 0\n')
    pages.pop()?.close()
    await until('the warning has ended', async () => (await warning()) === undefined, 90_000)
  } finally {
    Object.assign(API_LIMITS, { watchers })
    for (const client of [operator, ...pages]) client.close()
    await signer.stop()
    files.remove()
  }
})

test.run()
