// runs in CI
/** A Byzantine server and a Byzantine witness forge a cursor while the client learns of an eviction (CLIENT-3). */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { type WebSocket, WebSocketServer } from 'ws'
import { resolveOptions } from '../../src/lib/client/client-options.js'
import { NodeConnections } from '../../src/lib/client/connections/node-connections.js'
import { SubscriptionProgress } from '../../src/lib/client/subscribing/subscription-progress.js'
import { Witnesses } from '../../src/lib/client/subscribing/subscription-witnesses.js'
import { ResultVerifier } from '../../src/lib/client/verifying/result-verifier.js'
import { readCursor } from '../../src/lib/protocol/contract/cursor.js'
import { loadCrypto } from '../../src/lib/system/crypto/load-crypto.js'
import { afterTest, cleanUp } from '../node/subscription-fixture.js'
import { EpochsFixture } from '../protocol/model/epochs-fixture.js'

const claim = { ...readCursor('0-9'), history: 'a'.repeat(32) }

test.after.each(cleanUp)

for (const [name, evicted, expected] of [
  ['one witness of four signers is too few', undefined, 'unconfirmed'],
  ['a witness stops counting once it is evicted', 0, 'unconfirmed'],
  ['one witness suffices after another signer is evicted', 3, 'confirmed'],
] as const)
  test(name, async () => {
    const cluster = new EpochsFixture(loadCrypto(), 4)
    const servers = cluster.genesis.signers.map(() => new WebSocketServer({ host: '127.0.0.1', port: 0 }))
    await Promise.all(servers.map((server) => once(server, 'listening')))
    const addresses = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    const nodes = new NodeConnections(resolveOptions({ addresses, manifest: cluster.genesis }).nodes)
    const verifier = new ResultVerifier(nodes, () => cluster.epochs.manifest)
    const progress = new SubscriptionProgress()
    const witnesses = new Witnesses({ nodes, verifier, server: nodes.endpointOf(1), progress, patienceMs: 1_000 })
    afterTest(() => {
      for (const one of [witnesses, nodes, ...servers]) one.close()
    })
    const verdict = witnesses.confirmStart(claim)
    const [socket] = (await once(servers[0] as WebSocketServer, 'connection')) as [WebSocket]
    if (evicted !== undefined) cluster.take(cluster.evict(evicted))
    socket.send(JSON.stringify({ reached: claim.reached, history: claim.history }))
    assert.is((await verdict).type, expected)
  })

test.run()
