/** A client follows signers to other addresses, and each credential stays with its signer. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { formatToken } from '../../src/lib/protocol/contract/credentials.js'

const bytesOf = (value: number) => new Uint8Array(32).fill(value)
const listOf = (ports: number[], publicKeys = ['aa', 'bb']) => ({
  addresses: ports.map((port) => `http://127.0.0.1:${port}`),
  publicKeys,
  linkKeys: [bytesOf(1), bytesOf(2)],
})

test('endpoints that are in use follow two signers that swap ports, but not other signers', () => {
  let list = listOf([7001, 7002])
  const nodes = new NodeConnections({ ...list, token: formatToken(bytesOf(3)), latest: () => list })
  const held = nodes.order()
  const [first, second] = held.map(({ writeToken }) => writeToken)
  assert.is.not(first, second)
  for (list of [listOf([7002, 7001]), listOf([7003, 7004], ['cc', 'dd'])]) {
    nodes.order()
    assert.equal(Object.fromEntries(held.map(({ url, writeToken }) => [url.port, writeToken])), {
      7002: first,
      7001: second,
    })
  }
  nodes.close()
})

test.run()
