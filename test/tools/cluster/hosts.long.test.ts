// alone
// time limit: 900 s
/**
 * Seven hosts in three regions, each with the signer of a different operator, and a client on an
 * eighth host. Under load a region is cut off, and a host is lost with its disk. No acknowledged
 * transaction is lost, and all signers have one order.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { skipped } from '../../skip.js'
import { noHosts } from './hosts.js'
import { FarCluster, N } from './remote-cluster.js'

const SNAPSHOT_EVERY = 10
const PRUNES = [`--snapshot-every=${SNAPSHOT_EVERY}`]

const reason = noHosts()
if (reason !== undefined) skipped(3, reason)
else {
  const cluster = new FarCluster()

  /**
   * Runs `happens` under load, then compares the clients' observations with the state of all
   * signers.
   */
  async function underLoad(happens: () => Promise<void>): Promise<void> {
    const end = cluster.load()
    await happens().catch(async (error: unknown) => {
      await end()
      throw error
    })
    const { violations, executed, sent } = await end()
    assert.equal(violations, [])
    assert.ok(executed > sent / 2, `${executed} of ${sent} executed`)
  }

  /**
   * Checks that a signer signs: a quorum is six of seven, so it is needed while another signer is
   * down.
   */
  async function signs(host: number): Promise<void> {
    const other = (host + 1) % N
    await cluster.stop(other)
    assert.is((await cluster.use(`tx open needs-${host} --cluster bank --timeout 60000`)).status, 'executed')
    cluster.start(other)
    await cluster.allSign()
  }

  test.after(() => cluster.end())

  test('operators create a cluster, and a user on another host uses it', async () => {
    await cluster.found('regional', PRUNES)
    assert.is((await cluster.use('tx open alice 10 --cluster bank')).status, 'executed')
  })

  test('a region is cut off and comes back', () =>
    underLoad(async () => {
      await sleep(8_000)
      cluster.hosts.cut(2, true)
      await sleep(12_000)
      cluster.hosts.cut(2, false)
      await cluster.executes(SNAPSHOT_EVERY)
    }))

  test('a host is lost with its disk, and its signer starts from a snapshot and signs again', () =>
    underLoad(async () => {
      await cluster.executes(2 * SNAPSHOT_EVERY)
      await cluster.lose(4)
      await cluster.executes(SNAPSHOT_EVERY)
      cluster.start(4, '--accept-lost-history')
      await cluster.allSign()
      assert.match(cluster.logOf(4), /starting from a snapshot/)
      await signs(4)
    }))
}

test.run()
