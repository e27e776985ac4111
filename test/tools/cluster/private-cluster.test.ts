// runs in CI
/** The commands bring the token to a new local cluster, and a stored one requires it on request. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { readToken } from '../../../src/lib/client/platform/cluster-file.js'
import { ClusterFolder } from '../../../src/lib/tools/cluster/cluster-folder.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { unpackStoredCluster } from '../../stored-clusters.js'
import { fetchWithToken } from './fetch-with-token.js'

async function statusCodes(home: string, name = 'default'): Promise<number[][]> {
  const { signers, peers } = new ClusterFolder(home, name).read()
  const urls = [signers[0], peers[0]].map((node) => `${node?.url}/api/status?brief`)
  return Promise.all(
    urls.map(async (url) => [(await fetch(url)).status, (await fetchWithToken(home, url, name)).status]),
  )
}

const PRIVATE = [
  [401, 200],
  [401, 200],
]

test('a new cluster and its peer serve only the holder of the token', async () => {
  const cluster = new LiveCluster()
  try {
    await cluster.good(['cluster', 'up', '-n', '1', '--peers', '1'])
    assert.equal(await statusCodes(cluster.home), PRIVATE)
    assert.is(new ClusterFolder(cluster.home, 'default').read().peers[0]?.confirm, 1, 'the peer asks f + 1 signers')
    assert.not.match((await cluster.good(['cluster', 'status'])).stdout, '--require-token')
  } finally {
    await cluster.end()
  }
})

/** Runs `work` while `serve` has a port, and returns all that has arrived there. */
async function receivedAt(port: number, serve: (socket: Socket) => void, work: (port: number) => Promise<void>) {
  let received = ''
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}))
    serve(socket.on('data', (data) => (received += data)))
  }).listen(port, '127.0.0.1')
  await once(server, 'listening')
  try {
    await work((server.address() as AddressInfo).port)
  } finally {
    for (const socket of sockets) socket.destroy()
    await once(server.close(), 'close')
  }
  return received
}

test('another program at a node’s port gets no request, even if it relays to a node', async () => {
  const cluster = new LiveCluster()
  const folder = new ClusterFolder(cluster.home, 'default')
  const useClient = async () => {
    for (const webSocket of [false, true]) {
      const client = new Client({ clusterFile: folder.file, webSocket })
      const outcomes = await Promise.allSettled([client.query('salary'), client.subscribe(() => {})])
      client.close()
      for (const outcome of outcomes) assert.match(String('reason' in outcome && outcome.reason), 'does not know')
    }
  }
  try {
    await cluster.good(['cluster', 'up', '-n', '1'])
    const record = folder.read()
    const token = readToken(folder.resolve('token'))
    const port = Number(new URL(String(record.signers[0]?.url)).port)
    const relay = (socket: Socket) => socket.pipe(connect(port, '127.0.0.1').on('error', () => {})).pipe(socket)
    const relayed = await receivedAt(0, relay, async (other) => {
      const signers = record.signers.map((signer) => ({ ...signer, url: `http://127.0.0.1:${other}` }))
      await folder.write({ ...record, signers })
      await useClient().finally(() => folder.write(record))
    })
    await cluster.good(['cluster', 'down'])
    const agree = (socket: Socket) => socket.on('data', () => socket.write('HTTP/1.1 204 No Content\r\n\r\n'))
    const direct = await receivedAt(port, agree, async () => {
      await cluster.musig(['query', 'salary'])
      await useClient()
    })
    for (const received of [relayed, direct]) assert.not.match(received, new RegExp(`${token}|salary|bearer`, 'i'))
  } finally {
    await cluster.end()
  }
})

test('a stored cluster keeps its open reads, and its status names the step that ends them', async () => {
  const cluster = new LiveCluster()
  const run = (...words: string[]) => cluster.good(['cluster', ...words, '--cluster', 'guarded'])
  unpackStoredCluster(10, 'guarded', join(cluster.home, 'clusters'))
  try {
    await run('up', '--peers', '1')
    assert.equal((await statusCodes(cluster.home, 'guarded')).flat(), [200, 200, 200, 200])
    assert.match((await run('status')).stdout, '--require-token')
    await run('down')
    await run('up', '--require-token')
    assert.equal(await statusCodes(cluster.home, 'guarded'), PRIVATE)
    assert.not.match((await run('status')).stdout, '--require-token')
  } finally {
    await run('rm')
    cluster.remove()
  }
})

test.run()
