// runs in CI
/**
 * Confirmations cover the epoch of each entry of a snapshot, and each reconfiguration that its
 * history lacks (SNAP-32 and SNAP-33). What a later epoch drops has no effect after them (SNAP-36).
 */
import { mock } from 'node:test'
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, fromHex, type Id, toHex } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { SnapshotTrial } from '../../../src/lib/node/replica/snapshots/snapshot-trial.js'
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { Journal } from '../../../src/lib/protocol/core/journal/journal.js'
import type { ReconfigurationStep } from '../../../src/lib/protocol/model/reconfiguration.js'
import { type StateStatement, stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { transactionId } from '../../../src/lib/protocol/model/transaction.js'
import { FrameReader, framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import { endsEpoch } from '../../../src/lib/protocol/state-sync/snapshot-history.js'
import { change } from '../core/membership/eviction.js'
import { withExpiry } from '../core/membership/with-expiry.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from './joining-peer.js'

type Bend = NonNullable<BesideOptions['bend']>

const LIAR = 2
const TIME = 1_600_000_000

const journalOf = (cluster: SmallCluster) => present(cluster.signers[0], 'a running signer').journal
const approved = (cluster: SmallCluster, step: ReconfigurationStep) =>
  change(cluster, step, journalOf(cluster).manifest, 2).transaction

function reconfigure(cluster: SmallCluster, step: ReconfigurationStep, expiry?: number): void {
  const { epoch } = journalOf(cluster).manifest
  if (expiry === undefined) cluster.submit(0, approved(cluster, step))
  else {
    const batch = withExpiry(cluster, approved(cluster, step), expiry)
    cluster.inject(batch.initiator, 0, { type: 'have', batch, certificate: null })
  }
  assert.ok(cluster.runUntil(() => cluster.signers.every((signer) => signer?.journal.closingReconfiguration)))
  cluster.restartEach()
  cluster.run(1000)
  assert.is(journalOf(cluster).manifest.epoch, epoch + 1)
}

function write(cluster: SmallCluster, ...keyLists: string[][]): void {
  for (const keys of keyLists) {
    cluster.submit(0, cluster.transaction(keys))
    cluster.run(1000)
  }
}

/** Entry 4 of the history is the reconfiguration. Entries 3 and 7 are transactions without keys. */
function withTwoEpochs(): SmallCluster {
  const cluster = new SmallCluster({ n: 7 })
  write(cluster, ['a'], ['b'], [])
  reconfigure(cluster, { type: 'evict', publicKey: present(cluster.manifest.signers[6], 'a signer').publicKey })
  cluster.crash(6)
  write(cluster, ['d'], [])
  return cluster
}

function join(cluster: SmallCluster, bend: Bend): BeginningBeside {
  const beside = new BeginningBeside(cluster, { first: LIAR, linked: [0, 1, 2, 3, 4, 5], bend })
  beside.run(30_000)
  return beside
}

const withoutEpochs: Bend = (_, message) => (message.type === 'state-epochs' ? undefined : message)

/** The Byzantine signer moves one entry of its history. */
function moving(from: number, to: number): Bend {
  let pastBytes = 0
  return (signer, message) => {
    if (signer !== LIAR) return message
    if (message.type === 'snapshot') pastBytes = message.pastBytes
    if (message.type !== 'part') return message
    const entries: HistoryEntry[] = [...new FrameReader().read(message.bytes.slice(0, pastBytes))].map(decodeEntry)
    assert.is(entries.findIndex(endsEpoch), 4)
    entries.splice(to, 0, ...entries.splice(from, 1))
    const past = entries.map((entry) => framed(encodeEntry(entry)))
    return { ...message, bytes: concat(...past, message.bytes.slice(pastBytes)) }
  }
}

function assertSameEpochs(beside: BeginningBeside, cluster: SmallCluster): void {
  const describe = ({ epochs, epochStartPosition, executedSet }: Journal) => [
    epochs.chain.map(({ transaction }) => transaction),
    ...[epochs.renewedAt, epochStartPosition, executedSet],
  ]
  assert.equal(describe(beside.nextLife().learner.journal), describe(journalOf(cluster)))
}

const suspicionsOf = ({ suspected }: BeginningBeside) => suspected.map(({ signer, reason }) => `${signer}: ${reason}`)

for (const [what, from, to, words] of [
  ['a batch into the next epoch', 1, 4, /report a different state/],
  ['a batch into the previous epoch', 5, 4, /report a different state/],
  ['a transaction without keys into the next epoch', 3, 7, /report a different state/],
  ['a transaction without keys into the reconfiguration', 7, 5, /in the batch of a reconfiguration/],
] as const)
  test(`a snapshot that moves ${what} is rejected`, () => {
    const cluster = withTwoEpochs()
    const beside = join(cluster, moving(from, to))
    assert.match(suspicionsOf(beside).join(), new RegExp(`^${LIAR}: .*${words.source}`))
    assertSameEpochs(beside, cluster)
  })

test('another order within an epoch is confirmed', () => {
  const cluster = withTwoEpochs()
  const beside = join(cluster, moving(0, 1))
  assert.equal(beside.suspected, [])
  assertSameEpochs(beside, cluster)
})

test('a STATE without its STATE-EPOCHS confirms nothing', () => {
  const forge = moving(1, 4)
  const beside = join(withTwoEpochs(), (from, message) => withoutEpochs(from, message) && forge(from, message))
  assert.not.ok(beside.isOver)
})

/** Garbage collection has dropped the first renewal, and the second was skipped as expired. */
function withExpiredRenewals() {
  const cluster = new SmallCluster({ n: 6 })
  write(cluster, ['a'])
  const rival = { ...approved(cluster, { type: 'renew', time: TIME + 9 }), expiry: 1 }
  reconfigure(cluster, { type: 'renew', time: TIME }, 1)
  reconfigure(cluster, { type: 'renew', time: TIME + 1 }, 1)
  write(cluster, ['b'])
  const withRival: Bend = (from, message) =>
    from === LIAR && message.type === 'changes' ? { ...message, changes: message.changes.with(0, rival) } : message
  return { cluster, withRival }
}

test('a node joins although the history lacks reconfigurations that had an expiry', () => {
  const { cluster } = withExpiredRenewals()
  const beside = join(cluster, (_, message) => message)
  assert.equal(beside.suspected, [])
  assertSameEpochs(beside, cluster)
})

test('an approved rival cannot take the place of such a reconfiguration', () => {
  const { cluster, withRival } = withExpiredRenewals()
  const beside = join(cluster, withRival)
  assert.match(suspicionsOf(beside).join(), new RegExp(`^${LIAR}: .*report a different state`))
  assertSameEpochs(beside, cluster)
})

test('a snapshot that claims another epoch gets no honest signer suspected', () => {
  const [cluster, twin] = [new SmallCluster({ n: 6 }), new SmallCluster({ n: 6 })]
  write(twin, ['a'], ['b'])
  const { heard } = join(twin, (_, message) => message)
  write(cluster, ['a'])
  reconfigure(cluster, { type: 'retention', seconds: 3600 })
  const beside = join(cluster, (from, message) => {
    if (from !== LIAR || !['changes', 'snapshot', 'part'].includes(message.type)) return message
    return heard.find((one) => one.from === LIAR && one.message.type === message.type)?.message
  })
  assert.is(beside.beginning.progress.phase, 'rehearsing')
  assert.equal(beside.suspected, [])
  beside.run(300_000)
  assert.equal(beside.suspected, [])
  assertSameEpochs(beside, cluster)
})

const [HONEST, ACCOMPLICE] = [0, 3]
const NOW = 1_700_000_000

/** Two of the seven signers may be Byzantine, so a snapshot needs three confirmations. */
function underRetention(...keyLists: string[][]): SmallCluster {
  const cluster = new SmallCluster({ n: 7, tolerance: '1/3' })
  write(cluster, ...keyLists)
  reconfigure(cluster, { type: 'retention', seconds: 3600 })
  return cluster
}

const renew = (cluster: SmallCluster) => reconfigure(cluster, { type: 'renew', time: NOW - 1000 })

function signed<M extends StateStatement>(cluster: SmallCluster, signer: number, message: M) {
  const { link } = present(cluster.keys[signer], 'a key')
  return { ...message, signature: FAKE.ed25519.sign(link, stateDigest(journalOf(cluster).manifest, message)) }
}

/** The Byzantine source changes the entries of its history, and signs the result. */
function forging(cluster: SmallCluster, forge: (entries: HistoryEntry[]) => void): Bend {
  const heard = join(cluster, (_, message) => message).heard.map(({ message }) => message)
  const [offer, part] = [heard.find(({ type }) => type === 'snapshot'), heard.find(({ type }) => type === 'part')]
  assert.ok(offer?.type === 'snapshot' && part?.type === 'part')
  const entries = [...new FrameReader().read(part.bytes.slice(0, offer.pastBytes))].map(decodeEntry)
  forge(entries)
  const digest = new HistoryDigest(cluster.manifest.clusterId)
  for (const entry of entries) digest.add(encodeEntry(entry))
  const forged = signed(cluster, LIAR, { ...offer, pastDigest: digest.digest() })
  const snapshot = toHex(stateDigest(journalOf(cluster).manifest, forged))
  const bytes = concat(...entries.map((entry) => framed(encodeEntry(entry))), part.bytes.slice(offer.pastBytes))
  return (from, message) => {
    if (from !== LIAR) return message
    return message.type === 'snapshot' ? forged : message.type === 'part' ? { ...part, snapshot, bytes } : message
  }
}

/** An honest signer is asked after a renewal, and the second Byzantine signer after `later`. */
function confirmInTurn(cluster: SmallCluster, bend: Bend, later: () => void): BeginningBeside {
  const beside = new BeginningBeside(cluster, { first: LIAR, bend })
  for (const signer of cluster.signers.keys()) if (signer !== LIAR) beside.setLink(signer, 'disconnected')
  beside.run(2000)
  assert.is(beside.beginning.progress.phase, 'rehearsing')
  renew(cluster)
  beside.setLink(HONEST, 'connected')
  beside.run(10_000)
  later()
  beside.setLink(ACCOMPLICE, 'connected')
  beside.run(20_000)
  return beside
}

function assertTrueState(beside: BeginningBeside, cluster: SmallCluster): void {
  for (const signer of [1, 4]) beside.setLink(signer, 'connected')
  beside.run(30_000)
  const { epoch } = journalOf(cluster).manifest
  const { executor } = beside.nextLife(cluster.executed[HONEST]?.filter(({ batch }) => batch.epoch === epoch))
  assert.is(executor.machineDigest, beside.digestsOf(HONEST).machineDigest)
}

for (const isForged of [true, false])
  test(`after a renewal, a trial ${isForged ? 'skips nothing for a forged id' : 'still skips a duplicate'}`, () => {
    const cluster = underRetention(['a'])
    const transaction = cluster.transaction(['b'], '', { expiry: NOW + 30 })
    const txId = transactionId(cluster.manifest.clusterId, transaction)
    const bend = forging(cluster, ([first]) => {
      if (isForged && first?.type === 'batch') first.transactions.txIds = fromHex(txId)
    })
    const beside = confirmInTurn(cluster, bend, () => {
      for (const signer of isForged ? [0] : [0, 1]) cluster.submit(signer, transaction)
      cluster.run(1000)
      const last = present(cluster.executed[ACCOMPLICE]?.at(-1), 'the batch')
      assert.equal([last.batch.txIds, last.skipped.size], [[txId], isForged ? 0 : 1])
      last.skipped = new Map([[0, 'duplicate']])
    })
    assertTrueState(beside, cluster)
    assert.is(beside.beginning.turnCount > 1, isForged)
  })

test('a trial skips nothing for the cut-off time of a rival renewal that the chain has dropped', () => {
  const cluster = underRetention(['a'])
  const rival = { ...approved(cluster, { type: 'renew', time: NOW + 100 }), expiry: 1 }
  renew(cluster)
  const bend: Bend = (from, message) =>
    from === LIAR && message.type === 'changes' ? { ...message, changes: message.changes.with(1, rival) } : message
  const beside = confirmInTurn(cluster, bend, () => {
    cluster.submit(0, cluster.transaction(['b'], '', { expiry: NOW + 30 }))
    cluster.run(1000)
    present(cluster.executed[ACCOMPLICE]?.at(-1), 'the batch').skipped = new Map([[0, 'duplicate']])
  })
  assertTrueState(beside, cluster)
})

test('a trial leaves out no batch whose id the snapshot has given to an old batch without keys', () => {
  const proposeTwo = (cluster: SmallCluster): Id[] => {
    for (let i = 0; i < 2; i++) {
      cluster.submit(LIAR, cluster.transaction(['b'], '', { expiry: NOW + 30 }))
      cluster.run(5)
    }
    cluster.run(1000)
    return cluster.orderAt(HONEST).slice(-2)
  }
  const [cluster, twin] = [underRetention([], []), underRetention([], [])]
  renew(twin)
  const [leftOut = ''] = proposeTwo(twin)
  const forge = forging(cluster, (entries) => {
    const [first, second] = entries.filter((entry) => entry.type === 'batch')
    assert.ok(first && second)
    second.id = (BigInt(`0x${first.id}`) ^ BigInt(`0x${second.id}`) ^ BigInt(`0x${leftOut}`))
      .toString(16)
      .padStart(64, '0')
    first.id = leftOut
  })
  const execute = mock.method(SnapshotTrial.prototype, 'execute')
  const close = mock.method(SnapshotTrial.prototype, 'close')
  const bend: Bend = (from, message) => {
    if (from !== ACCOMPLICE) return forge(from, message)
    const trial = execute.mock.calls.at(-1)?.this
    const isReport = message.type === 'state' || message.type === 'state-epochs'
    if (!isReport || close.mock.callCount() > 0 || !(trial instanceof SnapshotTrial)) return message
    // The accomplice can compute what the trial reports, and first leads it past the second batch.
    const { epochsDigest, ...own } = present(trial.digests(), 'the digests')
    if (message.type === 'state-epochs') return { ...message, epochsDigest }
    const ids = message.ids.filter((id) => id !== leftOut)
    return own.executed < message.executed - 1
      ? { ...message, ids }
      : signed(cluster, from, { ...message, ...own, ids })
  }
  try {
    assertTrueState(
      confirmInTurn(cluster, bend, () => assert.is(proposeTwo(cluster)[0], leftOut)),
      cluster,
    )
  } finally {
    mock.restoreAll()
  }
})

test.run()
