// runs in CI
/** An honest root signer owes nothing for what a Byzantine signer, a missing quorum or its distance has caused. */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { RootShares } from '../../../../src/lib/protocol/core/shares/root-shares.js'
import { configuredDistanceMs } from '../../../../src/lib/protocol/model/configured-distance.js'
import { batchIdOf, type Message } from '../../../../src/lib/protocol/model/message.js'
import { timeoutDigest } from '../../../../src/lib/protocol/model/signed-statement-digests.js'
import { timingFor } from '../../../../src/lib/tools/cluster/default-timeouts.js'
import { distantCluster } from '../distant-cluster.js'
import { BUSY_KEYS, LoadedCluster } from '../loaded-cluster.js'
import { FAKE, HOP_MS, SmallCluster } from '../small-cluster.js'
import { attackSelectively, type SelectiveAttack } from './slow-roots.js'

const [ROOT, WAITER, OBSERVER, ATTACKER] = [0, 1, 2, 3]

/** Makes the attacker's votes on the batches of the honest root signer late, and different from all others. */
function voteLate(load: LoadedCluster, lateMs: number): void {
  const { cluster, hopMs } = load
  const { voter } = present(cluster.signers[ATTACKER], 'the attacker').components
  const withVerdict = voter.withVerdict.bind(voter)
  voter.withVerdict = (batch, view) =>
    withVerdict(
      batch,
      view && batch.initiator === ROOT ? { ...view, pending: [...view.pending, 'f'.repeat(64)] } : view,
    )
  const late: { at: number; message: Message }[] = []
  cluster.delay = ({ at, from, to, message }) => {
    if (from !== ATTACKER || (to === ROOT && message.type !== 'vote')) return hopMs
    if (to === ROOT) late.push({ at: at + hopMs + lateMs, message })
    return to === ROOT || message.type === 'endorse' || message.type === 'accept' ? undefined : hopMs
  }
  load.scripts.add(() => {
    while (late[0] && late[0].at <= cluster.now) cluster.inject(ATTACKER, ROOT, present(late.shift(), 'a vote').message)
  })
}

test('a voter that is always almost too late gets no root signer held back', () => {
  for (const hops of [1.8, 7.5]) {
    const load = new LoadedCluster({ hopMs: 50, attackers: 1 })
    load.addClients(ROOT, 8)
    load.run(500)
    const healthy = load.run(1500)
    voteLate(load, hops * load.hopMs)
    // A debt needs somebody who waits.
    load.scripts.add(() => {
      if (load.cluster.now % 200 === 0) load.cluster.submit(ATTACKER, load.transaction(BUSY_KEYS))
    })
    const left = load.run(6000) / healthy
    assert.ok(load.usageOf(ROOT, OBSERVER).debtMs === 0 && left > 0.3, `${left} of the throughput remains`)
  }
})

/** Returns what an attack leaves of the throughput, and for what part of the time the root signer is held back. */
function outcomeOf(plan: SelectiveAttack, seconds: number, distanceMs = 0): { left: number; heldBack: number } {
  const load = new LoadedCluster({ hopMs: 50, attackers: 1, distanceMs })
  load.addClients(ROOT, 8)
  load.run(500)
  const healthy = load.run(1500)
  attackSelectively(load, plan)
  load.run(4000)
  const outcome = { left: 0, heldBack: 0 }
  for (let i = 0; i < 4 * seconds; i++) {
    outcome.left += load.run(250) / healthy / (4 * seconds)
    outcome.heldBack += Number(load.heldBack().includes(ROOT)) / (4 * seconds)
  }
  return outcome
}

test('DEBT-8: overlapping batches on the slow path leave a fifth, although none of them is late', () => {
  const { left, heldBack } = outcomeOf({ holdHops: 8, everyHops: 4 }, 6)
  assert.ok(left >= 0.2 && heldBack === 0, JSON.stringify({ left, heldBack }))
})

test('DEBT-8: so do batches that use up a free wait for twice the real distance', () => {
  const { left, heldBack } = outcomeOf({ holdHops: 16, everyHops: 4 }, 6, 100)
  assert.ok(left >= 0.2 && heldBack === 0, JSON.stringify({ left, heldBack }))
})

test('DEBT-9, DEBT-10: batches that are hidden from one signer after the other leave a fifth', () => {
  for (const holdHops of [14, 16]) {
    const { left, heldBack } = outcomeOf({ holdHops, hides: true }, 25)
    assert.ok(left >= 0.2 && heldBack < 0.25, JSON.stringify({ holdHops, left, heldBack }))
  }
})

test('DEBT-1: a signer that is as distant as the manifest says is not held back, and its clients lose nothing', () => {
  const [distant, distanceMs] = [3, 150]
  const [without = 0, withShares = 0] = [false, true].map((hasShares) => {
    const load = new LoadedCluster({ hopMs: 20, distanceMs, hasShares })
    load.cluster.delay = ({ from, to }) => (from === distant || to === distant ? distanceMs : load.hopMs)
    for (const root of [ROOT, distant]) load.addClients(root, 4)
    load.run(6000)
    if (hasShares) assert.equal(load.heldBack(), [])
    return load.finishedAt[distant]
  })
  assert.ok(without > 0 && withShares >= 0.9 * without, `${withShares} writes instead of ${without}`)
})

test('DEBT-1: the longer timeouts of many signers on one machine do not count as a distance', () => {
  for (const n of [4, 31, 256])
    for (const distanceMs of [0, 150]) assert.is(configuredDistanceMs(timingFor(n, distanceMs)), distanceMs)
})

test('LOCK-13: a large batch waits for its last vote no longer than the quorum took, or than a small one', () => {
  const cluster = distantCluster(4, { delay: () => 1 })
  cluster.delay = ({ from, message }) => (from === ATTACKER && message.type === 'vote' ? 800 : 1)
  const transactions = Array.from({ length: 512 }, () => cluster.transaction(['k']))
  const before = cluster.orderAt(ROOT).length
  cluster.submitAll(ROOT, transactions)
  assert.ok(cluster.runUntil(() => cluster.orderAt(ROOT).length > before, 200))
})

/** Returns a cluster, and the time for which its observer has charged the root signer. */
function clusterWithShares(holdBack = true) {
  const shares = new RootShares()
  const rootShares = [undefined, undefined, shares]
  // After an early recovery, its coordinator would answer for the wait.
  const rules = { shortWaits: false, holdBack }
  const cluster = new SmallCluster({ n: 4, tolerance: '1/3', fanout: 4, priority: 'epoch', rootShares, rules })
  const { journal } = present(cluster.signers[OBSERVER], 'the observer')
  const heldUpMs = () => shares.usageOf(journal, ROOT, cluster.now).holdUpMs
  return { cluster, heldUpMs }
}

/** Proposes a batch that stays undecided, because no other message about it arrives. */
function proposeInVain(cluster: SmallCluster, root: number, key: string): void {
  const { id } = cluster.propose(root, [key])
  const { delay } = cluster
  cluster.delay = (sent) => (batchIdOf(sent.message) === id ? undefined : delay(sent))
}

test('DEBT-4: the batches that arrive during a wait do not multiply its charge', () => {
  const { cluster, heldUpMs } = clusterWithShares()
  proposeInVain(cluster, ROOT, 'k')
  cluster.run(2 * HOP_MS)
  cluster.propose(WAITER, ['k'])
  for (let i = 0; i < 100; i++) {
    cluster.submit(ATTACKER, cluster.transaction([`other:${i}`]))
    cluster.run(30)
  }
  assert.ok(heldUpMs() > 2500 && heldUpMs() < 3300, `${heldUpMs()} ms of 3000`)
})

test('DEBT-4: a late batch that has held nobody up is charged as soon as it enters the slow path', () => {
  const { cluster, heldUpMs } = clusterWithShares()
  const { id } = cluster.propose(ROOT, ['k'])
  const { delay } = cluster
  cluster.delay = (sent) => (batchIdOf(sent.message) === id ? undefined : delay(sent))
  cluster.run(600)
  assert.is(heldUpMs(), 0)
  const signature = FAKE.bls.sign(present(cluster.keys[WAITER], 'the keys').bls, timeoutDigest(cluster.manifest, id, 1))
  cluster.inject(WAITER, OBSERVER, { type: 'timeout', batchId: id, ballot: 1, signature })
  cluster.run(1)
  assert.ok(heldUpMs() > 0)
})

test('DEBT-4: an old batch that nobody waits for neither hides a short wait nor multiplies its charge', () => {
  const { cluster, heldUpMs } = clusterWithShares()
  proposeInVain(cluster, ATTACKER, 'unused')
  cluster.run(2000)
  const { delay } = cluster
  cluster.delay = (sent) => (sent.from === ROOT && sent.message.type === 'certificate' ? 150 : delay(sent))
  for (let i = 0; i < 5; i++) {
    cluster.propose(ROOT, ['k'])
    cluster.run(2 * HOP_MS)
    cluster.propose(WAITER, ['k'])
    cluster.run(410)
  }
  assert.ok(heldUpMs() > 5 * 50 && heldUpMs() < 5 * 130, `${heldUpMs()} ms`)
})

test('DEBT-10: a rival that has been recovered does not answer for the rest of a long hold-up', () => {
  const { cluster, heldUpMs } = clusterWithShares(false)
  const { journal } = present(cluster.signers[OBSERVER], 'the observer')
  const { delay } = cluster
  let isRivalBlocked = true
  const rival = cluster.propose(ATTACKER, ['k']).id
  cluster.delay = (sent) => {
    const { type } = sent.message
    const isRecovery = type === 'timeout' || type === 'prepare'
    if (isRivalBlocked && batchIdOf(sent.message) === rival && type === 'promise') return 600
    return isRivalBlocked && batchIdOf(sent.message) === rival && !isRecovery ? undefined : delay(sent)
  }
  assert.ok(cluster.runUntil(() => Boolean(journal.get(rival)?.promised)))
  proposeInVain(cluster, ROOT, 'k')
  cluster.run(2 * HOP_MS)
  cluster.propose(WAITER, ['k'])
  cluster.run(300)
  assert.is(heldUpMs(), 0)
  isRivalBlocked = false
  assert.ok(cluster.runUntil(() => journal.isDecided(rival), 2000))
  cluster.run(2000)
  assert.ok(heldUpMs() > 1000, `${heldUpMs()} ms`)
})

test('DEBT-2: nobody is charged while too few of the linked signers vote', () => {
  const { cluster, heldUpMs } = clusterWithShares()
  cluster.crash(ATTACKER)
  cluster.setNonVoting(OBSERVER, [WAITER])
  cluster.delay = ({ from, message }) => (from === WAITER && message.type !== 'propose' ? undefined : HOP_MS)
  cluster.propose(ROOT, ['k'])
  cluster.run(2 * HOP_MS)
  cluster.propose(OBSERVER, ['k'])
  cluster.run(2000)
  assert.is(heldUpMs(), 0)
  cluster.setNonVoting(OBSERVER, [])
  cluster.run(1000)
  assert.ok(heldUpMs() > 0)
})

test.run()
