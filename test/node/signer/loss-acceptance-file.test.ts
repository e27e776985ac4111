/** The file `accept-lost-history` in a store accepts one loss of records. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pino } from 'pino'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../src/lib/base/errors.js'
import { Client } from '../../../src/lib/client/client.js'
import { ManifestCache } from '../../../src/lib/node/process/manifest-cache.js'
import { startIncarnation } from '../../../src/lib/node/signer/run-signers-until-shutdown.js'
import { loadConfig } from '../../../src/lib/node/signer/signer-config.js'
import { loadCrypto } from '../../../src/lib/system/crypto/load-crypto.js'
import { clusterFiles } from '../cluster-fixture.js'

const crypto = loadCrypto()
const files = await clusterFiles(1, 'acceptance')
const config = present(files.configs[0], 'the signer')
const file = join(config.store, 'accept-lost-history')

/** Starts and stops the signer, and returns its log. */
async function run(meanwhile?: (client: Client) => Promise<unknown>): Promise<string> {
  const lines: string[] = []
  const loaded = await loadConfig(config, crypto, new ManifestCache(crypto))
  const signer = await startIncarnation({
    ...{ config: loaded, crypto, version: '0', includesProcessMetrics: () => false },
    log: pino({ level: 'warn' }, { write: (line) => lines.push(line) }),
    restart: () => assert.unreachable('the signer restarts'),
    failed: (error) => assert.unreachable(error.message),
  })
  const client = new Client({ addresses: [loaded.url.origin], token: loaded.token, manifest: files.manifest })
  try {
    await meanwhile?.(client)
  } finally {
    client.close()
    await signer.stop()
  }
  return lines.join('')
}

function loseStore(content: string): void {
  rmSync(config.store, { recursive: true })
  mkdirSync(config.store)
  writeFileSync(file, content)
}

test.after(() => files.remove())

test('a signer with an intact store removes the file, and goes on voting', async () => {
  const write = (client: Client) =>
    client.submitJson({ op: 'put', id: 'a', document: 1 }, { deps: ['doc:a'], timeoutMs: 60_000 })
  await run(write)
  writeFileSync(file, '')
  assert.match(await run(write), 'no records are lost')
  assert.not.ok(existsSync(file))
})

test('the file outlasts a start that fails, and is removed once the loss is recorded', async () => {
  loseStore('')
  writeFileSync(join(config.store, 'records'), 'not a database')
  assert.match(await run().catch(String), config.store)
  assert.ok(existsSync(file))
  rmSync(join(config.store, 'records'))
  assert.match(await run(), 'loss of records accepted:')
  assert.not.ok(existsSync(file))
})

test('only the exact word accepts the risk of a fork', async () => {
  loseStore('yes')
  assert.match(await run().catch(String), 'holds “yes”; leave it empty')
  loseStore('\ufeffaccept-fork-risk\r\n')
  assert.match(await run(), 'with the risk of a fork')
})

test.run()
