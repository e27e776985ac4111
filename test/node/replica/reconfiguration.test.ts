// runs in CI
/** Signers that are away, evicted or restarted around a reconfiguration (protocol/epochs.md). */

import assert from 'node:assert/strict'
import { test } from 'uvu'
import { present } from '../../../src/lib/base/errors.js'
import { refusalsOf } from '../../../src/lib/node/api/writes/admit-transactions.js'
import { isFence } from '../../../src/lib/protocol/model/dependency-keys.js'
import { LIMITS } from '../../../src/lib/protocol/model/protocol-limits.js'
import type { ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import { OWN_WORK } from '../../../src/lib/system/caller.js'
import type { Write } from '../../simulation/replicas/client.js'
import { approvedByAll } from '../../simulation/replicas/operator.js'
import { type Scenario, scenario } from '../../simulation/replicas/scenario.js'
import { Freezer } from '../../simulation/replicas/virtual-time.js'

async function submitStep(s: Scenario, to: number, step: ReconfigurationStep) {
  const [reply] = await present(s.host(to).replica, 'a replica').role.submit([approvedByAll(s.cluster, step)])
  return present(reply, 'a reply')
}

test('a signer finds the current signers although an evicted and a silent one complete its quorum', () =>
  scenario({ n: 4, tolerance: '1/3' }, async (s) => {
    const [silent, away, informed, unaware] = [0, 1, 2, 3]
    const { network, time } = s.cluster
    await s.commit(silent)
    const { manifest } = s.cluster
    s.kill(away)
    network.tamper = (_, to, message) => {
      const closes = message.type === 'closed' || (message.type === 'executed' && message.fence)
      return closes && to === `signer ${unaware}` ? undefined : message
    }
    await s.reconfigure('replace', unaware)
    s.kill(unaware)
    network.tamper = undefined
    await s.commit(4)
    await s.reconfigure('replace', informed)
    await s.commit(5)
    s.kill(informed, silent)
    const ignore = () => {}
    const links = network.plugIn(s.host(silent).identity, new Freezer(time), ignore).ownLinks(manifest, false)
    await links.start({ connected: ignore, disconnected: ignore, message: ignore })
    await s.start(away, unaware)
    await s.expect('the old epoch has a connected quorum', () => s.host(away).replica?.role.connected.size === 2)
    await s.commit(4)
    await s.expectState(unaware, 'evicted')
  }))

test('a signer rejects the admission of an evicted key, which a quorum of four would wait for', () =>
  scenario({ n: 4 }, async (s) => {
    await s.commit(0)
    const signer = present(s.cluster.manifest.signers[3], 'a signer')
    await s.reconfigure('evict', 3)
    await s.commit(0)
    const reply = await submitStep(s, 0, { type: 'admit', signer })
    assert.match(reply.status === 'rejected' ? reply.reason : reply.status, /evicted/)
    await s.reconfigure('admit')
    await s.commit(4)
  }))

test('a transaction of an abandoned batch that waits for renewals survives pruning and a restart', () =>
  scenario({}, async (s) => {
    const { network } = s.cluster
    await s.commit(0)
    const { epoch } = s.cluster.manifest
    network.tamper = (from, _, message) =>
      from === 'signer 0' && message.type !== 'sync' && message.type !== 'fetch' ? undefined : message
    const write = s.client.newWrite(['distant'], 130)
    s.cluster.spawn(s.client.write(s.host(0), [write]))
    await s.advance(100)
    await submitStep(s, 1, { type: 'retention', seconds: 5 })
    await s.expect('the next epoch begins', () => s.replica(0).journal.manifest.epoch > epoch)
    network.tamper = undefined
    await s.advance(30_000)
    const { journal } = s.replica(0)
    assert.ok(journal.pruned > 0 && journal.abandonedBatches().length === 1 && !journal.hasExecuted(write.txId))
    await s.stop(0)
    await s.start(0)
    await s.expectExecuted(write)
  }))

for (const kind of ['untimely', 'abandoned'])
  test(`after a step shortens the period, a signer does not reject a transaction of its ${kind} batch`, () =>
    scenario({}, async (s) => {
      const { network } = s.cluster
      await s.commit(0)
      const { role, journal } = present(s.host(0).replica, 'a replica')
      const { epoch } = journal.manifest
      const statuses: string[] = []
      role.onCarriedOver = ({ status }) => void statuses.push(status)
      network.tamper = (from, _, message) => (from === 'signer 0' && 'batch' in message ? undefined : message)
      const write = s.client.newWrite(['distant'], kind === 'untimely' ? 200 : 350)
      await role.submit([write.transaction])
      if (kind === 'untimely') {
        await s.advance(11_000)
        network.tamper = undefined
        await s.expect('the batch is untimely', () => journal.logs.order.latestUntimely(1).length)
      }
      await submitStep(s, 1, { type: 'retention', seconds: 100 })
      await s.expect('the next epoch begins', () => journal.manifest.epoch > epoch)
      network.tamper = undefined
      await s.advance(1000)
      for (const { status } of await role.submit([write.transaction])) statuses.push(status)
      await s.expectExecuted(write)
      assert.deepEqual(new Set(statuses), new Set(['known']))
    }))

for (const kind of ['untimely', 'abandoned'])
  for (const deltaMs of [0, 200])
    test(`a restarted signer does not refuse a transaction of its ${kind} batch, with Δ = ${deltaMs}`, () =>
      scenario({ deltaMs }, async (s) => {
        const { network } = s.cluster
        await s.commit(0)
        const { role, journal } = present(s.host(0).replica, 'a replica')
        const { epoch } = journal.manifest
        network.tamper = (from, _, message) => (from === 'signer 0' && 'batch' in message ? undefined : message)
        const write = s.client.newWrite(['distant'], kind === 'untimely' ? 200 : 350)
        await role.submit([write.transaction])
        if (kind === 'untimely') {
          await s.advance(11_000)
          s.kill(0)
          network.tamper = undefined
          await s.start(0)
          await s.expect('the batch is untimely', () => s.replica(0).journal.logs.order.latestUntimely(1).length)
        }
        await submitStep(s, 1, { type: 'retention', seconds: 100 })
        await s.expect('the next epoch begins', () => s.replica(0).journal.manifest.epoch > epoch)
        network.tamper = undefined
        await s.stop(0)
        s.cutOff(0)
        await s.start(0)
        await s.advance(1000)
        const restarted = present(s.host(0).replica, 'a replica')
        assert.equal(restarted.role.isVerifyingLog, deltaMs > 0)
        restarted.executor.runtime.check = async (all) => all.map(() => 'an upgrade has forbidden it')
        const other = s.client.newWrite(['other'])
        const refusals = await refusalsOf(
          restarted,
          [write.transaction, other.transaction],
          [write.txId, other.txId],
          OWN_WORK,
        )
        const [reply] = await restarted.role.submit([write.transaction])
        s.reconnect()
        await s.expectExecuted(write)
        assert.deepEqual([[...refusals.keys()], reply?.status], [[1], 'known'])
      }))

test('a distant expiry that waits for renewals allows none while all clocks have jumped ahead (CLOCK-12)', () =>
  scenario({}, async (s) => {
    const { network } = s.cluster
    await s.commit(0)
    const { role, journal } = present(s.host(0).replica, 'a replica')
    const { epoch } = journal.manifest
    network.tamper = (from, _, message) => (from === 'signer 0' && 'batch' in message ? undefined : message)
    await role.submit([s.client.newWrite(['distant'], 3000).transaction])
    await submitStep(s, 1, { type: 'retention', seconds: 100 })
    await s.expect('the next epoch begins', () => journal.manifest.epoch > epoch)
    network.tamper = undefined
    await s.advance(1000)
    const { renewedAt } = journal.epochs
    let errorMs = 2_000_000
    for (const signer of journal.manifest.signers.keys()) {
      const { clock } = s.replica(signer).options
      const { wallMs } = clock
      clock.wallMs = () => wallMs() + errorMs
    }
    await s.advance(10_000)
    assert.equal(journal.epochs.renewedAt - renewedAt, 0)
    errorMs = 0
    await s.advance(3000)
    await s.commit(1)
  }))

test('a full queue loses no accepted transaction to those that the next epoch proposes again', () =>
  scenario({ batchSize: 1, overrides: [[LIMITS, { waitingTransactions: 12 }]] }, async (s) => {
    const { network } = s.cluster
    await s.commit(0)
    const accepted: Write[] = []
    const fillQueue = async () => {
      const writes = Array.from({ length: LIMITS.waitingTransactions }, (_, i) => s.client.newWrite([`key ${i}`]))
      const { role } = present(s.host(0).replica, 'a replica')
      const replies = await role.submit(writes.map(({ transaction }) => transaction))
      accepted.push(...writes.filter((_, i) => replies[i]?.status === 'taken'))
    }
    let isFenceHidden = true
    network.tamper = (_, to, message) => {
      const showsFence = message.type === 'rest' || ('batch' in message && isFence(message.batch.keys))
      return message.type === 'executed' || (isFenceHidden && showsFence && to === 'signer 0') ? undefined : message
    }
    await submitStep(s, 1, { type: 'retention', seconds: 7200 })
    await s.expect('the others hold the fence', () => [1, 2, 3, 4].every((i) => s.replica(i).journal.fences.length))
    await fillQueue()
    const { journal } = s.replica(0)
    await s.expect('many batches follow the fence', () => journal.waiting.size > journal.manifest.window)
    isFenceHidden = false
    await s.expect('the root signer holds the fence', () => journal.fences.length)
    await fillQueue()
    network.tamper = undefined
    for (const write of accepted) await s.expectExecuted(write)
  }))

test.run()
