/**
 * Restores a peer from its store, and sets up its pruning under retention. A peer restarts at every
 * epoch, so it garbage-collects only its disk, and the restart frees the memory.
 */
import type { Logger } from 'pino'
import type { MusigError } from '../../base/errors.js'
import type { Executor } from '../../execution/executor.js'
import type { Learner } from '../../protocols/following/learner.js'
import { CheckpointManager } from '../../replica/checkpoints/restart-replay-and-pruning.js'
import { restoreProgressLogger } from '../../replica/checkpoints/restore-progress.js'
import type { Checkpoint } from '../../storage/checkpoint-files.js'
import type { SignerStore } from '../../storage/leveldb-record-store.js'
import type { StoredRecords } from '../../storage/record-chain.js'

export interface PeerRestoreOptions {
  store: SignerStore
  base: Checkpoint | undefined
  records: StoredRecords
  learner: Learner
  executor: Executor
  /** Whether the peer keeps everything even under retention. */
  archive: boolean
  /** Returns the names of the sinks that still need some of the first `executed` batches. */
  sinksWaitingFor: (executed: number) => string[]
  log: Logger
  failed: (error: MusigError) => void
}

/** Restores the learner and the executor. Returns the component that prunes. */
export function restorePeer(options: PeerRestoreOptions): CheckpointManager {
  const { store, base, records, learner, executor, archive, sinksWaitingFor, log, failed } = options
  const restored = restoreProgressLogger(log)
  const summaries = base?.summaries ?? store.files.newSummaryList()
  store.files.dropAllExcept(summaries)
  const checkpoints = new CheckpointManager(
    {
      ...{ executor, store, archive, restored, failed },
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
