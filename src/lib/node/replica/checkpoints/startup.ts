/**
 * Selects the state from which a node starts: its newest checkpoint if that is usable, otherwise
 * its base, and otherwise the genesis state. If the base is damaged, it starts without a state.
 */

import type { Logger } from 'pino'
import { equalBytes, type Id } from '../../../base/bytes.js'
import { decodeSnapshot } from '../../../protocol/core/journal/snapshot.js'
import { isFileDamage } from '../../storage/base-checkpoint.js'
import type { Checkpoint, StoredBase, StoredCandidate } from '../../storage/checkpoint-files.js'
import type { Head } from '../../storage/head-file.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { StoredRecords } from '../../storage/record-chain.js'
import { RepairableDamage } from '../../storage/store-errors.js'
import type { SummaryList } from '../../storage/summary-list.js'
import { extractStatements, extractStatementsAtEpochStart } from './extract-statements.js'
import { rollbacksIn } from './replay.js'

export interface StartupState {
  checkpoint: Checkpoint | undefined
  /** The records after the checkpoint. */
  records: StoredRecords
  summaries: SummaryList
  /** Present if `checkpoint` is the newest one, and not the base. */
  newest?: { indexes: SavedIndexes; firstRecord: number; candidates: StoredCandidate[] }
  /** Names the damage, if the node has no state and can get one only from a snapshot. */
  damage?: string
}

/** Called for damage that the start finds and gets past. */
type OnDamage = (problem: string) => void

type SavedIndexes = NonNullable<ReturnType<SignerStore['indexes']['load']>>

/**
 * Reads the state from which a node starts, and moves its value store and its indexes to the same
 * point. Throws `STORE_FAILED` or system errors.
 */
export async function readStartupState(
  store: SignerStore,
  clusterId: Id,
  usesNewest: boolean,
  log: Logger,
  onDamage: OnDamage = () => {},
): Promise<StartupState> {
  const { files } = store
  if (typeof store.storedBase === 'string') onDamage(store.storedBase)
  const found = usesNewest ? await readNewest(store, clusterId, log, onDamage) : undefined
  if (typeof found === 'object') return found
  if (found !== undefined) {
    log.warn({ why: found }, 'the checkpoint is unusable, so all records are replayed')
    await files.quarantine()
  }
  await files.dropNewest()
  const records = await store.read()
  const base = await restoreBase(store, clusterId).catch((error: unknown) => {
    if (error instanceof RepairableDamage && store.statements) return error.message
    throw error
  })
  if (typeof base === 'string') {
    onDamage(base)
    await store.values.setAside()
    store.releaseBase()
    return { checkpoint: undefined, records: [], summaries: files.newSummaryList(), damage: base }
  }
  const summaries = base?.summaries ?? files.newSummaryList()
  files.dropAllExcept(summaries)
  return { checkpoint: base, records, summaries }
}

async function restoreBase(store: SignerStore, clusterId: Id): Promise<Checkpoint | undefined> {
  const unkept = baseWithoutStatements(store, clusterId)
  const early = unkept && extractStatementsAtEpochStart(clusterId, unkept.journal)
  if (early) await store.keepStatements(early)
  const base = store.takeBase()
  if (base && unkept && !early) await store.keepStatements(await extractStatements(clusterId, base))
  await store.restoreValues(base)
  return base
}

/**
 * Returns the base if its statements are not stored yet. That is the case after state sync, after a
 * crash during pruning, and in a store of release 0.3.0 or earlier.
 */
function baseWithoutStatements({ storedBase, statements }: SignerStore, clusterId: Id): StoredBase | undefined {
  if (typeof storedBase !== 'object') return undefined
  try {
    return statements?.executed === decodeSnapshot(clusterId, storedBase.journal).executed ? undefined : storedBase
  } catch {
    // Restoring the base reports that it has another format.
    return undefined
  }
}

/** Returns the start from the newest checkpoint, or why it is unusable, if there is one. */
async function readNewest(
  store: SignerStore,
  clusterId: Id,
  log: Logger,
  onDamage: OnDamage,
): Promise<StartupState | string | undefined> {
  const checkpoint = await store.files.readNewest().catch((error: Error) => {
    if (isFileDamage(error)) onDamage(error.message)
    return error.message
  })
  if (typeof checkpoint !== 'object') return checkpoint
  const { summaries, firstRecord } = checkpoint
  let start: StartupState | undefined
  try {
    if (firstRecord < store.first) return 'it refers to records that are pruned'
    if (!(await isOnChain(store, checkpoint.records))) return 'it does not match the stored records'
    const records = await store.read(checkpoint.records)
    if (rollbacksIn(records).some((stands) => stands < checkpoint.executed))
      return 'some of its batches were later rolled back'
    const unkept = baseWithoutStatements(store, clusterId)
    if (unkept) {
      const { journal, outlines } = unkept
      if (outlines.number !== summaries.number) return 'it lacks the summaries of the base'
      const base = { journal, summaries, summaryCount: outlines.extent.count }
      await store.keepStatements(await extractStatements(clusterId, base))
    }
    if (checkpoint.machine.kind === 'value-store' && !store.values.exists) onDamage('the folder values is missing')
    if (!(await store.values.restore(checkpoint.machine)))
      return 'the value store is damaged, missing or does not match it'
    const indexes = store.indexes.load(checkpoint.indexes)
    if (!indexes) {
      const problem = 'the file indexes is missing, damaged or of another format'
      onDamage(problem)
      return problem
    }
    const candidates = await readCandidates(store, checkpoint.records.count, log, onDamage)
    if (typeof store.storedBase === 'string')
      log.warn({ damage: store.storedBase }, 'the base is damaged; the checkpoint replaces it until the next pruning')
    store.releaseBase()
    store.files.dropAllExcept(summaries, candidates)
    start = { checkpoint, records, summaries, newest: { indexes, firstRecord, candidates } }
    return start
  } finally {
    if (!start) await summaries.close()
  }
}

/** Reads the candidates between the base and the checkpoint. The replay takes later ones again. */
async function readCandidates(
  store: SignerStore,
  upTo: number,
  log: Logger,
  onDamage: OnDamage,
): Promise<StoredCandidate[]> {
  const candidates: StoredCandidate[] = []
  for (const records of store.files.candidates.filter((count) => count > store.first && count <= upTo)) {
    const found = await store.files.readCandidate(records).catch((error: Error) => {
      if (isFileDamage(error)) onDamage(error.message)
      log.warn(
        { why: error.message },
        'a stored epoch start is unusable, so its records are pruned with the next epoch',
      )
    })
    if (found && (await isOnChain(store, found.records))) candidates.push(found)
  }
  return candidates
}

async function isOnChain(store: SignerStore, { count, chain }: Head): Promise<boolean> {
  const point = await store.pointAt(count)
  return point !== undefined && equalBytes(point.chain, chain)
}
