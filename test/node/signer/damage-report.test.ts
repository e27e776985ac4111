// runs in CI
/** A signer keeps telling its operator about damage that it has repaired. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { Client } from '../../../src/lib/client/client.js'
import { warningsOf } from '../../../src/lib/node/process/capacity-limit-warnings.js'
import { DAMAGE_FILE, readDamageRecord, recordDamage } from '../../../src/lib/node/storage/damage-record.js'
import { remedyFor } from '../../../src/lib/tools/cluster/local/diagnose-damaged-node-stores.js'
import { clusterFiles, TOKEN } from '../cluster-fixture.js'
import { startSigner } from '../signers-fixture.js'

test('the warning and the counter survive restarts, until the operator removes the record', async () => {
  const files = await clusterFiles(1, 'damage-report')
  const store = files.configs[0]?.store ?? ''
  async function startAndReport() {
    const signer = await startSigner(files, 0)
    const client = new Client({ addresses: files.addresses, token: TOKEN, verify: false })
    try {
      const { limits = [] } = await client.status()
      const metrics = await (await fetch(`${signer.url}/metrics`, { headers: { connection: 'close' } })).text()
      const warning = warningsOf(limits, 0).find(({ name }) => name === 'store-damage')
      return [Number(/^musig_store_damage_total\S+ (\d+)/m.exec(metrics)?.[1]), warning?.message]
    } finally {
      client.close()
      await signer.stop()
    }
  }
  try {
    assert.equal(await startAndReport(), [0, undefined])
    for (const count of [1, 2]) {
      writeFileSync(join(store, 'checkpoint'), 'rot')
      const message = `damage was found in the store (incident ${count}): the file checkpoint is truncated or altered`
      assert.equal(await startAndReport(), [count, message])
      assert.equal(await startAndReport(), [count, message])
    }
    rmSync(join(store, DAMAGE_FILE))
    assert.equal(await startAndReport(), [0, undefined])
  } finally {
    files.remove()
  }
})

test('damage counts once until it is repaired, and its record shows no path or key', async () => {
  const files = await clusterFiles(1, 'damage-record')
  const store = join(files.folder, 'other')
  mkdirSync(store)
  recordDamage(store, `${store}/values: the record "acct:ann" has a wrong hash`)
  recordDamage(store, 'the same, as the next start finds it')
  const record = readDamageRecord(store)
  files.remove()
  assert.equal(record, { count: 1, latest: 'values: the record "…" has a wrong hash', isRepaired: false })
})

test('the advice for a store that does not open follows the cause', () => {
  assert.match(remedyFor('IO error: records/000005.ldb: No space left on device'), 'free some space')
  assert.match(remedyFor("EACCES: permission denied, open 'head'"), 'access')
  assert.match(remedyFor('the store belongs to another signer'), 'keep its store')
})

test.run()
