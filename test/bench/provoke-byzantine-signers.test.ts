/** `musig cluster provoke` leaves a working cluster behind, whenever it stops. */
// runs in CI
// time limit: 300 s
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { provoke } from '../../src/lib/bench/provoke-byzantine-signers.js'
import { LiveCluster } from '../commands/live-cluster.js'

const SIGNERS = [0, 1, 2, 3]
const cluster = new LiveCluster()
test.after(() => cluster.end())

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
