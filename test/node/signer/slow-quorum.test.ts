// runs in CI
/** A busy signer must not report that it has no quorum while a client would still wait for its answer. */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { WebSocketLink } from '../../../src/lib/node/links/websocket-link.js'
import { until } from '../../until.js'
import { clusterFiles } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

const PONG_MS = 1100

test('a health check waits for slow signers for as long as a client’s longest probe', async () => {
  const files = await clusterFiles(2, 'slow-quorum')
  const signers = await Promise.all([0, 1].map((index) => startSigner(files, index)))
  const statusWithin = async (ms: number) => (await fetch(`${files.addresses[0]}/healthz?within=${ms}`)).status
  const { probe } = WebSocketLink.prototype
  try {
    await until('the signer is ready', async () => (await fetch(`${files.addresses[0]}/healthz`)).ok)
    WebSocketLink.prototype.probe = (limitMs) => sleep(Math.min(limitMs, PONG_MS), limitMs > PONG_MS)
    assert.equal(await Promise.all([statusWithin(3000), statusWithin(100)]), [200, 503])
  } finally {
    WebSocketLink.prototype.probe = probe
    await Promise.all(signers.map((signer) => signer.stop()))
    files.remove()
  }
})

test.run()
