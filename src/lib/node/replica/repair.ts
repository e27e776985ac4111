/**
 * Repairs a node whose base, summaries or values are damaged, although its records are intact
 * (protocol/damage.md). Such a node starts without a state, and installs a snapshot here.
 */
import type { Id } from '../../base/bytes.js'
import { present } from '../../base/errors.js'
import { decodeSummaries, toRestorableSummaries } from '../../protocol/core/journal/execution-history-entries.js'
import { Journal } from '../../protocol/core/journal/journal.js'
import { decodeSnapshot, encodeSnapshot } from '../../protocol/core/journal/snapshot.js'
import type { JournalMemory } from '../../protocol/core/journal/storage-interfaces.js'
import { carryOverRecords } from '../../protocol/core/state-loss/carry-over-records.js'
import {
  type DurableRecord,
  decodeRecord,
  encodedRecords,
  recordCodec,
} from '../../protocol/model/write-ahead-log-records.js'
import { runInSlices } from '../../system/run-in-slices.js'
import type { SignerStore } from '../storage/leveldb-record-store.js'
import { statementsOf } from './checkpoints/extract-statements.js'
import type { ReplicaOptions } from './options.js'
import type { ConfirmedSnapshot } from './snapshots/snapshot-fetcher.js'

interface DamagedNode {
  store: SignerStore
  memory: JournalMemory
  options: Pick<ReplicaOptions, 'config' | 'log'>
}

const TOO_OLD = 'the snapshot is older than this node’s records, so it fetches another one'
const REPAIRED = 'the snapshot replaces the damaged state'

/** Installs the snapshot together with the signer's own statements, unless it is too old. */
export async function repairSigner(node: DamagedNode, publicKey: Uint8Array, confirmed: ConfirmedSnapshot) {
  const { store, memory, options } = node
  const { manifest } = options.config
  const { clusterId } = manifest
  const records = await readRecords(store, clusterId)
  const base = confirmed.makeBase(store.written)
  const snapshot = decodeSnapshot(clusterId, base.journal)
  const journal = new Journal(manifest, { memory })
  journal.restore(toRestorableSummaries(decodeSummaries(base.history)), snapshot)
  const batchIds = journal.logs.from(journal.epochStartPosition)
  const own = decodeSnapshot(clusterId, present(store.statements, 'the statements of the base').journal)
  const carried = await runInSlices(
    carryOverRecords(journal, { publicKey, base: own, batchIds: store.batchIdsOfBase(), records }),
  )
  if (!carried) return options.log.warn(TOO_OLD)
  const repaired = { ...snapshot, ...carried.kept }
  await store.repair(
    { ...base, journal: encodeSnapshot(clusterId, repaired) },
    statementsOf(clusterId, repaired, batchIds),
    encodedRecords(recordCodec(clusterId), carried.records),
  )
  options.log.info({ batches: carried.kept.open.length, records: carried.records.length }, REPAIRED)
}

/** Installs the snapshot, unless the peer may have delivered more batches (SNAP-20). */
export async function repairPeer({ store, options }: DamagedNode, confirmed: ConfirmedSnapshot): Promise<void> {
  const undecided = new Set<Id>()
  let { executed } = present(store.statements, 'the statements of the base')
  let closed: number | undefined
  for (const record of await readRecords(store, options.config.manifest.clusterId)) {
    if (record.type === 'batch') undecided.add(record.batch.id)
    if (record.type === 'certificate' && undecided.delete(record.certificate.batchId)) executed++
    // An epoch may end without executing some of its committed batches.
    if (record.type === 'closing') closed = record.closing.executed + 1
    if (record.type === 'epoch') [executed, closed] = [closed ?? executed, undefined]
  }
  if (confirmed.executed < executed) return options.log.warn(TOO_OLD)
  await store.installSnapshot(store.written, confirmed.makeBase(store.written))
  options.log.info(REPAIRED)
}

/** Decodes one record at a time, because all of them may not fit into memory. */
async function readRecords(store: SignerStore, clusterId: Id): Promise<Iterable<DurableRecord>> {
  const [codec, stored] = [recordCodec(clusterId), await store.read()]
  return {
    *[Symbol.iterator]() {
      for (const encoded of stored) yield decodeRecord(codec, encoded)
    },
  }
}
