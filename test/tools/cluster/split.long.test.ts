// time limit: 1800 s
// alone
/**
 * Fifteen Byzantine signers of 31 (f_s = 15) try to fork the order. Each honest signer has its own
 * process. Without the synchrony guard the honest signers disagree, and all fifteen are proved
 * faulty. With the guard and a message bound of two seconds, the Byzantine signers attack one pair
 * of transactions after another until there is evidence of it, and the honest signers agree on
 * each.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { until } from '../../until.js'
import { DoubleSpend, PATIENCE_MS } from './double-spend.js'

/** The maximum number of transaction pairs, because the attack depends on timing. */
const MOST = 8

test('without the guard, the honest signers split evenly on who gets the money, and all fifteen are proved faulty', async () => {
  const cluster = new DoubleSpend()
  try {
    await cluster.begin(31, 15, 0)
    const purse = await cluster.fork()
    assert.is((await cluster.status()).code, 1)
    await until('all fifteen are named', async () => (await cluster.guilty()).length >= 15)
    assert.equal(await cluster.guilty(), cluster.liars)
    const [left, ...given] = await cluster.storedBalances(purse, `${purse}-a`, `${purse}-b`)
    assert.equal(new Set(left), new Set([0]))
    assert.equal(new Set(given[0]), new Set([100, 0]))
    assert.equal(
      given[1],
      given[0]?.map((balance) => 100 - balance),
    )
  } finally {
    await cluster.end()
  }
})

test('with the guard, the same attack fails', async () => {
  const cluster = new DoubleSpend()
  try {
    await cluster.begin(31, 15, 2000)
    // The attack needs a ballot with a Byzantine coordinator.
    const root = await cluster.rootWithByzantineSuccessor()
    const purses: string[] = []
    while (purses.length < MOST && (await cluster.guilty()).length === 0) {
      const purse = await cluster.spend(root)
      purses.push(purse)
      await until(`both transfers from ${purse} are executed`, () => cluster.hasExecutedAll(), PATIENCE_MS, 500)
      assert.equal(new Set(await cluster.balances(purse)), new Set([0]), purse)
    }
    console.log(`${purses.length} pairs`)
    assert.ok((await cluster.guilty()).every((signer) => cluster.liars.includes(signer)))
    assert.ok((await cluster.guilty()).length > 0)
    for (const purse of purses) {
      const given = [...new Set(await cluster.balances(`${purse}-a`)), ...new Set(await cluster.balances(`${purse}-b`))]
      assert.equal(given.sort(), [0, 100], purse)
    }
    const { code, status } = await cluster.status()
    assert.equal([code, status.orders], [0, []], JSON.stringify(status.overdue))
  } finally {
    await cluster.end()
  }
})

test.run()
