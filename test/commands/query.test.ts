// runs in CI
/** `musig query` and the document commands against a small cluster of documents. */
import { setTimeout } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { longTest } from '../long-run.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
test.before(() => cluster.up('documents', ['--snapshot-every', '1']))
test.after(() => cluster.end())

/** The output of a query of one key, without its value. */
function verifiedAt(key: string, read: object): object {
  // A transaction that was submitted twice raises the height twice.
  const { height } = (read as { at: { height: number } }).at
  return {
    schema: 1,
    ageMs: 0,
    path: key,
    verified: true,
    verifiedBy: 'matching-replies',
    at: { key, epoch: 0, height },
  }
}

test('reads from any signer reflect put, patch and delete', async () => {
  const put = await cluster.tx(['put', 'doc:1', '{"title":"first","draft":true}'])
  assert.equal(put.position, { 'doc:1': 1 })
  assert.equal(put.receipt, { ok: true, result: { id: '1', version: 1 } })
  await cluster.tx(['patch', 'doc:1', '{"title":"better","draft":null}', '--version', '1'])
  const read = await cluster.document(['query', 'doc:1'])
  assert.equal(
    { ...read, ageMs: 0 },
    { ...verifiedAt('doc:1', read), value: { id: '1', version: 2, document: { title: 'better' } } },
  )
  const stale = await cluster.musig(['tx', 'put', '1', '{}', '--version', '1'])
  assert.is(stale.code, 1)
  assert.match(stale.stdout, /at version 2, not 1/)
  await cluster.tx(['delete', 'doc:1', '--to', '2'])
  await cluster.refused(['query', 'doc:1', '--from', '2'], 2, 'NOT_FOUND', /nothing at “doc:1”/)
})

test('a document can be read from stdin, and any text can be displayed', async () => {
  await cluster.good(['tx', 'put', 'doc:2', '-'], '[1,2]')
  const { stdout } = await cluster.good(['query', 'doc:2'])
  assert.equal(JSON.parse(stdout), { id: '2', version: 1, document: [1, 2] })
})

longTest(
  'long numbers are stored exactly or rejected with their value, can be written back as read, and survive a start from snapshots',
  async () => {
    await cluster.tx(['submit', '{"op":"put","id":"n","document":{"ns":1.797919510532109e+18}}', '--deps', 'doc:n'])
    const { document } = (await cluster.document(['query', 'doc:n']))['value'] as { document: object }
    assert.equal(document, { ns: 1797919510532109000 })
    const { batchId } = await cluster.tx(['put', 'doc:n', JSON.stringify(document)])
    const line = { deps: ['doc:m'], payload: { op: 'put', id: 'm', document } }
    await cluster.good(['tx', 'submit', '--batch', '-'], JSON.stringify(line))
    await cluster.refused(
      ['tx', 'put', 'n', '[1.234567890123456789]'],
      2,
      'BAD_INPUT',
      /the number 1.234567890123456789, which cannot be kept exactly/,
    )
    const rejected = await cluster.musig([
      'tx',
      'submit',
      '{"op":"put","id":"n","document":1.234567890123456789}',
      '--deps',
      'doc:n',
    ])
    assert.is(rejected.code, 1)
    assert.match(rejected.stdout, /reason +the number 1.234567890123456789 cannot be kept exactly; write it as text/)
    const client = cluster.client()
    const isKept = () =>
      client.batch(batchId).then(
        () => true,
        () => false,
      )
    for (const until = Date.now() + 30_000; await isKept(); await setTimeout(100)) {
      assert.ok(Date.now() < until, 'it was never pruned')
      await cluster.tx(['put', 'doc:3', '1'])
    }
    client.close()
    await cluster.good(['cluster', 'down'])
    await cluster.good(['cluster', 'up'])
    for (const id of ['n', 'm'])
      assert.equal(
        ((await cluster.document(['query', `doc:${id}`]))['value'] as { document: object }).document,
        document,
      )
  },
)

test('names and documents are accepted however they were typed or saved', async () => {
  const saved = Buffer.from('\ufeff{"title":"für Zoë"}\r\n', 'utf16le')
  assert.equal((await cluster.tx(['put', ' doc:saved\u00a0', '-'], saved)).position, { 'doc:saved': 1 })
  const read = await cluster.document(['query', 'doc:saved '])
  assert.equal(
    { ...read, ageMs: 0 },
    { ...verifiedAt('doc:saved', read), value: { id: 'saved', version: 1, document: { title: 'für Zoë' } } },
  )
  await cluster.refused(['query', 'doc:\u200bsaved'], 2, 'BAD_INPUT', /“doc:<U\+200B>saved” has a zero-width space/)
  await cluster.refused(
    ['tx', 'put', 'doc:4', '{"a":1,"a":2}'],
    2,
    'BAD_INPUT',
    /^the document, line 1, has the name "a" twice/,
  )
  await cluster.refused(['tx', 'put', 'doc:4', '"M\ufffdller"'], 2, 'BAD_INPUT', /“"M.ller"” was not typed in UTF-8/)
})

test('several documents are written atomically, and a lock expires by itself', async () => {
  const changes = [
    { op: 'put', id: 'stock', document: { left: 1 } },
    { op: 'create', id: 'order.1', document: 'one' },
  ]
  const { position, receipt } = await cluster.tx(['all', JSON.stringify(changes)])
  assert.equal(Object.keys(position).sort(), ['doc:order.1', 'doc:stock'])
  assert.is(receipt?.ok, true)
  const again = await cluster.musig(['tx', 'all', JSON.stringify(changes)])
  assert.is(again.code, 1)
  assert.match(again.stdout, /reason +document order\.1 exists already, at version 1/)
  const { documents } = (await cluster.document(['query', 'docs:order.']))['value'] as { documents: object[] }
  assert.equal(documents, [{ id: 'order.1', version: 1, document: 'one' }])
  await cluster.tx(['put', 'lock', '"a"', '--new', '--seconds', '1'])
  assert.match(
    (await cluster.musig(['tx', 'put', 'lock', '"b"', '--new', '--seconds', '60'])).stdout,
    /^(reason +document lock exists already|receipt)/m,
  )
  await setTimeout(2000)
  await cluster.musig(['tx', 'put', 'lock', '"b"', '--new'])
  assert.equal(((await cluster.document(['query', 'doc:lock']))['value'] as { document: string }).document, 'b')
})

test('a dependency key in place of an id is read as typed, with a warning', async () => {
  for (const path of ['version:doc:2', 'doc:1,doc:2', 'docs:doc:2'])
    assert.match((await cluster.good(['query', path])).stderr, /reads the id “doc:2”, not “2”/)
  assert.not.match((await cluster.good(['query', 'doc:1,2'])).stderr, /reads the id/)
})

test('a query fails instead of showing an earlier state, unless --no-fresh accepts one', async () => {
  await cluster.good(['cluster', 'partition', '0/1/2/3'])
  await cluster.refused(['query', 'doc:2'], 3, 'TIMED_OUT', /^cannot confirm that the value is current.* --no-fresh /)
  assert.match((await cluster.good(['query', 'doc:2', '--no-fresh'])).stderr, /this value may be/)
  await cluster.good(['cluster', 'heal'])
})

test('errors cover a missing document, an unknown signer, another state machine’s operation and a missing cluster', async () => {
  await cluster.refused(['query', 'acct:alice'], 2, 'NOT_FOUND', /nothing at “acct:alice”/)
  await cluster.refused(['query', 'doc:2', '--from', '9'], 2, 'BAD_INPUT', /no signer 9/)
  await cluster.refused(['query', 'doc:2', '--from', '-1'], 2, 'BAD_INPUT', /--from/)
  await cluster.refused(['tx', 'open', 'alice', '1'], 2, 'BAD_INPUT', /runs the documents machine/)
  await cluster.refused(['query', 'doc:2', '--cluster', 'nowhere'], 2, 'NOT_FOUND', /no cluster “nowhere”/)
  await cluster.refused(['query'], 2, 'BAD_INPUT', /path/)
  await cluster.refused(['query', ''], 2, 'BAD_INPUT', /^the path is empty/)
  await cluster.good(['cluster', 'down'])
  await cluster.refused(['query', 'doc:2'], 3, 'UNREACHABLE', /is the cluster up\?/)
})

test.run()
