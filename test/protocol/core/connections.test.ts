import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ConnectionMap, Connections } from '../../../src/lib/protocol/core/connections.js'

function filled() {
  const connections = new Connections()
  const [open, latest] = [new ConnectionMap(connections, 'open'), new ConnectionMap(connections, 'latest')]
  for (const signer of [1, 2]) {
    connections.replace(signer)
    open.set(signer, `open ${signer}`)
    latest.set(signer, `latest ${signer}`)
  }
  return { connections, values: () => [...open.values(), ...latest.values()] }
}

test('closing a connection ends only the entries that need it to be open', () => {
  const { connections, values } = filled()
  connections.close(1)
  assert.equal(values(), ['open 2', 'latest 1', 'latest 2'])
})

test('a new connection replaces all entries of its signer, even if the old one never closed', () => {
  const { connections, values } = filled()
  connections.replace(1)
  assert.equal(values(), ['open 2', 'latest 2'])
})

test.run()
