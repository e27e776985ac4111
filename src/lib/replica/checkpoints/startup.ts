/**
 * Selects the state from which a node starts: its newest checkpoint if that is usable, otherwise
 * its base, and otherwise the genesis state.
 */
import type { Logger } from 'pino'
import { equalBytes } from '../../base/bytes.js'
import type { Checkpoint, StoredCandidate } from '../../storage/checkpoint-files.js'
import type { Head } from '../../storage/head-file.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { StoredRecords } from '../../storage/record-chain.js'
import type { SummaryList } from '../../storage/summary-list.js'
import { rollbacksIn } from './replay.js'

export interface StartupState {
  checkpoint: Checkpoint | undefined
  /** The records after the checkpoint. */
  records: StoredRecords
  summaries: SummaryList
  /** Present if `checkpoint` is the newest one, and not the base. */
  newest?: { indexes: SavedIndexes; firstRecord: number; candidates: StoredCandidate[] }
}

type SavedIndexes = NonNullable<ReturnType<SignerStore['indexes']['load']>>

/**
 * Reads the state from which a node starts, and moves its value store and its indexes to the same
 * point. Throws `STORE_FAILED` or system errors.
 */
export async function readStartupState(store: SignerStore, usesNewest: boolean, log: Logger): Promise<StartupState> {
  const { files } = store
  const found = usesNewest ? await readNewest(store, log) : undefined
  if (typeof found === 'object') return found
  if (found !== undefined) {
    log.warn({ why: found }, 'the checkpoint is unusable, so all records are replayed')
    await files.quarantine()
  }
  await files.dropNewest()
  const base = store.takeBase()
  const records = await store.read()
  await store.restoreValues(base)
  const summaries = base?.summaries ?? files.newSummaryList()
  files.dropAllExcept(summaries)
  return { checkpoint: base, records, summaries }
}

/** Returns the start from the newest checkpoint, or why it is unusable, if there is one. */
async function readNewest(store: SignerStore, log: Logger): Promise<StartupState | string | undefined> {
  const checkpoint = await store.files.readNewest().catch((error: Error) => error.message)
  if (typeof checkpoint !== 'object') return checkpoint
  const { summaries, firstRecord } = checkpoint
  let start: StartupState | undefined
  try {
    if (firstRecord < store.first) return 'it refers to records that are pruned'
    if (!(await isOnChain(store, checkpoint.records))) return 'it does not match the stored records'
    const records = await store.read(checkpoint.records)
    if (rollbacksIn(records).some((stands) => stands < checkpoint.executed))
      return 'some of its batches were later rolled back'
    if (!(await store.values.restore(checkpoint.machine))) return 'the value store is missing or does not match it'
    const indexes = store.indexes.load(checkpoint.indexes)
    if (!indexes) return 'the file indexes is missing, damaged or of another format'
    const candidates = await readCandidates(store, checkpoint.records.count, log)
    store.releaseBase()
    store.files.dropAllExcept(summaries, candidates)
    start = { checkpoint, records, summaries, newest: { indexes, firstRecord, candidates } }
    return start
  } finally {
    if (!start) await summaries.close()
  }
}

/** Reads the candidates between the base and the checkpoint. The replay takes later ones again. */
async function readCandidates(store: SignerStore, upTo: number, log: Logger): Promise<StoredCandidate[]> {
  const candidates: StoredCandidate[] = []
  for (const records of store.files.candidates.filter((count) => count > store.first && count <= upTo)) {
    const found = await store.files.readCandidate(records).catch(({ message }: Error) => {
      log.warn({ why: message }, 'a stored epoch start is unusable, so its records are pruned with the next epoch')
    })
    if (found && (await isOnChain(store, found.records))) candidates.push(found)
  }
  return candidates
}

async function isOnChain(store: SignerStore, { count, chain }: Head): Promise<boolean> {
  const point = await store.pointAt(count)
  return point !== undefined && equalBytes(point.chain, chain)
}
