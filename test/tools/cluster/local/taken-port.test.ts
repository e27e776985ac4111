/** Another program takes a port after a new cluster has chosen it, and before a node binds it. */
// runs in CI
import { once } from 'node:events'
import { createServer, type Server } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ClusterFolder, portOf } from '../../../../src/lib/tools/cluster/cluster-folder.js'
import type { RequestedSettings } from '../../../../src/lib/tools/cluster/local/create-cluster.js'
import { startCluster, type UpResult } from '../../../../src/lib/tools/cluster/local/start-cluster.js'
import { stopCluster } from '../../../../src/lib/tools/cluster/local/stop-cluster.js'
import { Bench } from '../../../commands/musig.js'
import { freePorts } from '../../../free-ports.js'

const bench = new Bench()
const folder = new ClusterFolder(bench.home, 'default')
const servers: Server[] = []
const warnings: string[] = []

function take(url = ''): Server {
  const server = createServer((socket) => socket.destroy()).listen(portOf(url), '127.0.0.1')
  servers.push(server)
  return server
}

function startWithTakenPorts(wanted: RequestedSettings): Promise<UpResult> {
  const options = { home: bench.home, name: 'default', wanted, signal: new AbortController().signal }
  return startCluster(
    { ...options, warn: (line) => warnings.push(line), endGenesisEpoch: async () => {} },
    async ([prepare, ...steps]) => {
      await prepare?.run(() => {})
      const { signers, peers } = folder.read()
      await once(take(signers[1]?.url), 'listening')
      // The step of the peers reports this after it has checked their ports.
      for (const { title, run } of steps)
        await run((detail) => title.startsWith('Peers') && detail.endsWith('to start') && take(peers[0]?.url))
    },
  )
}

test.after.each(async () => {
  for (const server of servers.splice(0)) server.close()
  await stopCluster(bench.home, 'default', { purge: true })
})
test.after(() => bench.remove())

test('a signer and a peer move to other ports', async () => {
  const { started, startedPeers } = await startWithTakenPorts({ n: 2, pack: 2, peers: 1 })
  assert.equal([started, startedPeers], [2, 1])
  assert.equal(warnings.join().match(/\w+ \d(?= now listens)/g), ['signer 1', 'peer 0'])
})

test('a port that the user has chosen is not replaced', async () => {
  const [basePort] = await freePorts(2)
  assert.match(await startWithTakenPorts({ n: 2, pack: 2, basePort }).then(String, String), /in use/)
})

test.run()
