// runs in CI
/** A client learns of an eviction, and must count replies and threshold under the same manifest (CLIENT-3). */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type ServerOptions, WebSocketServer } from 'ws'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { Subscription } from '../../src/lib/client/subscribing/subscription.js'
import { SubscriptionProgress } from '../../src/lib/client/subscribing/subscription-progress.js'
import { Witnesses } from '../../src/lib/client/subscribing/subscription-witnesses.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import { SignerPoll } from '../../src/lib/client/verifying/signer-poll.js'
import type { ClientResult } from '../../src/lib/client/verifying/verify-results.js'
import { readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { chainBetween } from '../../src/lib/protocol/model/reconfiguration-chain.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { afterTest, cleanUp } from '../node/subscription-fixture.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'

test.after.each(cleanUp)

/** Starts a server for each signer, which rejects subscriptions with this status. 410 means “pruned”. */
async function connect(statuses: readonly number[], onRequest = (_: EpochsFixture) => {}) {
  const cluster = new EpochsFixture(loadCrypto(), statuses.length)
  const start = async (status: number) => {
    const verifyClient: ServerOptions['verifyClient'] = (_, done) => {
      onRequest(cluster)
      done(false, status)
    }
    const server = new WebSocketServer({ host: '127.0.0.1', port: 0, verifyClient })
    await once(server, 'listening')
    afterTest(() => server.close())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const addresses = await Promise.all(statuses.map(start))
  const nodes = new NodeConnections(resolveOptions({ addresses, manifest: cluster.genesis }).nodes)
  afterTest(() => nodes.close())
  return { cluster, nodes, verifier: new ResultVerifier(nodes, () => cluster.epochs.manifest) }
}

for (const [name, evicted, isKept] of [
  ['two of four signers cannot take away a cursor', undefined, true],
  ['an evicted signer cannot help to take away a cursor', 0, true],
  ['two of three current signers can reject a cursor', 3, false],
] as const)
  test(name, async () => {
    let requests = 0
    const { cluster, nodes, verifier } = await connect([410, 410, 503, 503], () => void requests++)
    if (evicted !== undefined) cluster.take(cluster.evict(evicted))
    const [options, verification] = [
      { after: '0-9', missed() {} },
      { nodes, verifier, isPinned: false },
    ]
    const subscription = new Subscription(nodes.order(), () => {}, options, { prunedPatienceMs: 0 }, verification)
    await subscription.opened.catch(() => {})
    // A subscription that gives up its cursor tries all four nodes again.
    assert.is(requests, isKept ? 4 : 8)
  })

test('signers that only the cluster file lists can reject a cursor before their chain arrives', async () => {
  const cluster = new EpochsFixture(loadCrypto(), 4)
  for (const i of [0, 1])
    cluster.take({ type: 'replace', publicKey: cluster.evict(i).publicKey, signer: cluster.admit(i).signer })
  const { genesis, epochs } = cluster
  const chain = JSON.stringify({ reconfigurations: chainBetween(epochs, 0, 2) })
  let requests = 0
  const start = async () => {
    const server = createServer((_, response) => {
      setTimeout(() => response.writeHead(200, { 'content-type': 'application/json' }).end(chain), 200)
    })
    new WebSocketServer({ server, verifyClient: (_, done) => done(false, ++requests > 4 ? 503 : 410) })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    afterTest(() => server.close().closeAllConnections())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }
  const addresses = await Promise.all(epochs.manifest.signers.map(start))
  const nodes = new NodeConnections(resolveOptions({ addresses, manifest: epochs.manifest }).nodes)
  afterTest(() => nodes.close())
  const verifier = new ResultVerifier(
    nodes,
    () => genesis,
    () => epochs.manifest,
  )
  const options = { after: '0-9', missed() {} }
  const subscription = new Subscription(nodes.order(), () => {}, options, {}, { nodes, verifier, isPinned: false })
  await subscription.opened.catch(() => {})
  assert.is(requests, 8)
})

for (const [name, evicted, expected] of [
  ['two of six signers cannot say that a cursor is pruned', [], 'unavailable'],
  ['witnesses that are evicted meanwhile cannot say that a cursor is pruned', [1, 2], 'unavailable'],
  ['two of four current signers can say that a cursor is pruned', [4, 5], 'pruned'],
] as const)
  test(name, async () => {
    const { nodes, verifier } = await connect([503, 410, 410, 503, 503, 503], (cluster) => {
      if (cluster.epochs.manifest.epoch === 0) for (const signer of evicted) cluster.take(cluster.evict(signer))
    })
    const progress = new SubscriptionProgress()
    const witnesses = new Witnesses({ nodes, verifier, server: nodes.endpointOf(0), progress, patienceMs: 4_000 })
    afterTest(() => witnesses.close())
    assert.is((await witnesses.confirmStart(readCursor('0-9'))).type, expected)
  })

for (const [name, evicted, down, expected] of [
  ['a poll asks another signer if one is down', undefined, [2], true],
  ['a poll asks another signer if one that has replied is evicted', 0, [2], true],
  ['a poll ends once an eviction makes its replies enough', 2, [2, 3], true],
  ['a poll does not count the reply of an evicted signer', 0, [2, 3], undefined],
] as const)
  test(name, async () => {
    const { cluster, nodes, verifier } = await connect([503, 503, 503, 503])
    const fields = { txId: 'a'.repeat(64), batchId: null, index: null, position: {}, receipt: { ok: true } }
    const result = { ...fields, status: 'executed', verified: false } as ClientResult
    const poll = new SignerPoll(
      { nodes, verifier },
      {
        ask: async ({ node }) => {
          if (node === 2) await new Promise(setImmediate)
          if (node === 2 && evicted !== undefined) cluster.take(cluster.evict(evicted))
          return down.some((signer) => signer === node) ? new Error('it is down') : result
        },
        signers: nodes.order(),
        deadline: performance.now() + 3_000,
        patienceMs: 500,
        shouldRetry: () => false,
        isEnough: () => false,
      },
    )
    const outcome = await poll.run(Promise.resolve([result, nodes.endpointOf(0)]), performance.now())
    assert.is(outcome?.verified, expected)
  })

test.run()
