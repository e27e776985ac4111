/** Subscriptions at signers that withhold proofs or batches, or that forge cursors. */
// runs in CI
// time limit: 300 s
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { utf8 } from '../../src/lib/base/bytes.js'
import type { ReceivedTransaction } from '../../src/lib/client/subscribing/subscription.js'
import { readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { asError } from '../node/lying-proxy.js'
import { until } from '../until.js'
import { startProxiedCluster } from './proxied-cluster.js'
import { defineSubscriptionTests } from './subscription-forgeries.js'

defineSubscriptionTests(true)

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

test('the receipt of a transaction without keys comes from matching replies', async () => {
  const cluster = await startProxiedCluster('keyless', { machine: 'append/3' })
  try {
    cluster.liar.lies.stream = (text) => {
      const message = JSON.parse(text)
      return [JSON.stringify(message.txId ? { ...message, receipt: { ok: true, result: 'forged' } } : message)]
    }
    const received: ReceivedTransaction[] = []
    await cluster.connect().client.subscribe((result) => received.push(result))
    const keyless = { deps: [], payload: utf8('x'), client: null, nonce: utf8('n'), expiry: null, signature: null }
    const { txId, receipt } = await cluster.writer.submit(keyless)
    await until('the transaction has arrived', () => received.length > 0)
    assert.equal(
      received.map((one) => [one.txId, one.receipt, one.verified]),
      [[txId, receipt, true]],
    )
  } finally {
    await cluster.stop()
  }
})

test('a resumption inside a batch does not skip a transaction without keys that the server omitted', async () => {
  const cluster = await startProxiedCluster('omitted-keyless', { machine: 'append/3' })
  try {
    for (const [run, { deps, isProved }] of [
      { deps: ['k'], isProved: false },
      { deps: ['k'], isProved: true },
      { deps: [], isProved: true },
    ].entries()) {
      cluster.reset()
      let omitted: string | undefined
      cluster.liar.lies.stream = (text) => {
        const message = JSON.parse(text)
        if (message.index === 0) omitted = message.txId
        if (!message.batch) return message.index === 0 ? [] : [text]
        if (!isProved) return [JSON.stringify({ ...message, proof: null })]
        // The client lists the facts of repeated transactions last.
        const renumber = (tree: unknown): unknown =>
          Array.isArray(tree) ? tree.map(renumber) : typeof tree === 'number' ? [0, 3, 1, 2][tree] : tree
        const proof = { ...message.proof, tree: renumber(message.proof.tree) }
        return [JSON.stringify({ ...message, proof, repeated: [{ index: 0, txId: omitted }] })]
      }
      const [first, second] = [[] as ReceivedTransaction[], [] as ReceivedTransaction[]]
      const { client, culprits } = cluster.connect()
      await client.subscribe((result) => first.push(result), { warning: () => {} })
      const fields = { payload: utf8('x'), client: null, expiry: null, signature: null }
      const transactions = [[], deps, ['k']].map((deps, i) => ({ ...fields, deps, nonce: utf8(`${run} ${i}`) }))
      await cluster.writer.submitAll(transactions, { to: 1 })
      await until('the second transaction has arrived', () => first.some(({ index }) => index === 1))
      const before = first.slice(0, first.findIndex(({ index }) => index === 1) + 1)
      // An honest server does the same if it has executed the transaction in another batch.
      assert.equal(culprits, [])
      cluster.reset()
      await cluster.connect().client.subscribe((result) => second.push(result), { after: before.at(-1)?.cursor })
      await until('the last transaction has arrived', () => second.some(({ index }) => index === 2))
      assert.is([...before, ...second].filter(({ index }) => index === 0).length, 1, `run ${run}`)
    }
  } finally {
    await cluster.stop()
  }
})

test('two archive nodes among four signers serve a cursor that the other two have pruned', async () => {
  const cluster = await startProxiedCluster('two-archives', { machine: 'documents/5' }, undefined, 4)
  try {
    const first: ReceivedTransaction[] = []
    await cluster.connect().client.subscribe((result) => first.push(result))
    await cluster.put('archived', 1)
    await until('the subscriber has a cursor', () => first.length > 0)
    const { txId } = await cluster.put('archived', 2)
    for (const pruned of [1, 2, 3]) {
      cluster.reset()
      for (const proxy of cluster.proxies.slice(-pruned)) proxy.lies = { subscribe: () => 410 }
      const [received, warnings] = [[] as ReceivedTransaction[], [] as string[]]
      const options = { after: first[0]?.cursor, warning: ({ message }: Error) => warnings.push(message) }
      await cluster.connect().client.subscribe((result) => received.push(result), options)
      await until('a result or a failed round', () => received.length > 0 || /no node serves/.test(warnings.join()))
      assert.equal(
        received.map((one) => [one.txId, one.verified, one.resultVerified]),
        [pruned === 1 ? [txId, true, undefined] : [txId, false, true]],
        `${pruned} have pruned: ${warnings}`,
      )
    }
    // The server sends no proof, and says that the transaction has no position.
    for (const lie of [{ position: {} }, { position: {}, payload: undefined }]) {
      cluster.reset()
      for (const proxy of cluster.proxies.slice(-2)) proxy.lies = { subscribe: () => 410 }
      cluster.liar.lies.stream = (text) => {
        const { batch: _, ...message } = JSON.parse(text)
        return [JSON.stringify(message.txId ? { ...message, ...lie } : message)]
      }
      const received: ReceivedTransaction[] = []
      await cluster.connect().client.subscribe((result) => received.push(result), { after: first[0]?.cursor })
      await until('a result', () => received.length > 0)
      assert.equal({ ...received[0]?.position }, { 'doc:archived': 2 })
    }
    // Garbage collection has deleted the receipts too, and the archive nodes have no proof.
    cluster.reset()
    for (const { lies } of cluster.proxies.slice(0, 2))
      lies.subscribe = (url) => new URL(url.href.replace('&prove', ''))
    for (const { lies } of cluster.proxies.slice(2)) {
      lies.subscribe = (url) =>
        url.searchParams.get('after') === readCursor(first[0]?.cursor ?? '').reached ? 410 : url
      lies.respond = async (url, forward) =>
        url.pathname.includes(txId) ? asError(await forward(), 404, 'NOT_FOUND') : forward()
    }
    const [received, missed] = [[] as string[], [] as Error[]]
    const options = { after: first[0]?.cursor, missed: (gap: Error) => missed.push(gap), warning() {} }
    await cluster.connect().client.subscribe((result) => received.push(result.txId), options)
    await until('the gap is reported', () => missed.length > 0)
    const later = await cluster.put('archived', 3)
    await until('the subscription continues', () => received.length > 0)
    assert.equal(received, [later.txId])
  } finally {
    await cluster.stop()
  }
})

test.run()
