// runs in CI
/** The end of an epoch replaces all links, which must not look like an outage to a load balancer. */
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { until } from '../../until.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

test('signers stay ready at an automatic epoch, but still report a real loss of the quorum', async () => {
  const files = await clusterFiles(2, 'health-across-epochs', undefined, 0, { retentionSeconds: 2 })
  const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
  const lines: string[] = []
  const watched = await startSigner(files, 0, pino({}, { write: (line) => lines.push(line) }))
  const other = await startSigner(files, 1)
  const isReady = async () => (await fetch(`${watched.url}/healthz`)).ok
  try {
    try {
      await until('the signer is ready', isReady)
      lines.length = 0
      await until('two epochs have ended', async () => {
        await client.submitJson({ op: 'put', id: 'a', document: 1 }, { deps: ['doc:a'] }).catch(() => {})
        return watched.replica.journal.manifest.epoch >= 2
      })
      assert.not.match(lines.join(''), 'no quorum')
    } finally {
      await other.stop()
    }
    await until('the signer is not ready', async () => !(await isReady()))
  } finally {
    client.close()
    await watched.stop()
    files.remove()
  }
})

test.run()
