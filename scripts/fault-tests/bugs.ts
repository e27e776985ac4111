/** The bugs that `npm run sweep:bugs` plants. */

/**
 * A bug replaces an expression in a file of `src/lib`. Neither expression may have side effects.
 * Rows with the same name are one bug. `sweep` should find it, and is `general` by default.
 */
export type Bug = [name: string, file: string, right: string, wrong: string, sweep?: string]

export const BUGS: readonly Bug[] = [
  ['inclusion at c votes instead of c + 1', 'core/model/ordering-score.ts', 'inc > inclusion', 'inc >= inclusion'],
  [
    'a forced value ignores f_a',
    'core/model/promise-validation.ts',
    'count >= needed',
    'count >= needed + asyncByzantineBound',
  ],
  [
    'an accept waits Δ instead of 2Δ',
    'core/finality/synchrony-guard.ts',
    'sightedAt + 2 * this.ctx.manifest.deltaMs',
    'sightedAt + this.ctx.manifest.deltaMs',
  ],
  [
    'executed sets are compared by size',
    'core/model/epoch-closing-certificate.ts',
    'one.digest === other.digest',
    'true',
  ],
  [
    'a transaction that expired before the cut-off is not skipped',
    'core/journal/executed-transactions.ts',
    'isExpired(index, renewedAt)',
    'false',
  ],
  [
    'a closing certificate needs q − 1 signatures',
    'core/model/epoch-closing-certificate.ts',
    'count < manifest.quorum',
    'count < manifest.quorum - 1',
  ],
  [
    'repeated arrival reports count towards q',
    'core/model/fair-order.ts',
    'report.signer <= (reports[i - 1]?.signer ?? -1)',
    'report.signer < (reports[i - 1]?.signer ?? -1)',
  ],
  [
    'the guard lacks unexecutedRechecked',
    'core/finality/handle-incoming-certificates.ts',
    'rules.unexecutedRechecked',
    'false',
  ],
  [
    'the guard lacks inquiryWarned',
    'core/finality/synchrony-guard-messages.ts',
    'this.ctx.rules.inquiryWarned',
    'false',
  ],
  [
    'the guard lacks noticeAnsweredAgain',
    'core/finality/synchrony-guard-messages.ts',
    'rules.noticeAnsweredAgain',
    'false',
  ],
  ['the guard lacks objectionsReadAtOnce', 'core/finality/synchrony-guard.ts', 'rules.objectionsReadAtOnce', 'false'],
  [
    'the guard lacks unevaluatedKept',
    'core/finality/handle-incoming-certificates.ts',
    'this.ctx.rules.unevaluatedKept',
    'false',
  ],
  ['the guard lacks voidingLocksInquired', 'core/finality/synchrony-guard.ts', 'rules.voidingLocksInquired', 'false'],
  [
    'the batch of a NOTICE is fetched from one signer only',
    'core/finality/early-notices.ts',
    'this.certificates.missing.isFetching(batchId)',
    'false',
  ],
  ['no base is stated for a stale vote', 'core/recovery/stale-votes.ts', '!needsBase', 'true'],
  ['a chain of predecessors can be endless', 'core/recovery/early-recovery.ts', 'rules.shortWaits', 'false'],
  ['a chain of predecessors can be endless', 'core/voting/chain-limiter.ts', 'rules.chainsLimited', 'false'],
  [
    'deadlock: a new signer counts as having lost records',
    'storage/first-store.ts',
    'existsSync(join(folder, FIRST_STORE_FILE))',
    'false',
    'replicas',
  ],
  [
    'deadlock: a stale vote blocks its key',
    'core/recovery/stale-votes.ts',
    'recent.size >= manifest.quorum',
    'true',
    'replicas',
  ],
  [
    'deadlock: a stale vote blocks its key',
    'core/recovery/stale-votes.ts',
    'ballot > LAST_COMPATIBLE_BALLOT',
    'false',
    'replicas',
  ],
  [
    'deadlock: entering an epoch needs a quorum',
    'core/membership/epoch-transition.ts',
    'manifest.syncByzantineBound + 1',
    'manifest.quorum',
    'replicas',
  ],
  [
    'deadlock: verifying a log needs f_s + 1 others',
    'core/finality/log-verification.ts',
    'Math.min(required, syncByzantineBound)',
    'required',
    'replicas',
  ],
  [
    'an append-only file is not synced',
    'storage/append-only-file.ts',
    'promisify(this.#fs.fdatasync)',
    '() => {}',
    'replicas',
  ],
  [
    'a signer without links to a quorum does not poll',
    'core/finality/finality-polls.ts',
    'Math.min(poll.absent.size, poll.maxAbsent)',
    'poll.absent.size > manifest.crashBound ? 0 : poll.absent.size',
    'replicas',
  ],
  ['records are not synced', 'storage/leveldb-record-store.ts', '{ sync: true }', '{}', 'replicas'],
  ['values are not synced', 'storage/buffered-database.ts', '{ sync: true }', '{}', 'replicas'],
  [
    'a message leaves before its records are synced',
    'replica/driver.ts',
    "effect.type === 'send' && effect.isPassedOn",
    "effect.type === 'send'",
    'replicas',
  ],
  ['the client accepts an invalid proof', 'client/result-verifier.ts', 'problem !== undefined', 'false', 'replicas'],
]
