// runs in CI
/**
 * A signer that has lost its records signs again only in an epoch that began after the loss. The
 * others start that epoch by themselves, and a Byzantine signer can neither hide the epoch of the
 * loss nor force many epochs.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { present } from '../../../../src/lib/base/errors.js'
import { finishSteps } from '../../../../src/lib/base/interruptible-computation.js'
import { Journal } from '../../../../src/lib/protocol/core/journal/journal.js'
import {
  decodeSnapshot,
  encodeSnapshot,
  type Snapshot,
  snapshotAfterStateSync,
  summarizeBatch,
} from '../../../../src/lib/protocol/core/journal/snapshot.js'
import { END_EPOCH } from '../../../../src/lib/protocol/core/membership/renewal-after-loss.js'
import { carryOverRecords } from '../../../../src/lib/protocol/core/state-loss/carry-over-records.js'
import { makeBatch } from '../../../../src/lib/protocol/model/transaction.js'
import type { DurableRecord } from '../../../../src/lib/protocol/model/write-ahead-log-records.js'
import { canSnapshot } from '../../../../src/lib/protocol/pruning/pruning-policy.js'
import { FAKE, HOP_MS, type Sent, SmallCluster, type SmallClusterOptions, START_MS } from '../small-cluster.js'

const N = 6
const [LOST, BYZANTINE] = [1, 5]

function start(options: Partial<SmallClusterOptions> = {}): SmallCluster {
  const cluster = new SmallCluster({ n: N, fanout: N - 1, entersEpochs: true, ...options })
  if (!options.retentionSeconds) assert.ok(cluster.settle(cluster.propose(LOST, ['a']).id))
  return cluster
}

function lose(cluster: SmallCluster, ...more: DurableRecord[]): void {
  cluster.crash(LOST)
  cluster.records[LOST]?.splice(0, Number.POSITIVE_INFINITY, { type: 'loss' }, ...more)
  cluster.executed[LOST] = []
  cluster.restart(LOST)
}

const epochAt = (cluster: SmallCluster, signer: number) => cluster.signers[signer]?.journal.manifest.epoch ?? -1
const stageOf = (cluster: SmallCluster) => cluster.signers[LOST]?.stateRecoveryProgress?.stage

/** Returns the epochs in which the signer has signed anything since its loss. */
function signedEpochs(cluster: SmallCluster): number[] {
  let epoch = 0
  const epochs = new Set<number>()
  for (const { type } of cluster.records[LOST] ?? []) {
    if (type === 'epoch') epoch++
    if (['vote', 'accept', 'promise', 'order'].includes(type)) epochs.add(epoch)
  }
  return [...epochs]
}

function askForEpoch(cluster: SmallCluster, from: number): void {
  for (const to of cluster.signers.keys())
    if (to !== from) cluster.inject(from, to, { type: 'renewal-request', epoch: epochAt(cluster, to), time: END_EPOCH })
}

for (const [name, options] of [
  ['without retention', {}],
  ['with the guard', { deltaMs: 50 }],
  ['under retention', { retentionSeconds: 86_400, timeBoundMs: 5_000 }],
] as const)
  test(`the others end the epoch once, and the signer votes only in the next one, ${name}`, () => {
    const cluster = start(options)
    const submit = (to: number) => {
      const expiry = 'retentionSeconds' in options ? 1_700_003_000 : null
      const transaction = cluster.transaction(['a'], '', { expiry })
      // The end of an epoch drops a queued transaction.
      const isExecuted = () => {
        const txId = cluster.submit(to, transaction)
        return cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.hasExecuted(txId)), 5000)
      }
      assert.ok(isExecuted() || isExecuted())
    }
    submit(0)
    const [epoch, cutOff] = [epochAt(cluster, 0), cluster.signers[0]?.journal.epochs.renewedAt]
    lose(cluster)
    submit(0)
    assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined, 10_000))
    cluster.run(30_000)
    submit(LOST)
    assert.equal(signedEpochs(cluster), [epoch + 1])
    assert.is(epochAt(cluster, 0), epoch + 1)
    assert.is(cluster.signers[0]?.journal.epochs.renewedAt, cutOff, 'no transaction expires sooner')
    assert.equal(cluster.suspicions, [])
  })

for (const [name, more] of [
  ['in the next epoch', []],
  ['within the epoch', [{ type: 'risk' }]],
] as const)
  test(`a signer recovers ${name} although each response arrives after it has asked again`, () => {
    const cluster = start()
    cluster.delay = () => 3 * cluster.manifest.timing.hopTimeoutMs
    lose(cluster, ...more)
    assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined, 300_000))
  })

/** Holds back what a signer sends, as a stalled disk does. The returned function delivers it in order. */
function stall(cluster: SmallCluster, signer: number): () => void {
  const held: Sent[] = []
  cluster.delay = (sent) => (sent.from === signer ? void held.push(sent) : HOP_MS)
  return () => {
    cluster.delay = () => HOP_MS
    for (const { from, to, message } of held) cluster.inject(from, to, message)
  }
}

test('LOSS-2: the response to an epoch check before a restart cannot hide a vote', () => {
  const cluster = start({ n: 4 })
  // Only signer 0 gets the vote on its batch, which lists a batch that nobody else has.
  cluster.delay = () => undefined
  cluster.propose(LOST, ['k'])
  cluster.delay = ({ from, to }) => (from + to === LOST ? HOP_MS : undefined)
  const { id } = cluster.propose(0, ['k'])
  cluster.run(3 * HOP_MS)
  const votes = () => cluster.recordsOf(LOST, 'vote').filter(({ batchId }) => batchId === id)
  const [before] = votes()
  assert.is(before?.view.pending.length, 1)

  const resume = stall(cluster, 0)
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === 'next-epoch'))
  cluster.crash(LOST)
  cluster.records[LOST]?.push({ type: 'loss' }, { type: 'risk' })
  cluster.restart(LOST)
  cluster.forget()
  assert.ok(cluster.runUntil(() => cluster.sentOf('recall').length > 0))
  resume()
  assert.ok(cluster.runUntil(() => votes().length > 0))
  cluster.run(5000)
  assert.not.ok(
    cluster.done.some(({ effect }) => effect.type === 'accuse'),
    'nobody is accused',
  )
  assert.equal(votes(), [before])
})

test('LOSS-2: a response from before a restart confirms no epoch', () => {
  const cluster = start()
  const resume = stall(cluster, 0)
  const { delay } = cluster
  cluster.delay = (sent) => (sent.from !== 0 && sent.message.type === 'recalled' ? undefined : delay(sent))
  lose(cluster)
  cluster.run(1000)
  cluster.delay = ({ message: { type } }) => (type === 'recall' ? undefined : HOP_MS)
  lose(cluster)
  cluster.run(1000)
  resume()
  assert.ok(cluster.signers[LOST]?.stateRecoveryProgress?.awaits.includes(0))
})

test('the others end the epoch although a wrong clock keeps them from the renewal that is due', () => {
  const cluster = start({ n: 5, retentionSeconds: 10 })
  const clockOf = (signer: number) => Math.floor((START_MS + cluster.now) / 1000) + (signer === 4 ? 8 : 0)
  // Without a time bound, only a submission sets a clock of this cluster.
  const runSeconds = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      for (const signer of cluster.signers.keys()) cluster.submitAll(signer, [], clockOf(signer))
      cluster.run(1000)
    }
  }
  const write = () => {
    cluster.submit(0, cluster.transaction(['a'], '', { expiry: clockOf(0) + 30 }), clockOf(0))
    runSeconds(1)
  }
  runSeconds(1)
  write()
  write()
  assert.is(epochAt(cluster, 0), 1)
  cluster.crash(LOST)
  runSeconds(15)
  lose(cluster)
  runSeconds(40)
  assert.is(stageOf(cluster), undefined)
})

/**
 * The Byzantine root signer hides a fast certificate, and the vote of the signer that then loses its
 * records. Later it shows the certificate to one signer, which is cut off. Returns the number of
 * different batches that the intact signers execute first.
 */
function hideCertificate(...accepted: DurableRecord[]): number {
  const cluster = new SmallCluster({ n: N, fanout: N - 1, entersEpochs: accepted.length === 0 })
  cluster.delay = ({ to, message: { type } }) => (to !== 4 && ['propose', 'vote'].includes(type) ? HOP_MS : undefined)
  const { id } = cluster.propose(BYZANTINE, ['k'])
  assert.ok(cluster.runUntil(() => cluster.signers[BYZANTINE]?.journal.isExecuted(id) === true))
  const { batch: hidden, committed } = present(cluster.signers[BYZANTINE]?.journal.get(id), 'the hidden batch')
  const { certificate } = present(committed, 'its decision')
  const body = { epoch: 0, initiator: BYZANTINE, sequence: 0, time: 1, transactions: [cluster.transaction(['k'])] }
  const { link } = present(cluster.keys[BYZANTINE], 'the keys')
  const rival = makeBatch(FAKE.ed25519, cluster.manifest.clusterId, link, body)

  cluster.delay = ({ message: { type } }) => (type === 'timeout' || type === 'prepare' ? undefined : HOP_MS)
  cluster.crash(BYZANTINE)
  cluster.records[BYZANTINE]?.splice(0)
  cluster.restart(BYZANTINE)
  lose(cluster, ...accepted)
  for (const to of cluster.signers.keys())
    for (const batch of [rival, hidden])
      cluster.inject(to === BYZANTINE ? 0 : BYZANTINE, to, { type: 'have', batch, certificate: null })
  assert.ok(cluster.runUntil(() => cluster.signers[LOST]?.hasLostRecords === false))

  cluster.delay = ({ from, to }) => (from === 0 || to === 0 ? undefined : HOP_MS)
  cluster.inject(BYZANTINE, 0, { type: 'certificate', certificate })
  cluster.run(30_000)
  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(() => [2, 3, 4].every((signer) => cluster.orderAt(signer).length > 0)))
  return new Set([0, 2, 3, 4].map((signer) => cluster.orderAt(signer)[0])).size
}

test('a withheld vote and a hidden certificate cannot fork the order', () => {
  assert.is(hideCertificate(), 1)
  assert.is(hideCertificate({ type: 'risk' }), 2, 'they can if the signer resumes within the epoch')
})

test('a Byzantine signer and two signers that lag cannot hide the epoch in which the signer has signed', () => {
  const cluster = start()
  // Signer 4 misses the fence, and signer 3 the closing certificate.
  const lagging = ({ to, message }: Sent) => {
    const closes = message.type === 'closed' || (message.type === 'executed' && message.fence !== null)
    return (to === 4 && message.type !== 'recall') || (to === 3 && closes) ? undefined : HOP_MS
  }
  cluster.delay = lagging
  for (const from of [0, BYZANTINE]) askForEpoch(cluster, from)
  assert.ok(cluster.runUntil(() => epochAt(cluster, LOST) === 1))
  cluster.propose(LOST, ['a'])
  cluster.run(10 * HOP_MS)
  assert.equal(signedEpochs(cluster), [0, 1])
  assert.equal([epochAt(cluster, 3), epochAt(cluster, 4)], [0, 0])

  cluster.delay = (sent) => (sent.to === LOST && sent.from !== 3 && sent.from !== 4 ? undefined : lagging(sent))
  cluster.forget()
  lose(cluster)
  for (let i = 0; i < 50; i++) {
    cluster.run(200)
    for (const { to, message } of cluster.sentOf('recall')) {
      const lie = { question: message.question, needs: 0, batches: 0, hasRecords: true, said: [] }
      if (to === BYZANTINE) cluster.inject(BYZANTINE, LOST, { type: 'recalled', ...lie })
    }
  }
  assert.equal(cluster.signers[LOST]?.stateRecoveryProgress, { stage: 'epoch-check', awaits: [0, 2, 3], lacks: 0 })

  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined))
  assert.ok(cluster.settle(cluster.propose(LOST, ['a']).id))
  assert.equal(signedEpochs(cluster), [2])
})

test('a Byzantine signer that votes, but neither responds nor approves, cannot keep the signer out', () => {
  const cluster = start()
  cluster.delay = ({ from, message: { type } }) =>
    from === BYZANTINE && (type === 'recalled' || type.startsWith('renewal')) ? undefined : HOP_MS
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined))
})

test('a Byzantine signer that keeps asking gets ever fewer epochs, and does not use up those of others', () => {
  const cluster = start()
  for (let second = 0; second < 600; second += 2) {
    askForEpoch(cluster, BYZANTINE)
    cluster.run(2000)
  }
  assert.is(epochAt(cluster, 0), 3)
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined, 10_000))
})

test('if the others approve no epoch, the signer stays silent across restarts, and takes no snapshot', () => {
  const cluster = start()
  cluster.delay = ({ message: { type } }) => (type === 'renewal-request' ? undefined : HOP_MS)
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === 'next-epoch'))
  cluster.restartEach()
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  assert.equal([stageOf(cluster), signedEpochs(cluster)], ['next-epoch', []])
  assert.not.ok(canSnapshot(present(cluster.signers[LOST], 'the signer')))
  cluster.delay = () => HOP_MS
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined))
})

test('a rollback into the epoch of the loss silences the signer again, even after a snapshot', () => {
  const cluster = start()
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined))
  const journal = new Journal(cluster.manifest)
  // Like a snapshot, the record `rejoin` shows only that the signer has lost records at some time.
  for (const record of cluster.records[LOST] ?? [])
    journal.apply(record.type === 'recovered' ? { type: 'rejoin' } : record)
  assert.not.ok(journal.isSuspended)
  journal.apply({ type: 'forget', stands: 1 })
  assert.equal([journal.manifest.epoch, journal.isSuspended], [0, true])
})

test('a signer that every quorum needs waits until the risk is accepted, and then has the epoch ended', () => {
  const cluster = start({ n: 4 })
  lose(cluster)
  cluster.run(30_000)
  assert.equal([stageOf(cluster), signedEpochs(cluster)], ['next-epoch', []])
  cluster.crash(LOST)
  cluster.records[LOST]?.push({ type: 'loss' }, { type: 'risk' })
  cluster.restart(LOST)
  cluster.run(30_000)
  assert.equal([stageOf(cluster), epochAt(cluster, 0)], [undefined, 1])
  assert.ok(cluster.settle(cluster.propose(LOST, ['a']).id))
})

test('RESTART-15: recovering signers that restart together do not wait for each other’s logs', () => {
  const cluster = start({ deltaMs: 50 })
  const lost = [0, 1, 2, 3]
  const restartWith = (...records: DurableRecord[]) => {
    for (const signer of lost) cluster.crash(signer)
    for (const signer of lost) {
      cluster.records[signer]?.push(...records)
      cluster.restart(signer)
    }
  }
  for (const signer of lost) [cluster.records[signer], cluster.executed[signer]] = [[], []]
  restartWith({ type: 'loss' })
  assert.ok(cluster.runUntil(() => lost.every((signer) => cluster.orderAt(signer).length > 0)))
  restartWith({ type: 'loss' }, { type: 'risk' })
  assert.ok(lost.every((signer) => cluster.signers[signer]?.isVerifyingLog))
  assert.ok(cluster.runUntil(() => lost.every((signer) => epochAt(cluster, signer) > 0)))
})

test('RESTART-14: a signer that has recovered counts again for a log that is still being verified', () => {
  const cluster = new SmallCluster({ n: 5, fanout: 4, deltaMs: 50, entersEpochs: true })
  assert.ok(cluster.settle(cluster.propose(0, ['a']).id))
  const [restarted, intact, silent, lost] = [0, 3, 4, [1, 2]] as const
  cluster.delay = ({ from, message }) => (from === silent && message.type !== 'recalled' ? undefined : HOP_MS)
  for (const signer of [restarted, ...lost]) cluster.crash(signer)
  for (const signer of lost) {
    cluster.records[signer] = [{ type: 'loss' }, { type: 'risk' }]
    cluster.executed[signer] = []
  }
  for (const signer of [...lost, restarted]) cluster.restart(signer)
  assert.ok(cluster.runUntil(() => lost.every((signer) => !cluster.signers[signer]?.hasLostRecords)))
  cluster.submit(intact, cluster.transaction(['b']))
  assert.ok(cluster.runUntil(() => !cluster.signers[restarted]?.isVerifyingLog))
  assert.ok(cluster.runUntil(() => cluster.signers[restarted]?.journal.logs.heightOf('b') === 1))
})

/** Starts a journal from a stored snapshot, whose batches another signer has supplied. */
function restored(cluster: SmallCluster, snapshot: Snapshot): Journal {
  const [journal, { clusterId }] = [new Journal(cluster.manifest), cluster.manifest]
  const history = (cluster.executed[0] ?? []).slice(0, snapshot.executed).map(summarizeBatch)
  journal.restore(history, decodeSnapshot(clusterId, encodeSnapshot(clusterId, snapshot)))
  return journal
}

/** Repairs the signer from a snapshot of the cluster's first batches. */
function repaired(cluster: SmallCluster, records: DurableRecord[], executed: number): Journal {
  const { logs, epochs } = present(cluster.signers[0], 'signer 0').journal
  const changes = epochs.reconfigurations.filter(({ batchId }) => (logs.positionOf(batchId) ?? 0) < executed)
  const snapshot = snapshotAfterStateSync({ records: 0, executed, changes })
  const { publicKey } = present(cluster.manifest.signers[LOST], 'the signer')
  const own = { publicKey, base: new Journal(cluster.manifest).snapshot(), batchIds: [], records }
  const carried = present(finishSteps(carryOverRecords(restored(cluster, snapshot), own)), 'the carried records')
  const journal = restored(cluster, { ...snapshot, ...carried.kept })
  for (const record of carried.records) journal.apply(record)
  return journal
}

for (const [name, more] of [
  ['in the next epoch', []],
  ['within the epoch', [{ type: 'risk' }]],
] as const)
  test(`a repair neither repeats nor shortens a recovery ${name}, however old its snapshot is`, () => {
    const cluster = start()
    lose(cluster, ...more)
    assert.ok(cluster.runUntil(() => epochAt(cluster, LOST) === 1))
    assert.ok(cluster.settle(cluster.propose(LOST, ['a']).id))
    const stateOf = (journal: Journal) => [
      ...[journal.manifest.epoch, journal.nextSequence(LOST)],
      ...[journal.isRecoveringState, journal.isSuspended],
    ]
    const records: DurableRecord[] = [...(cluster.records[LOST] ?? []), { type: 'loss' }]
    const intact = new Journal(cluster.manifest)
    for (const [index, record] of records.entries()) {
      intact.apply(record)
      if (intact.logs.count === 0) continue
      for (const executed of intact.manifest.epoch > 0 ? [1, 2] : [1]) {
        const journal = repaired(cluster, records.slice(0, index + 1), executed)
        assert.equal(stateOf(journal), stateOf(intact))
        assert.ok(journal.needsNextEpoch || !intact.needsNextEpoch)
      }
    }
  })

test('a signer that has resumed at a risk asks for the end of the epoch even after a checkpoint or a repair', () => {
  const cluster = start()
  lose(cluster, { type: 'risk' })
  assert.ok(cluster.runUntil(() => epochAt(cluster, LOST) === 1))
  const records = cluster.records[LOST] ?? []
  const resumed = records.findIndex(({ type }) => type === 'return')
  const afterCheckpoint = (replayed: DurableRecord[]) => {
    const journal = new Journal(cluster.manifest)
    for (const record of replayed) journal.apply(record)
    return restored(cluster, journal.snapshot())
  }
  assert.ok(afterCheckpoint(records.slice(0, resumed + 1)).needsNextEpoch)
  assert.not.ok(afterCheckpoint(records).needsNextEpoch)
  // If the signer holds the fence when it resumes, the following epoch must end too.
  const late = records.toSpliced(resumed, 1).toSpliced(resumed + 1, 0, present(records[resumed], 'the record'))
  assert.ok(afterCheckpoint(late).needsNextEpoch)
  assert.ok(repaired(cluster, late, 2).needsNextEpoch)
})

test('one signer and one that lags cannot confirm an epoch that tolerates no Byzantine signer', () => {
  const cluster = start({ n: 5, fanout: 4 })
  const responders = new Set([0, 2])
  cluster.delay = ({ from, message }) => (message.type === 'recalled' && !responders.has(from) ? undefined : HOP_MS)
  lose(cluster)
  cluster.run(20_000)
  assert.is(stageOf(cluster), 'epoch-check')
  responders.add(3)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined, 20_000))
})

test('a signer that has used up its requests after repairs still gets an epoch after a loss', () => {
  const cluster = start()
  for (let second = 0; second < 20; second++) {
    askForEpoch(cluster, LOST)
    cluster.run(1000)
  }
  assert.is(epochAt(cluster, 0), 2)
  lose(cluster)
  assert.ok(cluster.runUntil(() => stageOf(cluster) === undefined, 20_000))
})

test.run()
