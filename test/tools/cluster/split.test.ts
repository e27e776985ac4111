// time limit: 300 s
// runs in CI
/**
 * Two Byzantine signers of four, more than the cluster tolerates without the synchrony guard. The
 * same money is spent twice, the fork is visible, and both signers are proved faulty.
 * split.long.test.ts has the full case with 31 signers.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { findDivergentOrders } from '../../../src/lib/tools/cluster/status/order-divergence.js'
import { until } from '../../until.js'
import { DoubleSpend } from './double-spend.js'
import { fetchWithToken } from './fetch-with-token.js'

const cluster = new DoubleSpend()
test.after(() => cluster.end())

test('a signer that executed the same batches in another order is detected, and a lagging signer is not compared', () => {
  const told = (index: number, executedDigest: string | null, order: string, machineDigest = 'm') => ({
    ...{ index, executedDigest, machineDigest },
    ...{ orderDigest: null, epochOrderDigest: order },
  })
  assert.equal(
    findDivergentOrders([told(0, 'ab', 'ab'), told(1, 'ab', 'ab'), told(2, 'a', 'a'), told(3, null, 'b')], true),
    [],
  )
  assert.equal(
    findDivergentOrders([told(0, 'ab', 'ab'), told(1, 'ab', 'ba'), told(2, 'a', 'a'), told(3, 'ab', 'ab')], true),
    [[0, 3], [1]],
  )
  const inEarlierEpoch = [told(0, 'ab', '', 'ab'), told(1, 'ab', '', 'ba')]
  assert.equal(findDivergentOrders(inEarlierEpoch, true), [[0], [1]])
  assert.equal(findDivergentOrders(inEarlierEpoch, false), [], 'a custom state machine may be at fault itself')
})

test('without the guard, honest signers disagree on who has the money, status reports it, and evidence names the Byzantine signers', async () => {
  await cluster.begin(4, 2, 0)
  const purse = await cluster.fork()
  const { code, status } = await cluster.status()
  assert.is(code, 1)
  assert.equal(status.orders, [[0], [1]])

  // If both Byzantine signers end up in one half, that half can certify its results, and the other
  // honest signer finds that it has diverged. A request for a proof makes it compare them at once.
  const outcomes: string[] = []
  for (const { url } of status.signers.slice(0, 2)) {
    const response = await fetchWithToken(cluster.home, `${url}/api/values?key=acct:${purse}-a&prove`)
    const text = await response.text()
    if (text.includes('this node has diverged')) outcomes.push('diverged')
    else outcomes.push((JSON.parse(text) as { proof: unknown }).proof ? 'proved' : 'unproved')
  }
  assert.not.equal(outcomes, ['proved', 'proved'], 'the split attack signs no false results')
  const later = await cluster.status()
  assert.equal([later.code, later.status.orders], [1, [[0], [1]]])
  for (const [signer, outcome] of outcomes.entries())
    if (outcome === 'diverged') assert.is(later.status.signers[signer]?.state, 'diverged')
  const { stdout } = await cluster.musig(['cluster', 'status'])
  assert.match(
    stdout,
    /^The order DIVERGES: the same batches were executed in one order at signer 0, in another at signer 1\.$/m,
  )

  await until('both are named', async () => (await cluster.guilty()).length >= 2)
  assert.equal(await cluster.guilty(), cluster.liars)
  const [first, second] = await cluster.storedBalances(`${purse}-a`, `${purse}-b`)
  assert.equal(first, [100, 0])
  assert.equal(second, [0, 100])
})

test.run()
