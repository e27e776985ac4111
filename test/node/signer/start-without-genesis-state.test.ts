/** A signer without its cluster's genesis state fetches a snapshot only if its operator allows that. */
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { startIncarnation } from '../../../src/lib/node/signer/run-signers-until-shutdown.js'
import { loadConfig } from '../../../src/lib/node/signer/signer-config.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { clusterFiles } from '../cluster-fixture.js'

test('an accepted loss outlasts a restart before the first snapshot', async () => {
  const genesisState = { digest: 'ab'.repeat(32), checksum: 'cd'.repeat(32) }
  const files = await clusterFiles(2, 'no-genesis', undefined, 0, { genesisState })
  const crypto = loadCrypto()
  const startAndStop = async (acceptLostHistory: boolean) => {
    const [own] = files.configs
    assert.ok(own)
    const signer = await startIncarnation({
      config: await loadConfig({ ...own, acceptLostHistory }, crypto, new ManifestCache(crypto)),
      crypto,
      log: pino({ level: 'silent' }),
      version: '0',
      includesProcessMetrics: () => false,
      restart: () => assert.unreachable('the signer restarts'),
      failed: (error) => assert.unreachable(error.message),
    })
    await signer.stop()
  }
  try {
    assert.match(await startAndStop(false).then(() => 'no error', String), 'starts from a genesis state')
    await startAndStop(true)
    await startAndStop(false)
  } finally {
    files.remove()
  }
})

test.run()
