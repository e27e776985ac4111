/** A signer soon gets a certificate that a root signer has sent only to the others (SYNC-29 to SYNC-31). */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { LONG_WAITS, RELAY_MS } from '../../../../src/lib/protocol/core/sync/certificate-relay.js'
import { batchIdOf, type Message } from '../../../../src/lib/protocol/model/message.js'
import { coordinatorOf } from '../../../../src/lib/protocol/model/signer-priority.js'
import { HOP_MS, type Sent, SmallCluster } from '../small-cluster.js'

const [ROOT, VICTIM, LIAR] = [0, 2, 3]

/** Without early recovery and periodic comparisons, nothing else supplies the certificate in time. */
function clusterOf() {
  const cluster = new SmallCluster({
    ...{ n: 4, tolerance: '1/3', fanout: 4, priority: 'epoch', rules: { shortWaits: false } },
    timing: { syncIntervalMs: 60_000, recoveryTimeoutMs: 60_000 },
  })
  cluster.run(500)
  return { cluster, journal: present(cluster.signers[VICTIM], 'the victim').journal }
}

/** Commits a batch at the victim, which then lacks the certificate of the liar's earlier batch. */
function withhold(cluster: SmallCluster, key: string): string {
  const { delay } = cluster
  const earlier = cluster.propose(LIAR, [key]).id
  cluster.delay = (sent) => {
    const { from, to, message } = sent
    const isWithheld = message.type === 'page' || (batchIdOf(message) === earlier && message.type !== 'propose')
    return from === LIAR && to === VICTIM && isWithheld ? undefined : delay(sent)
  }
  cluster.run(1.5 * HOP_MS)
  const { id } = cluster.propose(ROOT, [key])
  assert.ok(cluster.runUntil(() => Boolean(cluster.signers[VICTIM]?.journal.waiting.has(id)), 5000))
  return id
}

const isRelayRequest = (message: Message) => message.type === 'fetch' && message.ids.length === 0
const countSyncs = (cluster: SmallCluster) =>
  cluster.sent.filter(({ from, message }) => from === VICTIM && message.type === 'sync').length

test('a signer asks the others in turn, so a liar that gets the first request does not stop it', () => {
  const { cluster, journal } = clusterOf()
  const later = withhold(cluster, 'k')
  assert.ok(cluster.runUntil(() => journal.isExecuted(later), 5 * cluster.manifest.timing.catchUpWaitMs))
})

test('batches that keep waiting cause one round of requests together, and hide no later batch', () => {
  const { cluster, journal } = clusterOf()
  const { delay } = cluster
  let arePagesLost = true
  // The others pass no certificate on, like signers of an earlier release.
  const isLost = ({ message }: Sent) => isRelayRequest(message) || (arePagesLost && message.type === 'page')
  cluster.delay = (sent) => (isLost(sent) ? undefined : delay(sent))
  const before = countSyncs(cluster)
  withhold(cluster, 'k')
  cluster.propose(ROOT, ['k'])
  cluster.run(10_000)
  assert.equal([journal.waiting.size, countSyncs(cluster) - before], [2, 3])
  arePagesLost = false
  const later = withhold(cluster, 'other')
  assert.ok(cluster.runUntil(() => journal.isExecuted(later), 5 * cluster.manifest.timing.catchUpWaitMs))
})

test('the certificate of a recovery reaches the signer that its coordinator has left out', () => {
  const { cluster, journal } = clusterOf()
  const signers = [...cluster.signers.keys()]
  const root = present(
    signers.find((initiator) => coordinatorOf(cluster.manifest, { id: '', initiator }, 1) === LIAR),
    'the root signer whose batches the liar recovers',
  )
  const { id } = cluster.propose(root, ['k'])
  cluster.delay = ({ from, to, message }) =>
    message.type === 'vote' || (from === LIAR && to === VICTIM && message.type === 'certificate') ? undefined : HOP_MS
  cluster.run(2 * HOP_MS)
  for (const signer of cluster.signers) signer?.components.ballots.shortenTimeout(id, 0)
  assert.ok(cluster.runUntil(() => Boolean(cluster.signers[LIAR]?.journal.isDecided(id))))
  cluster.run(2 * HOP_MS)
  assert.ok(journal.isDecided(id))
  const countCertificates = () => cluster.sent.filter(({ message }) => message.type === 'certificate').length
  cluster.run(1000)
  assert.ok(countCertificates() <= 4 * 3, `${countCertificates()} certificates`)
})

test('conflicts between honest signers cause no request', () => {
  const { cluster } = clusterOf()
  const before = countSyncs(cluster)
  const ids = [0, 1, 2, 3].map((root) => cluster.propose(root, ['k']).id)
  assert.ok(cluster.settle(...ids))
  cluster.run(1000)
  assert.is(countSyncs(cluster), before)
})

/** Whether the victim executes a batch that the liar hides from it within five hops of the others. */
function learnsOfHiddenBatch({ cluster, journal }: ReturnType<typeof clusterOf>): boolean {
  cluster.delay = ({ from, to }) => (from === LIAR && to === VICTIM ? undefined : HOP_MS)
  const { id } = cluster.propose(LIAR, [`rare ${cluster.now}`])
  assert.ok(cluster.runUntil(() => Boolean(cluster.signers[ROOT]?.journal.isExecuted(id))))
  return cluster.runUntil(() => journal.isExecuted(id), 5 * HOP_MS)
}

/** Makes the victim wait for a withheld certificate until it has read another signer's log. */
function waitOnce({ cluster, journal }: ReturnType<typeof clusterOf>): void {
  cluster.delay = () => HOP_MS
  cluster.run(LONG_WAITS.minGapMs)
  const later = withhold(cluster, `k${cluster.now}`)
  assert.ok(cluster.runUntil(() => journal.isExecuted(later)))
}

test('an occasional long wait, as in a conflict, causes no request', () => {
  const setting = clusterOf()
  for (let i = 0; i < LONG_WAITS.count; i++) {
    waitOnce(setting)
    setting.cluster.run(LONG_WAITS.windowMs)
  }
  assert.not(setting.cluster.sent.some(({ message }) => isRelayRequest(message)))
})

function clusterAfterRequest() {
  const setting = clusterOf()
  while (!setting.cluster.sent.some(({ message }) => isRelayRequest(message)) && setting.cluster.now < 10_000)
    waitOnce(setting)
  return setting
}

test('after several long waits, hidden batches reach a signer through the others, until its request runs out', () => {
  const setting = clusterAfterRequest()
  assert.ok(learnsOfHiddenBatch(setting))
  setting.cluster.run(RELAY_MS)
  assert.not(learnsOfHiddenBatch(setting))
})

test('a liar that sends the certificate first and withholds the batch delays nothing, and one other is asked', () => {
  const { cluster, journal } = clusterAfterRequest()
  cluster.delay = ({ from, to, message }) =>
    from === LIAR && to === VICTIM && message.type !== 'certificate' ? undefined : HOP_MS
  const { id } = cluster.propose(LIAR, ['rare'])
  assert.ok(cluster.runUntil(() => Boolean(cluster.signers[ROOT]?.journal.isExecuted(id))))
  assert.ok(cluster.runUntil(() => journal.isExecuted(id), 5 * HOP_MS))
  const asked = cluster.sentOf('fetch').flatMap(({ to, message }) => (message.ids.includes(id) ? to : []))
  assert.equal([asked.length, asked[0]], [2, LIAR])
})

test('one very long wait is enough, also for a batch that names the hidden one only by a height', () => {
  const setting = clusterOf()
  const { cluster, journal } = setting
  cluster.delay = ({ from, to, message }) =>
    to === VICTIM && (from === LIAR || message.type === 'page') ? undefined : HOP_MS
  cluster.propose(LIAR, ['k'])
  cluster.run(2 * cluster.manifest.timing.reachBackMs)
  const { id } = cluster.propose(ROOT, ['k'])
  cluster.run(cluster.manifest.timing.hopTimeoutMs)
  assert.not(journal.isExecuted(id))
  assert.ok(learnsOfHiddenBatch(setting))
})

test('a healthy cluster sends each certificate to each signer once', () => {
  const { cluster } = clusterOf()
  for (let write = 0; write < 20; write++) assert.ok(cluster.settle(cluster.propose(write % 4, ['k']).id))
  assert.equal([cluster.sentOf('fetch').length, cluster.sentOf('certificate').length], [0, 20 * 3])
})

test('no request makes a cluster of more than seven signers pass certificates on', () => {
  const cluster = new SmallCluster({ n: 8, tolerance: '1/3', fanout: 8 })
  cluster.inject(VICTIM, 1, { type: 'fetch', ids: [] })
  assert.ok(cluster.settle(cluster.propose(ROOT, ['k']).id))
  assert.equal([...new Set(cluster.sentOf('certificate').map(({ from }) => from))], [ROOT])
})

test.run()
