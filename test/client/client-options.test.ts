/** A client explains options that it cannot use, and shows its token only to the nodes that need it. */
import assert from 'node:assert/strict'
import { test } from 'uvu'
import { Client } from '../../src/lib/client/client.js'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { newToken } from '../../src/lib/node/api/access/token-digests.js'
import { manifestToJson } from '../../src/lib/protocol/model/manifest.js'
import { SmallCluster } from '../protocol/core/small-cluster.js'

const { manifest } = new SmallCluster({ n: 1 })
const url = 'http://127.0.0.1:1'

test('the JSON of manifest.json or api.json is refused with the way out', () => {
  assert.throws(() => new Client({ addresses: [url], manifest: manifestToJson(manifest) as never }), {
    code: 'BAD_INPUT',
    message: /readManifest/,
  })
  assert.throws(() => new Client({ addresses: [{ index: 0, url } as never], manifest }), {
    code: 'BAD_INPUT',
    message: /“url” of the entry/,
  })
})

test('a client without a manifest must be told not to verify', () => {
  assert.throws(() => new Client({ addresses: [url] }), {
    code: 'BAD_INPUT',
    message: /“manifest”, or “verify: false”/,
  })
  new Client({ addresses: [url], verify: false }).close()
})

test('a peer gets a token only if the signers get it too, and not merely their credentials', () => {
  const tokenAtPeer = (token: string) => {
    const nodes = new NodeConnections(resolveOptions({ addresses: [url], peers: [url], manifest, token }).nodes)
    nodes.close()
    return nodes.endpointOf({ peer: 0 }).readToken
  }
  assert.equal(tokenAtPeer(newToken().token), undefined)
  const ofLocalCluster = 'ab'.repeat(32)
  assert.equal(tokenAtPeer(ofLocalCluster), ofLocalCluster)
})

test.run()
