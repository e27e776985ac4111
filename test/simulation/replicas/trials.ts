/**
 * A node that starts from a snapshot has executed the batches of its trial, and never commits them
 * again. It may be the first honest node to execute one, so the history needs them too.
 */
import { getOrAdd } from '../../../src/lib/base/collections.js'
import { SnapshotTrial } from '../../../src/lib/node/replica/snapshots/snapshot-trial.js'
import type { Cluster } from './cluster.js'
import type { History } from './history.js'

type Commit = Parameters<History['onCommit']>

/**
 * Checks the commits of each trial once it is confirmed. Until then, its snapshot may be forged.
 * Returns a function that stops this.
 */
export function watchTrials({ history, fail }: Cluster): () => void {
  const { execute, result } = SnapshotTrial.prototype
  const commits = new Map<SnapshotTrial, Commit[]>()
  SnapshotTrial.prototype.execute = function (executed) {
    getOrAdd(commits, this, () => recordCommits(this))
    execute.call(this, executed)
  }
  SnapshotTrial.prototype.result = function (machine) {
    try {
      for (const commit of commits.get(this) ?? []) history.onCommit(...commit)
    } catch (cause) {
      fail(new Error(`a confirmed trial has failed: ${cause}`, { cause }))
    }
    return result.call(this, machine)
  }
  return () => Object.assign(SnapshotTrial.prototype, { execute, result })
}

function recordCommits(trial: SnapshotTrial): Commit[] {
  const commits: Commit[] = []
  trial['options'].executor.queue.onCommit((executed, outcomes) => commits.push([executed, outcomes]))
  return commits
}
