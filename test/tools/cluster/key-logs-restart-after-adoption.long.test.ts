// time limit: 400 s
/** A stored cluster that adopts retention drops the keys that it used before. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../../src/lib/inspect/public/transactions.js'
import { until } from '../../until.js'
import { bench, clientOf, cluster, ready } from './reconfiguration-fixture.js'

const NAME = 'adopt'
const LIMIT_MS = 120_000

test.after(async () => {
  await bench.musig(['cluster', 'rm', '--cluster', NAME])
  bench.remove()
})

/** Returns the summaries of the batches that signer 0 retains. */
function summaries(): string {
  const store = join(bench.home, 'clusters', NAME, 'signers', '0', 'store')
  const names = readdirSync(store).filter((name) => name.startsWith('outlines-'))
  return names.map((name) => readFileSync(join(store, name), 'latin1')).join('')
}

test('old keys go, their heights still increase, and all digests agree after a restart', async () => {
  await cluster(
    'up',
    '-n',
    '4',
    '--tolerance',
    '1/2',
    '--pack',
    '4',
    '--snapshot-every',
    '2',
    '--machine',
    'append/2',
    '--cluster',
    NAME,
  )
  const client = clientOf(NAME)
  const heightOf = async (key: string) => {
    const transaction = newTransaction(await client.manifest(), {
      deps: [key],
      payload: Uint8Array.of(1),
      expiresIn: 50,
    })
    return (await client.submit(transaction, { timeoutMs: LIMIT_MS })).position[key] ?? 0
  }
  const isListed = async () => (await heightOf('steady')) > 0 && summaries().includes('early-key')
  try {
    assert.equal([await heightOf('early-key'), await heightOf('early-key')], [1, 2])
    await cluster('renew', '--cluster', NAME)
    await until('the old key is in the summaries', isListed, LIMIT_MS, 300)
    await cluster('renew', '--retention', '3s', '--cluster', NAME)
    await until('the old key is dropped', async () => !(await isListed()), LIMIT_MS, 500)
    await cluster('down', '--cluster', NAME)
    await cluster('up', '--cluster', NAME)
    await ready(NAME)
    assert.ok((await heightOf('early-key')) > 3)
    await until('the order digests are equal', async () => {
      const all = await Promise.all([0, 1, 2, 3].map((from) => client.status({ from })))
      return new Set(all.map(({ orderDigest }) => orderDigest)).size === 1
    })
  } finally {
    client.close()
  }
})

test.run()
