/** `musig cluster provoke` leaves a working cluster behind, whenever it stops. */
// runs in CI
// time limit: 300 s
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { newTransaction } from '../../../src/index.js'
import { provoke } from '../../../src/lib/tools/provoke/provoke-byzantine-signers.js'
import { LiveCluster } from '../../commands/live-cluster.js'
import { until } from '../../until.js'

const SIGNERS = [0, 1, 2, 3]
const cluster = new LiveCluster()
test.after(() => cluster.end())

test('temporary faults show in the status, get nobody reported as late, and end by themselves', async () => {
  await cluster.up()
  const client = cluster.client()
  const mute = [1, 2, 3].map((signer) => ({ signer, cut: false, delayMs: 0, lossPerMille: 1000 }))
  const lateAtMuteSigner = async () =>
    (await client.status({ from: 0 })).suspicion.filter(({ kind }) => kind === 'late')
  try {
    await client.setFaults(0, mute, undefined, 600_000)
    const transaction = newTransaction(await client.manifest(), { deps: ['k'], payload: new Uint8Array() })
    // The signer's proposal is lost, and its wait for the votes is over before this one.
    await client.submit(transaction, { to: 0, timeoutMs: 4000 }).then(assert.unreachable as never, () => {})
    assert.equal(await lateAtMuteSigner(), [])
    assert.match((await cluster.musig(['cluster', 'status'])).stdout, 'link 0 → 1: 100 % lost')
    await client.setFaults(0, mute, undefined, 1)
    await until('the faults have ended', async () => (await client.status({ from: 0 })).faults.length === 0)
  } finally {
    client.close()
  }
})

test('a run that stops just after a forced recovery waits until the signers are ready again', async () => {
  await cluster.up()
  // On slow links, signers that have reconnected need longer to learn that they have caught up.
  for (const from of SIGNERS)
    for (const to of SIGNERS.slice(from + 1))
      await cluster.good(['cluster', 'link', String(from), String(to), '--delay', '800'])
  const log = join(cluster.home, 'clusters', 'default', 'logs', '0-3.log')
  const logBegin = readFileSync(log, 'utf8').length
  const stop = new AbortController()
  const timer = setInterval(() => {
    if (readFileSync(log, 'utf8').includes('"msg":"no quorum"', logBegin)) stop.abort()
  }, 5)
  const client = cluster.client()
  try {
    const options = { seconds: 200, draft: undefined, untilProof: false, signal: stop.signal, onProgress: () => {} }
    const { interrupted } = await provoke({ home: cluster.home, cluster: 'default', ...options })
    const statuses = await Promise.all(SIGNERS.map((from) => client.status({ from })))
    assert.not.equal(interrupted, [])
    assert.equal(
      statuses.map(({ health }) => health),
      ['ready', 'ready', 'ready', 'ready'],
    )
  } finally {
    clearInterval(timer)
    client.close()
  }
})

test.run()
