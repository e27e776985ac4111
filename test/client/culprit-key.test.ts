/** The report of a false response names the signer's key, because its number does not say whose it is. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { toHex } from '../../src/lib/base/bytes.js'
import { present } from '../../src/lib/base/errors.js'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import type { Culprit } from '../../src/lib/client/connections/culprits.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { SmallCluster } from '../protocol/core/small-cluster.js'

test('the warning and the callback name the key of a signer that sent a forged receipt', async () => {
  const { manifest: original } = new SmallCluster({ n: 4 })
  const signers = original.signers.map((signer, index) => ({ ...signer, name: `team-${4 - index}` }))
  const addresses = signers.map((_, index) => `http://127.0.0.1:${index + 1}`)
  const { name, publicKey, message } = await new Promise<Culprit>((onCulprit) => {
    const nodes = new NodeConnections(
      resolveOptions({ addresses, manifest: { ...original, signers }, onCulprit }).nodes,
    )
    nodes.culprits.report(nodes.endpointOf(1), 'a forged receipt')
    nodes.close()
  })
  const key = toHex(present(signers[1], 'a signer').publicKey)
  assert.equal([name, publicKey], ['team-3', key])
  assert.is(message, `signer 1 (team-3, key ${key.slice(0, 8)}) at 127.0.0.1:2 sent a false response: a forged receipt`)
})

test.run()
