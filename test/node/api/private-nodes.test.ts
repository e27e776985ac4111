// runs in CI
/** Other users of a machine, and strangers on other machines, get nothing from a node's ports. */
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { readToken } from '../../../src/lib/client/platform/cluster-file.js'
import { addPeer, addToken, readAccess } from '../../../src/lib/node/api/access/token-file.js'
import { ROUTES } from '../../../src/lib/node/api/routes.js'
import { hasTokenProof, proveToken } from '../../../src/lib/node/links/token-proof.js'
import type { PeerConfig } from '../../../src/lib/node/peer/peer-config.js'
import type { SignerConfig } from '../../../src/lib/node/signer/signer-config.js'
import { Bench } from '../../commands/musig.js'
import { until } from '../../until.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { peerStatus, type StartedPeer, startPeer, startSigner } from '../signers-fixture.js'

const NEW = { salt: 'a new cluster' }
const running: { stop(): Promise<unknown> }[] = []
const written: ClusterFiles[] = []

test.after.each(async () => {
  for (const node of running.splice(0).reverse()) await node.stop()
  for (const files of written.splice(0)) files.remove()
})

/** Starts one signer that holds the document `salary`. */
async function start(files: ClusterFiles, settings: Partial<SignerConfig> = {}): Promise<string> {
  written.push(files)
  const configs = files.configs.map((config) => ({ ...config, ...settings }))
  running.push(await startSigner({ configs }, 0))
  const client = new Client({ addresses: files.addresses, manifest: files.manifest, token: TOKEN })
  try {
    await client.submit(putDocument(files.manifest, 'salary', 91_000))
    assert.match(JSON.stringify(await client.query('doc:salary')), '91000')
  } finally {
    client.close()
  }
  return String(files.addresses[0])
}

async function follow(files: ClusterFiles, name: string, options: Partial<PeerConfig> = {}): Promise<StartedPeer> {
  const peer = await startPeer(files, name, options)
  running.push(peer)
  return peer
}

async function statusOf(url: string, path: string, token?: string): Promise<number> {
  const response = await fetch(url + path, { headers: token ? { authorization: `Bearer ${token}` } : {} })
  await response.body?.cancel()
  return response.status
}

async function openPaths(url: string, token?: string): Promise<string[]> {
  const paths = ROUTES.filter(({ method }) => method === 'GET').map(({ path }) => path)
  const statuses = await Promise.all(paths.map((path) => statusOf(url, path, token)))
  return paths.filter((_, i) => statuses[i] !== 401).sort()
}

/** Returns the signer's reason for refusing a peer, or `admitted`. */
async function outcomeOf(peer: StartedPeer, token?: string): Promise<string> {
  let outcome: string | undefined
  await until('the peer is refused or has the document', async () => {
    const { executed, linkProblems } = await peerStatus({ ...peer, token })
    outcome = executed > 0 ? 'admitted' : linkProblems?.find(({ reason }) => reason.includes('refused:'))?.reason
    return outcome !== undefined
  })
  return String(outcome)
}

const PUBLIC_PATHS = ['/', '/api/manifest', '/healthz', '/metrics']

for (const [name, manifest, settings] of [
  ['a new cluster', NEW, {}],
  ['an older cluster with --require-token', {}, { requireToken: true }],
] as const)
  test(`in ${name}, reads and peer links on loopback need the token`, async () => {
    const files = await clusterFiles(1, 'private', undefined, 0, manifest)
    const access = join(files.folder, 'access.json')
    const reader = await addToken(access, { name: 'reader', role: 'read' })
    const url = await start(files, { ...settings, access })
    for (const token of [undefined, 'x'.repeat(64)]) assert.equal(await openPaths(url, token), PUBLIC_PATHS)
    assert.match(await (await fetch(`${url}/api/status`)).text(), 'upgrade a client of 0.10.0')
    const anonymous = new Client({ addresses: [url], verify: false })
    await anonymous
      .subscribe(() => {})
      .then(
        () => assert.unreachable('it has subscribed'),
        (error) => assert.match(String(error), 'token'),
      )
      .finally(() => anonymous.close())
    assert.is(await statusOf(url, '/api/query?path=doc:salary', reader), 200)
    assert.is(await statusOf(url, '/api/state', reader), 403)

    const own = await follow(files, 'own', { tokenFile: join(files.folder, 'token') })
    assert.is(await outcomeOf(own), 'admitted')
    assert.equal(await openPaths(own.url), PUBLIC_PATHS)
    const stranger = await follow(files, 'stranger')
    const token = 'salt' in manifest ? readToken(join(files.folder, 'stranger', 'token')) : undefined
    assert.match(await outcomeOf(stranger, token), 'not listed; run musig access add NAME --peer')
    assert.is(await statusOf(stranger.url, '/api/status'), token ? 401 : 200)
    await addPeer(access, 'audit', (await peerStatus({ ...stranger, token })).key)
    await until('the listed peer has the document', async () => (await peerStatus({ ...stranger, token })).executed > 0)
  })

test('an older cluster serves the clients and peers of 0.10.0, which send no token, and says so', async () => {
  const files = await clusterFiles(1, 'open')
  const url = await start(files)
  assert.match(await (await fetch(`${url}/api/status`)).text(), /"hasOpenReads": ?true/)
  assert.is(await outcomeOf(await follow(files, 'peer')), 'admitted')
})

test('a signer with TLS admits no peer by default, even on loopback, where a proxy may forward to it', async () => {
  const files = await clusterFiles(1, 'tls', '127.0.0.1')
  await start(files)
  const peer = await follow(files, 'peer', { tokenFile: join(files.folder, 'token') })
  assert.match(await outcomeOf(peer), 'musig access add NAME --peer KEY, and start the signer with --access')
})

test('the proof of a token works only with the link key for which it was made', () => {
  const [key, other] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)]
  const headers = proveToken(TOKEN, key)
  assert.not.match(JSON.stringify(headers), TOKEN)
  assert.ok(hasTokenProof(TOKEN, key, headers))
  assert.not.ok(hasTokenProof(TOKEN, other, headers))
  assert.not.ok(hasTokenProof('e'.repeat(64), key, headers))
})

test('a token for a page has the role user, unless another is chosen', async () => {
  const bench = new Bench()
  const file = join(bench.folder, 'access.json')
  const add = (name: string, ...flags: string[]) =>
    bench.here(['access', 'add', name, `--file=${file}`, `--out=${join(bench.folder, name)}`, ...flags])
  try {
    await add('page', '--origin=https://shop.example')
    await add('demo', '--origin=https://demo.example', '--role=submit')
    await add('service')
    assert.equal(
      readAccess(file).tokens.map(({ role }) => role),
      ['user', 'submit', 'submit'],
    )
  } finally {
    bench.remove()
  }
})

test.run()
