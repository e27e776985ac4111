/** A proof spares a client the request for the manifest, but gives evicted signers nothing. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concatAll, toHex } from '../../src/lib/base/bytes.js'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { valueFact } from '../../src/lib/client/reading/request-key.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import type { Manifest } from '../../src/lib/protocol/model/manifest.js'
import { provedDigest } from '../../src/lib/protocol/results/proof.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'

test('only the signers of the latest manifest can confirm it', async () => {
  const cluster = new EpochsFixture(loadCrypto(), 3)
  const { genesis, epochs, crypto } = cluster
  const options = { addresses: ['http://127.0.0.1:1'], manifest: genesis, onCulprit() {} }
  const nodes = new NodeConnections(resolveOptions(options).nodes)
  // No step of this test may need a request.
  nodes.close()
  const verifier = new ResultVerifier(nodes, () => epochs.manifest)
  const facts = [valueFact({ key: 'k', epoch: 0, height: 1, text: '1' })]
  const confirms = async (claimed: Manifest, signing: Manifest) => {
    const proof = { keys: 'link' as const, epoch: claimed.epoch, signers: '07', signature: '', tree: 0 }
    const digest = provedDigest(claimed, proof, facts)
    assert.ok(typeof digest !== 'string', String(digest))
    const signature = toHex(concatAll(cluster.keysOf(signing).map(({ link }) => crypto.ed25519.sign(link, digest))))
    await verifier.verify(nodes.endpointOf(0), facts, { ...proof, signature }, 1).catch(() => {})
    return verifier.isManifestProved
  }
  assert.equal([verifier.isManifestProved, await confirms(genesis, genesis)], [false, true])
  cluster.take({ type: 'replace', publicKey: cluster.evict(0).publicKey, signer: cluster.admit(0).signer })
  const latest = epochs.manifest
  assert.is(await confirms(genesis, genesis), false)
  assert.is(await confirms(latest, genesis), false)
  assert.is(await confirms(latest, latest), true)
})

test.run()
