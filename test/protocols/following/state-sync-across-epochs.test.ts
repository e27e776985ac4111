// runs in CI
/**
 * Confirmations cover the epoch of each entry of a snapshot, and each reconfiguration that its
 * history lacks (SNAP-32 and SNAP-33).
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat } from '../../../src/lib/base/bytes.js'
import { present } from '../../../src/lib/base/errors.js'
import { decodeEntry, encodeEntry, type HistoryEntry } from '../../../src/lib/core/journal/execution-history-entries.js'
import type { Journal } from '../../../src/lib/core/journal/journal.js'
import type { ReconfigurationStep } from '../../../src/lib/core/model/reconfiguration.js'
import { FrameReader, framed } from '../../../src/lib/protocols/state-sync/frames.js'
import { endsEpoch } from '../../../src/lib/protocols/state-sync/snapshot-history.js'
import { change } from '../../core/membership/eviction.js'
import { withExpiry } from '../../core/membership/with-expiry.js'
import { SmallCluster } from '../../core/small-cluster.js'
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

const asEarlierRelease: Bend = (_, message) => (message.type === 'state-epochs' ? undefined : message)

/** The Byzantine signer moves one entry of its history, and pretends to be of an earlier release. */
function moving(from: number, to: number): Bend {
  let pastBytes = 0
  return (signer, message) => {
    if (signer !== LIAR) return message
    if (message.type === 'snapshot') pastBytes = message.pastBytes
    if (message.type !== 'part') return asEarlierRelease(signer, message)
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

test('another order within an epoch is confirmed, and so is a snapshot among signers of an earlier release', () => {
  const cluster = withTwoEpochs()
  for (const bend of [moving(0, 1), asEarlierRelease]) {
    const beside = join(cluster, bend)
    assert.equal(beside.suspected, [])
    assertSameEpochs(beside, cluster)
  }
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
  const amongEarlier = join(cluster, (from, message) => asEarlierRelease(from, message) && withRival(from, message))
  assert.not.ok(amongEarlier.isOver)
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

test.run()
