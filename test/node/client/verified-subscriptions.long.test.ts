/** A signer that withholds one batch from a subscriber, while it sends all the others. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../until.js'
import { startProxiedCluster } from './proxied-cluster.js'

test('a withheld batch arrives from another signer, although the stream never pauses', async () => {
  const cluster = await startProxiedCluster('withheld-batch', { machine: 'documents/5' })
  try {
    let withheld: string | undefined
    cluster.liar.lies.stream = (text) => {
      const { batchId, batch } = JSON.parse(text)
      withheld ??= batchId
      return withheld !== undefined && (batchId ?? batch?.batchId) === withheld ? [] : [text]
    }
    const received: string[] = []
    await cluster.connect().client.subscribe(({ txId }) => received.push(txId))
    const written = [(await cluster.put('withheld', 0)).txId]
    const hasArrived = async () => {
      written.push((await cluster.put('busy', written.length)).txId)
      return received.includes(written[0] ?? '')
    }
    await until('the withheld transaction has arrived', hasArrived, 30_000, 100)
    await until('all transactions have arrived', () => received.length >= written.length)
    assert.equal(received.toSorted(), written.toSorted())
  } finally {
    await cluster.stop()
  }
})

test.run()
