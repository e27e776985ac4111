// runs in CI
/** Byzantine signers replay the valid proof of an old value to `Client.proveValues` (CLIENT-3, READ-10). */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { ProofFileFetcher } from '../../src/lib/client/reading/fetch-proof-file.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { afterTest, cleanUp } from '../node/subscription-fixture.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'
import { valuesFile } from '../protocol/results/proof-file-fixture.js'

const KEYS = ['acct:zoë', 'acct:nobody'] as const
const [OLD, NEW] = [3, 4]

test.after.each(cleanUp)

/** Starts a server for each genesis signer, which proves the first key at this height. Old ones come first. */
async function connect(cluster: EpochsFixture, heights: readonly number[]) {
  const start = async (height: number) => {
    const body = JSON.stringify(valuesFile(cluster, height))
    const headers = { 'content-type': 'application/json', 'musig-capabilities': 'result-proofs' }
    const server = createServer((_, response) => {
      setTimeout(() => response.writeHead(200, headers).end(body), height === OLD ? 0 : 200)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    afterTest(() => server.close().closeAllConnections())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const { genesis } = cluster
  const addresses = await Promise.all(heights.map(start))
  const nodes = new NodeConnections(resolveOptions({ addresses, manifest: genesis }).nodes)
  afterTest(() => nodes.close())
  const verifier = new ResultVerifier(nodes, () => genesis)
  const provedHeight = (from?: number) =>
    new ProofFileFetcher(nodes, verifier, genesis, { from })
      .ofValues(KEYS)
      .then((file) => file.type === 'values' && file.values[0]?.height, String)
  return { verifier, provedHeight }
}

for (const evicts of [false, true])
  test(`two of four signers cannot pass off an old value${evicts ? ' after one of them was evicted' : ''}`, async () => {
    const cluster = new EpochsFixture(loadCrypto(), 4)
    if (evicts) cluster.take(cluster.evict(0))
    const { provedHeight } = await connect(cluster, [OLD, OLD, NEW, NEW])
    assert.is(await provedHeight(), NEW)
  })

for (const others of [0, 65_536])
  test(`a named node cannot go back on a key that was seen before ${others} others`, async () => {
    const { verifier, provedHeight } = await connect(new EpochsFixture(loadCrypto(), 3), [OLD, NEW, NEW])
    assert.is(await provedHeight(1), NEW)
    for (let i = 0; i < others; i++) verifier.heights.record(`other${i}`, { epoch: 0, height: 9 })
    assert.match(String(await provedHeight(0)), 'has seen a later one')
    assert.is(await provedHeight(1), NEW)
  })

test.run()
