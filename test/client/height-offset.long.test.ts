/** Under retention, a subscriber recognizes the first batch on a key without witnesses. */
// runs in CI
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../src/lib/client/client.js'
import type { ReceivedTransaction } from '../../src/lib/client/subscribing/subscription.js'
import { LyingProxy, withDocument } from '../node/lying-proxy.js'
import { RetentionCluster } from '../node/retention-fixture.js'
import { until } from '../until.js'

test('a new key needs no witnesses after the key logs have restarted, whatever offset one signer claims', async () => {
  const cluster = await RetentionCluster.create(3, 15)
  const { addresses, manifest } = cluster.files
  const proxies = await Promise.all(addresses.map((address) => LyingProxy.start(address)))
  const client = new Client({ addresses: proxies.map(({ url }) => url), manifest })
  try {
    await Promise.all([0, 1, 2].map((index) => cluster.start(index)))
    await cluster.submit(0, 'old')
    const { epoch: first } = await cluster.status(0)
    for (const index of [0, 1, 2]) await cluster.until(index, 'has renewed', ({ epoch }) => epoch > first)
    const received: ReceivedTransaction[] = []
    await client.subscribe((result) => received.push(result))
    for (const [i, proxy] of proxies.entries())
      if (i > 0) proxy.lies.stream = () => []
      else
        proxy.lies.respond = async (_, forward) =>
          withDocument(await forward(), (all: object) => ({ ...all, heightOffset: 999 }))
    const { position } = await cluster.submit(0, 'new')
    assert.ok((position['new'] ?? 0) > 1)
    await until('the transaction has arrived', () => received.length > 0)
    assert.equal([received[0]?.position, received[0]?.verified], [position, true])
  } finally {
    client.close()
    for (const proxy of proxies) proxy.close()
    await cluster.end()
  }
})

test.run()
