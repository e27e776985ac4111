// runs in CI
/**
 * Tests state sync after a garbage-collection epoch. The peer gets the retained history of the
 * earlier epochs and accepts nothing else, whatever the first signer that it asks claims about
 * them.
 */
import { test } from 'uvu'
import * as assert from 'uvu/assert'
import { concat, type Id, toHex } from '../../../src/lib/base/bytes.js'
import {
  decodeEntry,
  encodeEntry,
  type HistoryEntry,
} from '../../../src/lib/protocol/core/journal/execution-history-entries.js'
import type { Manifest } from '../../../src/lib/protocol/model/manifest.js'
import { stateDigest } from '../../../src/lib/protocol/model/signed-statement-digests.js'
import { framed } from '../../../src/lib/protocol/state-sync/frames.js'
import { HistoryDigest } from '../../../src/lib/protocol/state-sync/history-digest.js'
import { change } from '../core/membership/eviction.js'
import { FAKE, SmallCluster } from '../core/small-cluster.js'
import { BeginningBeside, type BesideOptions } from './joining-peer.js'

const N = 7
const LIAR = 2
const TIME = 1_700_000_100
const OTHER = 'ab'.repeat(32)
const LIMIT_MS = 1_200_000

/**
 * Creates a cluster with a garbage-collection epoch, with expired and unexpired transactions before
 * that epoch, and with later transactions.
 */
function renewed() {
  const cluster = new SmallCluster({ n: N })
  const submit = (keys: string[], expiry: number | null = null): Id => {
    const txId = cluster.submit(0, cluster.transaction(keys, '', { expiry }))
    cluster.run(1000)
    return txId
  }
  const [over, lasting, keyless] = [submit(['a'], TIME - 1), submit(['a', 'b'], TIME), submit([])]
  const { transaction, next } = change(cluster, { type: 'renew', time: TIME })
  cluster.submit(1, transaction)
  cluster.run(5000)
  cluster.restartEach()
  cluster.run(1000)
  assert.ok(cluster.signers.every((signer) => signer?.journal.manifest.epoch === 1))
  return { cluster, next, over, known: [lasting, keyless, submit(['b'])] }
}

function begins(cluster: SmallCluster, bend?: BesideOptions['bend']): BeginningBeside {
  const beside = new BeginningBeside(cluster, { first: LIAR, ...(bend && { bend }) })
  beside.run(LIMIT_MS)
  assert.ok(
    beside.isOver,
    `it has not begun: ${JSON.stringify([beside.beginning.progress, beside.suspected.slice(0, 3)])}`,
  )
  return beside
}

/**
 * Checks that a peer has the same state as the signers, apart from the history that they may
 * garbage-collect.
 */
function isTrue(beside: BeginningBeside, { over, known }: ReturnType<typeof renewed>): void {
  const { executor, learner } = beside.nextLife()
  const { orderDigest, machineDigest, executed } = beside.digestsOf(0)
  assert.equal(
    [learner.journal.logs.orderDigest, executor.machineDigest, executor.executedBatches],
    [orderDigest, machineDigest, executed],
  )
  for (const txId of known) {
    assert.ok(learner.journal.hasExecuted(txId))
    assert.equal(executor.outcome(txId)?.receipt, beside.outcomeAt(0, txId)?.receipt)
  }
  assert.not.ok(learner.journal.hasExecuted(over))
}

/** Gives the Byzantine signer's snapshot a different history, signed as if it were genuine. */
function withPast(cluster: SmallCluster, manifest: Manifest, lie: (entries: HistoryEntry[]) => HistoryEntry[]) {
  const [body = new Uint8Array()] = begins(cluster).heard.flatMap(({ message }) =>
    message.type === 'part' ? [message.bytes] : [],
  )
  let name = ''
  let made = new Uint8Array()
  const bend: NonNullable<BesideOptions['bend']> = (from, message) => {
    if (from !== LIAR) return message
    if (message.type === 'part') return { ...message, snapshot: name, bytes: made }
    if (message.type !== 'snapshot') return message
    const entries: HistoryEntry[] = []
    for (let at = 0, end = 0; at < message.pastBytes; at = end) {
      end = at + 4 + new DataView(body.buffer, body.byteOffset).getUint32(at)
      entries.push(decodeEntry(body.slice(at + 4, end)))
    }
    const encoded = lie(entries).map(encodeEntry)
    const digest = new HistoryDigest(manifest.clusterId)
    for (const entry of encoded) digest.add(entry)
    const past = concat(...encoded.map(framed))
    made = new Uint8Array(concat(past, body.slice(message.pastBytes)))
    const said = { ...message, pastBytes: past.length, pastDigest: digest.digest() }
    const signed = stateDigest(manifest, said)
    name = toHex(signed)
    return { ...said, signature: FAKE.ed25519.sign(cluster.keys[LIAR]?.link ?? new Uint8Array(), signed) }
  }
  return bend
}

test('state sync gives a peer the history that garbage collection retains, and the transactions that must not be executed again', () => {
  const made = renewed()
  const beside = begins(made.cluster)
  assert.equal(beside.suspected, [])
  isTrue(beside, made)
})

const isOf =
  <T extends HistoryEntry['type']>(type: T) =>
  (entry: HistoryEntry): entry is HistoryEntry & { type: T } =>
    entry.type === type

/** Modifies the entries of one type. */
const changing =
  <T extends HistoryEntry['type']>(type: T, to: (entry: HistoryEntry & { type: T }) => HistoryEntry[]) =>
  (entries: HistoryEntry[]) =>
    entries.flatMap((entry) => (isOf(type)(entry) ? to(entry) : [entry]))

const LIES: Record<string, [lie: (entries: HistoryEntry[]) => HistoryEntry[], words: RegExp]> = {
  'a transaction that may come again is left out': [changing('keyless', () => []), /report a different state/],
  'it gave another receipt': [
    changing('keyless', (entry) => [{ ...entry, receipt: '{"ok":false,"reason":"no"}' }]),
    /report a different state/,
  ],
  'it expires at another time': [changing('keyless', (entry) => [{ ...entry, expiry: TIME + 9 }]), /a different state/],
  'more was forgotten': [changing('renewal', (entry) => [{ ...entry, forgotten: 9 }]), /report a different state/],
  'other batches were executed': [changing('renewal', (entry) => [{ ...entry, digest: OTHER }]), /a different state/],
  'more batches were executed': [
    changing('renewal', (entry) => [{ ...entry, executed: entry.executed + 1 }]),
    /more than \d+ batches|\d+ batches, not \d+/,
  ],
  'a key has another height': [
    changing('keys', (entry) => [{ ...entry, heights: entry.heights.map((height) => height + 1) }]),
    /its order does not match/,
  ],
  'a key has no height': [changing('keys', (entry) => [{ ...entry, heights: [] }]), /without a height and a head each/],
  'a key stands there twice': [changing('keys', (entry) => [entry, entry]), /keys that do not ascend/],
  'there was no renewal': [changing('renewal', () => []), /a renewal without its change/],
  'another change was the renewal': [
    changing('renewal', (entry) => [{ ...entry, change: OTHER }]),
    /a renewal without its change/,
  ],
  'the renewal came later': [
    (entries) => [...entries.filter((one) => !isOf('renewal')(one)), ...entries.filter(isOf('renewal'))],
    /a renewal without its change/,
  ],
  'there were two': [changing('renewal', (entry) => [entry, entry]), /an entry of kind “renewal” behind/],
}

test('state sync gives a peer the correct state, whatever a signer claims about the time before a garbage-collection epoch', () => {
  const made = renewed()
  for (const [what, [lie, words]] of Object.entries(LIES)) {
    const beside = begins(made.cluster, withPast(made.cluster, made.next, lie))
    assert.ok(beside.suspected.length > 0, what)
    for (const { signer, reason } of beside.suspected) assert.match(`${signer} ${reason}`, words, what)
    assert.ok(
      beside.suspected.every(({ signer }) => signer === LIAR),
      what,
    )
    isTrue(beside, made)
  }
})

test('a history that ends before its reconfiguration is rejected, and does not stop the node', () => {
  const made = renewed()
  const executed = made.cluster.executed[0]?.length ?? 0
  const bend = withPast(made.cluster, made.next, (entries) =>
    entries.filter(isOf('renewal')).map((entry) => ({ ...entry, executed: executed + 1 })),
  )
  const beside = begins(made.cluster, bend)
  assert.match(beside.suspected[0]?.reason ?? '', /a renewal without its change/)
  isTrue(beside, made)
})

test('a signer that reports an earlier epoch cannot make the node open its links again', () => {
  const made = renewed()
  const reported: number[] = []
  const beside = new BeginningBeside(made.cluster, {
    first: LIAR,
    links: made.next,
    onNewManifest: ({ epoch }) => reported.push(epoch),
    bend: (from, message) => (from === LIAR && message.type === 'changes' ? { ...message, changes: [] } : message),
  })
  beside.run(LIMIT_MS)
  assert.equal(reported, [])
  isTrue(beside, made)
})

test('a source may lead back to an epoch in which the cluster can still be, unless it is the first', () => {
  const made = renewed()
  const { epoch } = made.next
  const sourcesThatLeadBack = (earliestEpoch: number): number[] => {
    const sources: number[] = []
    const links = { ...made.next, epoch: epoch + 1, manifestId: 'f'.repeat(64) }
    new BeginningBeside(made.cluster, { links, earliestEpoch, onNewManifest: (_, signer) => sources.push(signer) }).run(
      2000,
    )
    return sources
  }
  assert.equal([sourcesThatLeadBack(epoch), sourcesThatLeadBack(epoch + 1)], [[1], []])
})

test.run()
