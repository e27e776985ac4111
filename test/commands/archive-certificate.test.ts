// runs in CI
// time limit: 300 s
/** `tx show --certificate` for a transaction that only an archive signer still knows. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../until.js'
import { type Spoil, withLies } from './byzantine-apis.js'
import { LiveCluster } from './live-cluster.js'

const cluster = new LiveCluster()
test.after(() => cluster.end())

/** Returns a transaction that the signers 1 to 3 have forgotten, and the certificate of another. */
async function outliveTransaction(): Promise<{ txId: string; unrelated: object }> {
  const client = cluster.client()
  const submit = (expiresIn = 30) => client.submitNew({ deps: ['acct:a'], payload: new Uint8Array(), expiresIn })
  try {
    const unrelated = await client.certificate((await submit()).txId)
    let txId = ''
    await until('a short-lived transaction', async () => {
      txId = (await submit(2)).txId
      return true
    })
    const isForgottenBy = (from: number) =>
      client.show(txId, { from }).then(
        () => false,
        ({ code }) => code === 'NOT_FOUND',
      )
    const isForgotten = async () => (await Promise.all([1, 2, 3].map(isForgottenBy))).every(Boolean)
    await until('the others forget it', () => submit().then(isForgotten), 120_000, 500)
    return { txId, unrelated }
  } finally {
    client.close()
  }
}

test('the certificate is written without a confirmed result, unless it is that of another batch', async () => {
  await cluster.up('ledger', ['--tolerance', '1/3', '--retention', '1s', '--archive', '0'])
  const { txId, unrelated } = await outliveTransaction()
  // A restart empties the signers' caches of proofs.
  for (const command of ['down', 'up']) await cluster.good(['cluster', command])
  const file = join(cluster.folder, 'old.json')
  const show = ['tx', 'show', txId, '--from', '0', '--certificate', file]
  const swap: Spoil = (path) => (path.startsWith('/api/certificates/') ? unrelated : undefined)
  await withLies(cluster, new Map([[0, swap]]), () => cluster.refused(show, 3, 'TIMED_OUT', /executed/))
  assert.not(existsSync(file))
  assert.match((await cluster.good(show)).stderr, 'too few signers confirm')
  assert.equal((await cluster.document(['verify', 'cert', file]))['transactions'], [txId])
})

test.run()
