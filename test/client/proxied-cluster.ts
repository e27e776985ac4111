/** A cluster in the test's process whose clients reach every signer through a `LyingProxy`. */

import { Client, type ClientOptions } from '../../src/lib/client/client.js'
import type { Json } from '../../src/lib/protocol/machines/deterministic-json.js'
import type { ManifestContent } from '../../src/lib/protocol/model/manifest.js'
import { type ClusterFiles, clusterFiles, putDocument, TOKEN } from '../node/cluster-fixture.js'
import { LyingProxy } from '../node/lying-proxy.js'
import { startSigner } from '../node/signers-fixture.js'
import { waitAtNode } from '../wait-at-node.js'
import { webSocketFor } from './transport.js'

export type ProxiedCluster = Awaited<ReturnType<typeof startProxiedCluster>>

/** Starts `n` signers, of which a majority must agree. Clients begin with signer 0, the `liar`. */
export async function startProxiedCluster(
  name: string,
  settings: Partial<ManifestContent>,
  prepare = (_: ClusterFiles) => {},
  n = 3,
) {
  const files = await clusterFiles(n, name, undefined, 0, settings)
  prepare(files)
  const { manifest, addresses } = files
  const signers = await Promise.all(addresses.map((_, index) => startSigner(files, index)))
  const proxies = await Promise.all(addresses.map((address) => LyingProxy.start(address)))
  const writer = new Client({ addresses, token: TOKEN, verify: false })
  const clients: Client[] = []
  /** Returns a verifying client, and the messages with which it has reported culprits. */
  const connect = (options: Partial<ClientOptions> = {}) => {
    const culprits: string[] = []
    const onCulprit = ({ message }: { message: string }) => culprits.push(message)
    const client = new Client({
      addresses: proxies.map(({ url }) => url),
      manifest,
      token: TOKEN,
      onCulprit,
      webSocket: webSocketFor('service'),
      ...options,
    })
    clients.push(client)
    return { client, culprits }
  }
  const reset = () => {
    for (const client of clients.splice(0)) client.close()
    for (const proxy of proxies) proxy.reset()
  }
  return {
    files,
    proxies,
    liar: proxies[0] as LyingProxy,
    writer,
    connect,
    reset,
    /** Writes a document behind the proxies, and waits until all signers have executed that. */
    async put(id: string, content: Json) {
      const result = await writer.submit(putDocument(manifest, id, content), { to: 1, timeoutMs: 60_000 })
      await Promise.all(addresses.map((_, from) => waitAtNode(writer, result.txId, from)))
      return result
    },
    async stop() {
      reset()
      writer.close()
      for (const proxy of proxies) proxy.close()
      await Promise.all(signers.map((signer) => signer.stop()))
      files.remove()
    },
  }
}
