// runs in CI
/** A signer is ready only while a quorum of the signers that it reaches can vote. */
import { rmSync } from 'node:fs'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import type { MusigError } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { until } from '../../until.js'
import { clusterFiles, putDocument, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

/** Of two signers one dials and one accepts, so losing each in turn covers both ends of a link. */
for (const lost of [0, 1])
  test(`a link to signer ${lost}, which has lost its store, does not make the other one ready`, async () => {
    const files = await clusterFiles(2, 'readiness')
    const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
    const other = 1 - lost
    const signers = await Promise.all([0, 1].map((index) => startSigner(files, index)))
    const get = (path: string) => fetch(`${files.addresses[other]}${path}`)
    try {
      await until('the signer is ready', async () => (await get('/healthz')).ok)
      await client.submit(putDocument(files.manifest, 'a', {}))
      await signers[lost]?.stop()
      rmSync(files.configs[lost]?.store ?? '', { recursive: true })
      signers[lost] = await startSigner(files, lost)
      await until('the link is open again', async () => (await client.status({ from: other })).connected.length === 1)

      const { health, nonVoting } = await client.status({ from: other })
      assert.equal({ health, nonVoting }, { health: 'no quorum', nonVoting: [lost] })
      for (const path of ['/healthz', '/healthz?within=500']) assert.is((await get(path)).status, 503, path)
      assert.is((await get('/healthz?reads')).status, 200)
      assert.is((await client.status({ from: other })).oldestWait, null)
      assert.match(await (await get('/metrics')).text(), /musig_ready\{self="\d"\} 0/)
      const { txId } = await client.submit(putDocument(files.manifest, 'b', {}), { to: other, wait: 'none' })
      const error = await client.wait(txId, { from: other, timeoutMs: 100 }).catch((thrown: MusigError) => thrown)
      assert.match((error as MusigError).message, /^no quorum: 2 of 2 signers reachable, of which 1 does not vote/)
      const { oldestWait } = await client.status({ from: other })
      assert.equal([oldestWait?.txId, oldestWait?.awaits], [txId, 'decision'])
    } finally {
      client.close()
      await Promise.all(signers.map((signer) => signer.stop()))
      files.remove()
    }
  })

test.run()
