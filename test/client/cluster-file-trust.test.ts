// runs in CI
/** A client that trusts the genesis manifest, with a cluster file that is later or forged (CLIENT-18). */
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { bitmapOf } from '../../src/lib/base/bitmap.js'
import { toHex } from '../../src/lib/base/bytes.js'
import { Client } from '../../src/lib/client/client.js'
import type { Endpoint } from '../../src/lib/client/connections/endpoints.js'
import type { NodeConnections, NodeRequest } from '../../src/lib/client/connections/node-connections.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import { type Manifest, makeManifest, manifestToJson, signerEntry } from '../../src/lib/protocol/model/manifest.js'
import { manifestOfEpoch } from '../../src/lib/protocol/model/reconfiguration.js'
import { chainBetween } from '../../src/lib/protocol/model/reconfiguration-chain.js'
import { leafHashes } from '../../src/lib/protocol/results/facts.js'
import { resultsDigest } from '../../src/lib/protocol/results/proof.js'
import type { SecretKeys } from '../../src/lib/simulator/signer-keys.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { tlsOptionsFor } from '../../src/lib/system/tls/link-agent.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'

const crypto = loadCrypto()
const TX_ID = 'a'.repeat(64)
const EXECUTED = { txId: TX_ID, status: 'executed', batchId: null, index: null, position: {}, receipt: { ok: true } }
const KEYLESS = {
  deps: [],
  payload: Uint8Array.of(1),
  client: null,
  nonce: Uint8Array.of(1),
  expiry: null,
  signature: null,
}

/** Two of three signers were replaced. */
const cluster = new EpochsFixture(crypto, 3)
for (const i of [0, 1])
  cluster.take({ type: 'replace', publicKey: cluster.evict(i).publicKey, signer: cluster.admit(i).signer })
const { genesis, epochs } = cluster
const CHAIN = chainBetween(epochs, 0, 2)

const cleanUps: (() => void)[] = []
test.after.each(() => {
  for (const cleanUp of cleanUps.splice(0)) cleanUp()
})

/** What the servers behind a cluster file hold and say. */
interface Servers {
  listed: Manifest
  keys?: SecretKeys[]
  chain?: unknown[]
  /** The error code with which each server responds to a lookup. */
  lookupErrors?: string[]
}

/** Starts a server without proofs for each listed signer, and returns a client of their file. */
async function connect({ listed, keys = cluster.keysOf(listed), chain = CHAIN, lookupErrors }: Servers) {
  const respond = (signer: number, method: string | undefined, path: string): [number, object] => {
    const code = lookupErrors?.[signer]
    if (code) return [code === 'REJECTED' ? 422 : 404, { error: { code, message: 'no', definite: true } }]
    if (method === 'POST') return [422, { error: { code: 'REJECTED', message: 'refused', definite: true } }]
    if (path.startsWith('/api/reconfigurations')) return [200, { reconfigurations: chain }]
    return [200, path.startsWith('/api/transactions') ? EXECUTED : { status: 'ready', value: 7 }]
  }
  const servers: Server[] = keys.map(({ link }, signer) =>
    createServer(tlsOptionsFor(link), ({ method, url = '' }, response) => {
      const [status, document] = respond(signer, method, url)
      response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(document))
    }),
  )
  await Promise.all(servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening')))
  const signers = listed.signers.map(({ publicKey }, i) => ({
    publicKey: toHex(publicKey),
    url: `https://127.0.0.1:${((servers[i] as Server).address() as AddressInfo).port}`,
  }))
  const folder = mkdtempSync(join(tmpdir(), 'musig-test-'))
  const clusterFile = join(folder, 'cluster.json')
  writeFileSync(join(folder, 'manifest.json'), JSON.stringify(manifestToJson(listed)))
  writeFileSync(clusterFile, JSON.stringify({ signers, manifest: 'manifest.json', epochs: [] }))
  const client = new Client({ clusterFile, manifest: genesis, token: 'token' })
  cleanUps.push(() => {
    client.close()
    for (const server of servers) server.close().closeAllConnections()
    rmSync(folder, { recursive: true })
  })
  return client
}

/** Returns how a read, a lookup and a write end, each as the first call of a new client. */
function outcomesWith(servers: Servers): Promise<unknown[]> {
  const calls: ((client: Client) => Promise<{ verified: boolean }>)[] = [
    (client) => client.read('a/listing/of/keys'),
    (client) => client.wait(TX_ID),
    (client) => client.submit(KEYLESS),
  ]
  return Promise.all(
    calls.map(async (call) =>
      call(await connect(servers)).then(
        ({ verified }) => verified,
        ({ code }) => code,
      ),
    ),
  )
}

const errorOf = (call: Promise<unknown>) => call.catch(({ code, definite }) => [code, definite])

const [VERIFIED, UNVERIFIED] = [
  [true, true, 'REJECTED'],
  ['CHECK_FAILED', 'TIMED_OUT', 'TIMED_OUT'],
]

test('the replies of new signers count if a chain leads to the manifest of the file', async () => {
  assert.equal(await outcomesWith({ listed: epochs.manifest }), VERIFIED)
})

test('they do not count if the chain is not approved, or leads to another manifest', async () => {
  const [first, second] = CHAIN as { approvals: unknown }[]
  const chain = [first, { ...second, approvals: first?.approvals }]
  assert.equal(await outcomesWith({ listed: epochs.manifest, chain }), UNVERIFIED)
  assert.equal(await outcomesWith({ listed: makeManifest({ ...epochs.manifest, name: 'forged' }) }), UNVERIFIED)
})

test('a file cannot give the trusted signers other link keys', async () => {
  const keys = cluster.keysOf(genesis).map(({ bls }, i) => ({ bls, link: new Uint8Array(32).fill(i + 1) }))
  const signers = genesis.signers.map((signer, i) => {
    const { bls, link } = keys[i] as SecretKeys
    return { ...signer, linkKey: signerEntry(crypto, bls, link, signer.name).linkKey }
  })
  assert.equal(await outcomesWith({ listed: genesis }), VERIFIED)
  assert.equal(await outcomesWith({ listed: makeManifest({ ...genesis, signers }), keys }), UNVERIFIED)
})

test('one signer cannot end a lookup with a definite rejection (CLIENT-19)', async () => {
  const client = await connect({ listed: genesis, lookupErrors: ['REJECTED', 'NOT_FOUND', 'NOT_FOUND'] })
  for (const lookup of [client.wait(TX_ID), client.show(TX_ID), client.wait(TX_ID, { from: 0 })].map(errorOf))
    assert.equal(await lookup, ['REJECTED', false])
})

test('a file with a future epoch cannot lead back to signers that a proof has shown to be replaced', async () => {
  const retained = new EpochsFixture(crypto, 3, 60)
  retained.take({ type: 'replace', publicKey: retained.evict(0).publicKey, signer: retained.admit(0).signer })
  const { manifest } = retained.epochs
  const forged = manifestOfEpoch([retained.genesis], 1_000_000)
  const fact = { type: 'value', epoch: 1, key: 'a', height: 0, valueHash: null } as const
  const digest = resultsDigest(manifest, 1, leafHashes([fact])[0] as string)
  const shares = retained.secretKeysOf(manifest).map((key) => crypto.bls.sign(key, digest))
  const proof = {
    epoch: 1,
    signers: toHex(bitmapOf(3, [0, 1, 2])),
    signature: toHex(crypto.bls.aggregate(shares) as Uint8Array),
    tree: 0,
  }
  const [honest, liar] = [{ name: 'honest' }, { name: 'liar' }] as [Endpoint, Endpoint]
  const request = async ({ order }: NodeRequest) => {
    if (order[0] === honest) return { reconfigurations: chainBetween(retained.epochs, 0, 1) }
    await proved
    return { reconfigurations: [] }
  }
  const nodes = { order: () => [liar], request } as unknown as NodeConnections
  const verifier = new ResultVerifier(
    nodes,
    () => retained.genesis,
    () => forged,
  )
  const proved = verifier.verify(honest, [fact], proof, 60_000)
  await Promise.all([proved, verifier.followClusterFile()])
  assert.is(verifier.manifest.manifestId, manifest.manifestId)
})

test.run()
