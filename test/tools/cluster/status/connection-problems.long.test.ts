// runs in CI
/** What commands and the client report about connections, with a signer in this process. */
import { createHash, X509Certificate } from 'node:crypto'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../../src/lib/client/client.js'
import { createApiServer } from '../../../../src/lib/node/api/http-server.js'
import { listen } from '../../../../src/lib/node/process/bind-server.js'
import type { RunningSigner } from '../../../../src/lib/node/signer/running-signer.js'
import { rawPublicKey } from '../../../../src/lib/system/crypto/openssl-ed25519.js'
import type { ClusterStatus } from '../../../../src/lib/tools/cluster/status/collect-status.js'
import { connectionLines, readLinkProblems } from '../../../../src/lib/tools/cluster/status/connection-problems.js'
import { Bench } from '../../../commands/musig.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../../../node/cluster-fixture.js'
import { startSigner } from '../../../node/signers-fixture.js'
import { until } from '../../../until.js'

const bench = new Bench()
const stranger = createApiServer(new URL('https://127.0.0.1'), new Uint8Array(32).fill(9))
let files: ClusterFiles
let signer: RunningSigner
/** The API of signer 0, an address at which nothing listens, and a server with another key. */
let apis: string[]

test.before(async () => {
  files = await clusterFiles(3, 'problems', '127.0.0.1')
  const [own = '', closed = '', foreign = ''] = files.addresses.map((address) => address.replace('http:', 'https:'))
  signer = await startSigner({ configs: files.configs.map((config) => ({ ...config, api: own })) }, 0)
  await listen(stranger, new URL(foreign))
  apis = [own, closed, foreign]
  const addresses = bench.file('api.json', JSON.stringify(apis.map((url, index) => ({ index, url }))))
  const { manifest = '', tokenFile = '' } = files.configs[0] ?? {}
  const flags = ['--manifest', manifest, '--addresses', addresses, '--token-file', tokenFile]
  const { code, stderr } = await bench.here(['cluster', 'connect', 'default', ...flags])
  assert.is(code, 0, stderr)
})
test.after(async () => {
  await signer.stop()
  stranger.close()
  files.remove()
  bench.remove()
})

test('the status says why signers cannot be reached, and why a signer has no links', async () => {
  const status = async (): Promise<ClusterStatus> =>
    JSON.parse((await bench.here(['cluster', 'status', '--json'])).stdout)
  await until('both links to fail', async () => (await status()).signers[0]?.linkProblems.length === 2)
  const { signers } = await status()
  const reason = 'connection refused (ECONNREFUSED)'
  assert.equal(
    signers[0]?.linkProblems,
    [1, 2].map((signer) => ({ signer, reason })),
  )
  assert.equal([signers[0]?.unreachable, signers[1]?.unreachable], [null, reason])
  const { stdout } = await bench.here(['cluster', 'status'])
  assert.match(
    stdout,
    /^cannot reach signer 2 at 127\.0\.0\.1:\d+: TLS refused: the key does not belong to the signer/m,
  )
  assert.match(stdout, `signer 0 reports no link to signer 1: ${reason}`)
})

test('the error of a read or a write names the reason for each signer', async () => {
  const [own = '', closed = ''] = apis
  const client = new Client({ addresses: [closed, own, closed], manifest: files.manifest, token: TOKEN })
  try {
    for (const request of [() => client.status(), () => client.submit(putDocument(files.manifest, 'a', 1))]) {
      const message = await request().then(String, String)
      assert.match(message, /\[signer [02], signer [02]: connection refused/)
      assert.match(message, '[signer 1: TLS refused: the key does not belong to the signer')
    }
  } finally {
    client.close()
  }
})

test('the error of a subscription explains a failed connection', async () => {
  const client = new Client({ addresses: apis.slice(1, 2), manifest: files.manifest, token: TOKEN })
  const message = await client.subscribe(() => {}).then(String, String)
  client.close()
  assert.match(message, 'connection refused (ECONNREFUSED)')
})

test('tls-certificate prints the certificate and pin of the key in the manifest, and no other', async () => {
  const command = ['cluster', 'tls-certificate', '--signers']
  const { publicKey } = new X509Certificate((await bench.here([...command, '0'])).stdout)
  assert.equal(rawPublicKey(publicKey), files.manifest.signers[0]?.linkKey)
  const digest = createHash('sha256').update(publicKey.export({ format: 'der', type: 'spki' }))
  const pin = `sha256//${digest.digest('base64')}`
  assert.is((await bench.here([...command, '0', '--pin'])).stdout, `${pin}\n`)
  assert.is(JSON.parse((await bench.here([...command, '0', '--json'])).stdout).signers[0].pin, pin)
  for (const [signers, code] of [
    ['0,1', 'UNREACHABLE'],
    ['2', 'CHECK_FAILED'],
    ['3', 'BAD_INPUT'],
  ] as const)
    assert.is(JSON.parse((await bench.here([...command, signers, '--json'])).stdout).error.code, code)
})

test('link problems of a Byzantine node are dropped or made harmless', () => {
  const indexes = new Map([[0, 4]])
  assert.equal(readLinkProblems('text', indexes), [])
  const reported = [null, 7, { signer: 1, reason: 'x' }, { signer: 0, reason: {} }, { signer: 0, reason: 'a\nb' }]
  assert.equal(readLinkProblems([...reported, ...reported], indexes), [{ signer: 4, reason: 'a\ufffdb' }])
})

test('nodes with the same reason share a line, and a signer that is known to be down gets none', () => {
  const linkProblems = [2, 3].map((signer) => ({ signer, reason: 'timeout' }))
  const signers = ['no quorum', 'no quorum', 'silent', 'down'].map((state, index) => ({
    ...{ index, state, url: 'https://a.example', unreachable: null },
    linkProblems: index < 2 ? linkProblems : [],
  }))
  assert.equal(connectionLines({ signers, peers: signers.slice(0, 1) }), [
    'signers 0-1 report no link to signer 2: timeout',
    'peer 0 reports no link to signer 2: timeout',
  ])
})

test.run()
