// runs in CI
/**
 * The explorer and the views on a cluster as people deploy it: the tolerance 1/3, retention, and a
 * sandboxed application with timers and grants.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { chosenFanout } from '../../../src/lib/protocol/model/fanout.js'
import { readManifest } from '../../../src/lib/protocol/model/manifest.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { Explorer } from '../../../src/lib/tools/explorer/explorer-server.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const APPLICATION = `import 'musig:sandbox'
export function apply({ payload, client }, state, { timeMs }) {
  const { name, isBilled, ...details } = JSON.parse(new TextDecoder().decode(payload))
  state.set('name:' + name, details)
  state.grant(client, 'name:' + name)
  if (isBilled) state.setTimer('bill:' + name, { atMs: timeMs })
  return { ok: true, result: { owner: client.toHex(), details, status: 'registered' } }
}
export function onTimer() {
  throw new Error('no tariff')
}
`

const cluster = new LiveCluster()
const explorer = new Explorer({ home: cluster.home, cluster: 'default' }, loadCrypto())
let [url, secret, started, txId] = ['', '', '', '']

const printed = async (...args: string[]) => (await cluster.good(args)).stdout
const register = (fields: object) => cluster.tx(['submit', JSON.stringify(fields), '--deps', 'auto'])

async function page(path: string): Promise<string> {
  const response = await fetch(`${url}${path}`, { headers: { authorization: `Bearer ${secret}` } })
  assert.is(response.status, 200, path)
  return response.text()
}

test.before(async () => {
  await printed('keys', 'gen', '--insecure', '--name', 'mine')
  const file = join(cluster.home, 'registry.mjs')
  writeFileSync(file, APPLICATION)
  started = await printed(...'cluster up -n 4 --pack 4 --tolerance 1/3 --retention 1d --machine'.split(' '), file)
  txId = (await register({ name: 'ann', company: 'Grünstrom' })).txId
  ;[url = '', secret = ''] = (await explorer.listen()).split('/#secret=')
})
test.after(async () => {
  explorer.close()
  await cluster.end()
})

test('cluster up makes the trees of a deployment, and names the key that it does not use', () => {
  const manifest = readManifest(JSON.parse(readFileSync(join(cluster.home, 'clusters/default/manifest.json'), 'utf8')))
  assert.is(chosenFanout(manifest), 'auto')
  assert.match(started, 'do not use your key “mine”')
})

test('the overview names the engine that runs', async () => {
  const overview = await page('/')
  assert.match(overview, 'quickjs4')
  assert.not.match(overview, 'quickjs1')
})

test('the form finds the keys, as its command does', async () => {
  const response = await fetch(`${url}/do/submit`, {
    method: 'POST',
    headers: { authorization: `Bearer ${secret}`, 'content-type': 'application/json', origin: url },
    body: JSON.stringify({ payload: '{"name":"bob"}', deps: 'auto' }),
  })
  assert.match(await response.text(), 'The transaction succeeded.')
})

test('a proof and a transaction show their whole payload and receipt', async () => {
  const file = join(cluster.home, 'proof.json')
  await printed('tx', 'show', txId, '--proof', file)
  for (const text of [await printed('tx', 'show', txId), await printed('verify', 'proof', file)])
    assert.match(text.replace(/\s/g, ''), /payload\{[^}]*Grünstrom.*receipt.*"registered"/)
})

test('an exception in onTimer is not blamed on apply', async () => {
  await register({ name: 'cy', isBilled: true })
  let text = ''
  await until('all signers report the timer', async () => {
    const { stdout, stderr } = await cluster.musig(['cluster', 'status'])
    text = stdout + stderr
    return text.includes('A timer has failed at signers 0-3')
  })
  assert.not.match(text, /\bapply\b/)
})

test('every transaction has its page and its views, and none is dated 1970', async () => {
  const transactions = (await cluster.document(['tx', 'list']))['transactions'] as { txId: string }[]
  assert.is(transactions.length >= 5, true, 'the end of epoch 0, three names and a firing')
  const texts = await Promise.all(['/transactions', '/signer/0', '/key/name%3Aann'].map(page))
  for (const one of transactions) texts.push(await page(`/tx/${one.txId}`), await printed('tx', 'show', one.txId))
  for (const view of ['tree', 'order', 'sig', 'timeline']) texts.push(await printed('inspect', view, txId))
  for (const text of texts) assert.not.match(text, /1970-01|Jan 1970|\bNaN\b/)
})

test.run()
