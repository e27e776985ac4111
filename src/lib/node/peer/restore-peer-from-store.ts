/**
 * Restores a peer from its store. Under retention this also sets up pruning. A peer restarts at
 * every epoch, so it garbage-collects only its disk, and the restart frees the memory.
 */
import type { Logger } from 'pino'
import type { MusigError } from '../../base/errors.js'
import { decodeRecord, recordCodec } from '../../core/model/write-ahead-log-records.js'
import type { Learner } from '../../learner/learner.js'
import type { Executor } from '../execution/executor.js'
import { restoreCheckpoint } from '../store/build-and-restore-checkpoints.js'
import type { Checkpoint } from '../store/checkpoint-files.js'
import type { StoredRecords } from '../store/hash-chain-of-records.js'
import type { SignerStore } from '../store/leveldb-record-store.js'
import { restoreProgressLogger } from '../store/report-progress-during-restore.js'
import { CheckpointManager } from '../store/restart-replay-and-pruning.js'

export interface PeerRestoreOptions {
  store: SignerStore
  base: Checkpoint | undefined
  records: StoredRecords
  learner: Learner
  executor: Executor
  /** The period after which the peer prunes, or undefined if it keeps everything. */
  retentionSeconds: number | undefined
  /** Returns the names of the sinks that still need some of the first `executed` batches. */
  sinksWaitingFor: (executed: number) => string[]
  log: Logger
  failed: (error: MusigError) => void
}

/** Restores the learner and the executor. Returns the component that prunes, if the peer does. */
export function restorePeer(options: PeerRestoreOptions): CheckpointManager | undefined {
  const { store, base, records, learner, executor, retentionSeconds, sinksWaitingFor, log, failed } = options
  const restored = restoreProgressLogger(log)
  if (retentionSeconds === undefined) {
    if (base) restoreCheckpoint(base, { node: learner, executor, restored })
    const codec = recordCodec(learner.journal.manifest.clusterId)
    for (const record of records)
      for (const executed of learner.restore([decodeRecord(codec, record)])) {
        executor.execute(executed)
        restored()
      }
    return undefined
  }
  const summaries = base?.summaries ?? store.files.newSummaryList()
  store.files.dropAllExcept(summaries)
  const checkpoints = new CheckpointManager(
    {
      ...{ executor, store, retentionSeconds, restored, failed },
      signer: {
        // A getter, because the learner replaces its journal when it rebuilds its log.
        get journal() {
          return learner.journal
        },
        hasLostRecords: false,
        isVerifyingLog: false,
        isHeldByAll: () => true,
        restoreSnapshot: (history, snapshot) => learner.restoreSnapshot(history, snapshot),
      },
      every: 0,
      areTaken: (executed) => sinksWaitingFor(executed).length === 0,
      waitsFor: (executed) => sinksWaitingFor(executed).map((name) => ({ kind: 'sink', name })),
    },
    { checkpoint: base, records, summaries, index: undefined },
  )
  checkpoints.replay(records, learner, false)
  return checkpoints
}
