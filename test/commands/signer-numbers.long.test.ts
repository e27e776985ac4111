// runs in CI
// time limit: 300 s
/** After two evictions and an admission, commands and pages call each signer by the same number. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../src/lib/tools/explorer/explorer-server.js'
import { secretHeader } from '../tools/explorer/opened.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
const textOf = async (...args: string[]) => (await cluster.musig(args)).stdout
/** No signer has the number 0 or 1 any more, but two signers have these indexes. */
const INDEX = /\b(signers?|root|coordinator|missing|contacted by):? +[01]\b/i
const VERDICT = '✗ Signer 5 is provably faulty: it '
let batchId = ''

test.before(async () => {
  await cluster.good(['cluster', 'up', '-n', '7', '--pack', '7', '--byzantine', '5:equivocate'])
  for (const step of ['evict 0', 'evict signer-1 --force', 'admit', 'provoke'])
    await cluster.good(['cluster', ...step.split(' ')])
  batchId = (await textOf('inspect', 'faults')).match(/(?<=musig inspect order )\w+/g)?.at(-1) ?? ''
})
test.after(() => cluster.end())

test('the views name the faulty signer, in text and in SVG', async () => {
  for (const view of ['tree', 'order', 'sig', 'timeline'])
    for (const text of [await textOf('inspect', view, batchId), await textOf('inspect', view, batchId, '--svg', '-')]) {
      assert.match(text, view === 'timeline' ? '5 signer-5' : VERDICT)
      assert.not.match(text, INDEX, text)
    }
  assert.match(await textOf('inspect', 'sig', batchId), /^signer +\??2 +\??3 +\??4 +✗5 +\??6 +\??7$/m)
  assert.match(await textOf('inspect', 'signer', '5'), '✗ signer 5')
  assert.match(await textOf('cluster', 'status'), /signer 5 is provably faulty/i)
})

test('the explorer links from the proof to the same views', async () => {
  const explorer = new Explorer({ home: cluster.home, cluster: 'default' }, loadCrypto())
  try {
    const url = await explorer.listen(0)
    const page = async (path: string) => (await fetch(new URL(path, url), { headers: secretHeader(url) })).text()
    assert.match(await page('/'), `href="/batch/${batchId}`)
    for (const html of [await page(`/batch/${batchId}`), await page(`/tx/${batchId}`)]) {
      assert.is(html.split(VERDICT).length - 1, 1)
      assert.not.match(html, INDEX)
    }
  } finally {
    explorer.close()
  }
})

test('evidence, certificates and proofs name the same signers', async () => {
  const offline = ['--manifest', join(cluster.home, 'clusters/default/manifest.json'), '--cluster', 'nowhere']
  const [proofs, receipt] = [join(cluster.folder, 'proofs'), join(cluster.folder, 'receipt.json')]
  await cluster.musig(['inspect', 'faults', '--export', proofs])
  const verdicts: string[] = []
  for (const file of readdirSync(proofs))
    verdicts.push(await textOf('verify', 'evidence', join(proofs, file), ...offline))
  for (const verdict of verdicts) assert.match(verdict, /^Valid: \S+, by signer 5\nwho +key [0-9a-f]{8}\n/)
  assert.match(verdicts.join(''), /^epoch +3$/m)
  const { txId } = await cluster.tx(['open', 'alice', '--to', '7'])
  assert.match(await textOf('tx', 'why', txId), 'root 7,')
  assert.match(await textOf('verify', 'sig', '--tx', txId), /^signers +[2-6–, ]+7$/m)
  await cluster.good(['tx', 'show', txId, '--proof', receipt])
  assert.match(await textOf('verify', 'proof', receipt, ...offline), /of epoch 3 \([2-7–, ]+\)/)
})

test('the printed name evicts the faulty signer, and the advice ends', async () => {
  assert.match(await textOf('inspect', 'faults'), 'musig cluster replace 5')
  await cluster.refused(['cluster', 'evict', 'signer-9'], 2, 'BAD_INPUT', /not a valid signer/)
  await cluster.good(['cluster', 'evict', 'signer 5', '--force'])
  const faults = await textOf('inspect', 'faults')
  assert.match(faults, '✗ signer 5 (evicted)')
  assert.not.match(faults, /\b(evict|replace)\s/i)
  assert.match(await textOf('inspect', 'tree', batchId), /^✗ Signer 5 is provably faulty and evicted: /)
})

test.run()
