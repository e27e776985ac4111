/**
 * The bugs that `npm run sweep:bugs` plants. The bugs of one sweep were planted together, and none
 * that was found took more than 350 seeds. The table has the results from the time when each group
 * was added. The run of a seed changes with the code, so the number of seeds does too.
 *
 *   Bugs                                                   Sweep     Found
 *   the first seven: a quorum, a wait or a comparison      general   7
 *   six rules of the synchrony guard                       general   4
 *   an endless chain of predecessors                       general   1
 *   four deadlocks after crashes                           replicas  4
 *   14 whose names begin with `0.3.0`                      general   9
 *   six further ones                                       replicas  4
 *   the reordered snapshot, one of those six, later        replicas  1
 *   leaving a ballot that no quorum has requested          general   1
 *   two whose names begin with `0.5.0`                     prepared  2
 *   four whose names begin with `client:`, odd seeds only  replicas  4
 *   seven whose names begin with `list,`                   replicas  6
 *
 * The two missed rules of the guard each fail a scripted test. Of the bugs named `0.3.0`, four are
 * found by the check of a rule before they cause harm, and three need a lowered limit. Two are out
 * of reach: one needs ids with a chosen XOR, and one needs three Byzantine signers during a real
 * state sync. Leaving a ballot is found only with four signers and without early recovery. A list
 * that never leaves a silent signer was missed by 18 odd seeds, and fails a scripted test.
 */

/**
 * A bug replaces an expression in a file of `src/lib`. Both are evaluated, so the wrong one must
 * have no side effects. It may call `rebaseView`, and `validateCertificate` as `problemOf`, without
 * an import. Rows with the same name are one bug. `sweep`, by default `general`, should find it.
 */
export type Bug = [name: string, file: string, right: string, wrong: string, sweep?: string]

export const BUGS: readonly Bug[] = [
  ['inclusion at c votes instead of c + 1', 'protocol/model/ordering-score.ts', 'inc > inclusion', 'inc >= inclusion'],
  [
    'a forced value ignores f_a',
    'protocol/model/promise-validation.ts',
    'count >= needed',
    'count >= needed + asyncByzantineBound',
  ],
  [
    'an accept waits Δ instead of 2Δ',
    'protocol/core/guard/link-waits.ts',
    'const roundTripMs = 2 * this.ctx.manifest.deltaMs',
    'const roundTripMs = this.ctx.manifest.deltaMs',
  ],
  [
    'executed sets are compared by size',
    'protocol/model/epoch-closing-certificate.ts',
    'one.digest === other.digest',
    'true',
  ],
  [
    'a transaction that expired before the cut-off is not skipped',
    'protocol/core/journal/executed-transactions.ts',
    'isExpired(index, renewedAt)',
    'false',
  ],
  [
    'a closing certificate needs q − 1 signatures',
    'protocol/model/epoch-closing-certificate.ts',
    'count < manifest.quorum',
    'count < manifest.quorum - 1',
  ],
  [
    'repeated arrival reports count towards q',
    'protocol/model/fair-order.ts',
    'report.signer <= (reports[i - 1]?.signer ?? -1)',
    'report.signer < (reports[i - 1]?.signer ?? -1)',
  ],
  [
    'the guard lacks unexecutedRechecked',
    'protocol/core/guard/provisional-certificates.ts',
    'rules.unexecutedRechecked',
    'false',
  ],
  ['the guard lacks inquiryWarned', 'protocol/core/guard/objections.ts', 'this.ctx.rules.inquiryWarned', 'false'],
  ['the guard lacks noticeAnsweredAgain', 'protocol/core/guard/notices.ts', 'rules.noticeAnsweredAgain', 'false'],
  [
    'the guard lacks objectionsReadAtOnce',
    'protocol/core/guard/provisional-certificates.ts',
    'rules.objectionsReadAtOnce',
    'false',
  ],
  [
    'the guard lacks unevaluatedKept',
    'protocol/core/guard/provisional-certificates.ts',
    'this.ctx.rules.unevaluatedKept',
    'false',
  ],
  [
    'the guard lacks voidingLocksInquired',
    'protocol/core/guard/accept-conditions.ts',
    'rules.voidingLocksInquired',
    'false',
  ],
  [
    'the batch of a NOTICE is fetched from one signer only',
    'protocol/core/guard/early-notices.ts',
    'this.certificates.missing.isFetching(batchId)',
    'false',
  ],
  ['no base is stated for a stale vote', 'protocol/core/recovery/stale-votes.ts', '!needsBase', 'true'],
  ['a chain of predecessors can be endless', 'protocol/core/recovery/early-recovery.ts', 'rules.shortWaits', 'false'],
  ['a chain of predecessors can be endless', 'protocol/core/voting/chain-limiter.ts', 'rules.chainsLimited', 'false'],
  [
    'deadlock: a new signer counts as having lost records',
    'node/storage/first-store.ts',
    'existsSync(join(folder, FIRST_STORE_FILE))',
    'false',
    'replicas',
  ],
  [
    'deadlock: a stale vote blocks its key',
    'protocol/core/recovery/stale-votes.ts',
    'recent.size >= manifest.quorum',
    'true',
    'replicas',
  ],
  [
    'deadlock: a stale vote blocks its key',
    'protocol/core/recovery/stale-votes.ts',
    'ballot > LAST_SELECTIVE_BALLOT',
    'false',
    'replicas',
  ],
  [
    'deadlock: entering an epoch needs a quorum',
    'protocol/core/guard/guarded-epochs.ts',
    'manifest.syncByzantineBound + 1',
    'manifest.quorum',
    'replicas',
  ],
  [
    'deadlock: verifying a log needs f_s + 1 others',
    'protocol/core/guard/log-verification.ts',
    'Math.min(required, syncByzantineBound, canVouch ? level.length : required)',
    'required',
    'replicas',
  ],
  [
    'an append-only file is not synced',
    'node/storage/append-only-file.ts',
    'promisify(this.#fs.fdatasync)',
    '() => {}',
    'replicas',
  ],
  [
    'a signer without links to a quorum does not poll',
    'protocol/core/guard/finality-polls.ts',
    'Math.min(poll.absent.size, poll.maxAbsent)',
    'poll.absent.size > manifest.crashBound ? 0 : poll.absent.size',
    'replicas',
  ],
  ['records are not synced', 'node/storage/leveldb-record-store.ts', '{ sync: true }', '{}', 'replicas'],
  ['values are not synced', 'node/storage/buffered-database.ts', '{ sync: true }', '{}', 'replicas'],
  [
    'a message leaves before its records are synced',
    'node/replica/driver.ts',
    "effect.type === 'send' && effect.isPassedOn",
    "effect.type === 'send'",
    'replicas',
  ],
  [
    'the client accepts an invalid proof',
    'client/verifying/result-verifier.ts',
    'problem !== undefined',
    'false',
    'replicas',
  ],
  [
    'the search for cycles passes up the index of a child instead of its low link',
    'protocol/core/ordering/dependency-graph.ts',
    'Math.min(low(parent.batchId), low(frame.batchId))',
    'Math.min(low(parent.batchId), indexes.get(frame.batchId) ?? 0)',
  ],
  [
    'a promise treats an accept in ballot 0 as no accept',
    'protocol/core/round/acceptor.ts',
    'this.ctx.rules.acceptedReported',
    '(this.ctx.rules.acceptedReported && Boolean(known.accepted?.ballot))',
  ],
  [
    'the read barrier does not allow for Byzantine responses',
    'protocol/core/sync/read-barrier.ts',
    'round.responses.size - (manifest.n - manifest.quorum) - witnessBound',
    'round.responses.size - (manifest.n - manifest.quorum)',
  ],
  [
    'the base of a predecessor is not awaited',
    'protocol/core/ordering/execution-scheduler.ts',
    'findKeyAhead(base, this.logs, committed.keys)',
    '(id === start ? findKeyAhead(base, this.logs, committed.keys) : undefined)',
  ],
  [
    'a closing report that is known to be invalid is still aggregated',
    'protocol/core/membership/close-epoch.ts',
    'other.isValid !== false',
    'true',
  ],
  [
    'the newest checkpoint omits undecided batches',
    'node/replica/checkpoints/checkpointer.ts',
    '[...node.journal.abandonedBatches(), ...snapshot.open]',
    '[...node.journal.abandonedBatches(), ...snapshot.open.filter(({ committed }) => committed)]',
    'replicas',
  ],
  [
    'state sync confirms a snapshot without comparing the application state',
    'protocol/state-sync/snapshot-verification.ts',
    "['orderDigest', 'machineDigest', 'pastDigest', 'epochsDigest'] as const",
    "['orderDigest', 'pastDigest', 'epochsDigest'] as const",
    'replicas',
  ],
  [
    'a group commit holds back only the effects after its last record',
    'node/replica/driver.ts',
    "turn.findIndex((effect) => effect.type === 'persist')",
    "turn.findLastIndex((effect) => effect.type === 'persist')",
    'replicas',
  ],
  [
    'a commit hides the uncommitted write of a later batch',
    'node/execution/keyed/uncommitted-state.ts',
    'this.#writers.get(key) === open',
    'this.#writers.has(key)',
    'replicas',
  ],
  [
    'the search for an earlier value skips the latest batch',
    'node/replica/results/values-by-height.ts',
    'next <= last',
    'next < last',
    'replicas',
  ],
  // The faults that reviews found in release 0.3.0, each with its fix removed.
  [
    '0.3.0: a blocker need not conflict',
    'protocol/core/voting/derive-value-from-votes.ts',
    'other.id === batchId || !keysConflict(keys, other.keys)',
    'false',
  ],
  [
    '0.3.0: the last copy of a justification is attached unverified',
    'protocol/core/recovery/aggregate-promises-into-proof.ts',
    'one.justification',
    '[...promises.values()].flatMap((promise) => promise.backings).findLast((last) => last.certificate?.batchId === one.blockerId) ?? one.justification',
  ],
  [
    '0.3.0: the last copy of a justification is attached unverified',
    'protocol/core/recovery/stale-votes.ts',
    'valueFromPromises(ctx, batch, ballot, promises, verified)',
    'valueFromPromises(ctx, batch, ballot, promises, verified.filter(({ blockerId }) => !promises.backings.some(({ certificate }) => certificate?.batchId === blockerId)))',
  ],
  [
    '0.3.0: an invalid justification is passed on',
    'protocol/core/recovery/aggregate-promises-into-proof.ts',
    'justificationsWithin(justifications, ORDER_JUSTIFICATION_BYTES)',
    'justificationsWithin([...justifications, ...[...promises.values()].flatMap((promise) => promise.backings).filter(({ certificate }) => certificate && problemOf(crypto, manifest, certificate) && !verified.some(({ blockerId }) => blockerId === certificate.batchId))], ORDER_JUSTIFICATION_BYTES)',
  ],
  [
    '0.3.0: a justification that fits no promise is never shown',
    'protocol/core/recovery/ballots.ts',
    'built.furtherBlockers.length > 0',
    'false',
  ],
  [
    '0.3.0: a pile of batches keeps signers from voting',
    'protocol/core/voting/voter.ts',
    'view || isFence(known.batch.keys)',
    'true',
  ],
  [
    '0.3.0: a pile of batches keeps signers from voting',
    'protocol/core/voting/chain-limiter.ts',
    'holdsUnexecuted(this.ctx.journal, root, maxUnexecutedPerRoot(this.ctx.manifest) - outOfSequence)',
    'false',
  ],
  [
    '0.3.0: a vote counts differently after garbage collection',
    'protocol/core/ordering/dependency-key-logs.ts',
    '(this.positionOf(batchId) ?? this.#epochStart) < this.#epochStart',
    'false',
  ],
  [
    '0.3.0: a vote counts differently after garbage collection',
    'protocol/model/certificate.ts',
    '!isEstablished',
    'true',
  ],
  [
    '0.3.0: logs are compared by the XOR of their ids',
    'protocol/core/sync/sync-digest.ts',
    'outstanding * idsPerLeaf > THRESHOLDS.idsHashedPerSync ? NO_DIGEST : journal.executedSet.digest',
    'logs.executedDigest',
  ],
  [
    '0.3.0: a reconfiguration with an expiry breaks state sync',
    'protocol/following/chain-verification.ts',
    'transaction.expiry === null',
    'true',
    'replicas',
  ],
  [
    '0.3.0: the order of a snapshot’s entries is not confirmed',
    'protocol/state-sync/snapshot-verification.ts',
    'own[digest] === other[digest]',
    "digest === 'epochsDigest' || own[digest] === other[digest]",
    'replicas',
  ],
  [
    '0.3.0: a signer that lost its store signs in the same epoch',
    'protocol/core/state-loss/epoch-check.ts',
    'this.ctx.journal.acceptsForkRisk',
    'true',
  ],
  [
    '0.3.0: a signer that lost its store signs in the same epoch',
    'protocol/core/state-loss/state-recovery.ts',
    'this.ctx.journal.acceptsForkRisk',
    'true',
  ],
  [
    '0.3.0: a subscriber accepts a cursor without a history',
    'client/subscribing/subscription-witnesses.ts',
    '[claim, ...same].find(isAgreed)',
    'claim.history === undefined && same.length >= this.#missing() ? claim : [claim, ...same].find(isAgreed)',
    'replicas',
  ],
  [
    '0.3.0: only the latest batches can explain a cursor',
    'node/api/streams/hidden-batches.ts',
    'journal.ambiguousPositions(facts.reached).filter(isCovered)',
    '[]',
    'replicas',
  ],
  [
    '0.3.0: the fair pool keeps what retention does not allow',
    'protocol/core/fair/fair-proposer.ts',
    '!this.#fitsRetention(transaction)',
    'false',
    'replicas',
  ],
  [
    '0.3.0: equal heights are evidence despite a rollback',
    'protocol/model/evidence.ts',
    '(height > 0 && deltaMs > 0)',
    'false',
  ],
  [
    '0.3.0: a rebuilt view gets lower heights',
    'protocol/core/guard/guarded-recovery.ts',
    'isForgotten ? rebuildView(journal, known) : this.voter.viewForPromise(known)',
    'isForgotten ? [rebuildView(journal, known)].map((view) => view && rebaseView(view, batch.keys, this.voter.references.get(batch.id)?.heights ?? this.voter.referenceHeights(batch.keys), journal.logs))[0] : this.voter.viewForPromise(known)',
  ],
  [
    '0.3.0: a vote is not restated after a rollback',
    'protocol/core/round/acceptor.ts',
    'certificate ? undefined : finality.recovery?.restate(known, vote.view)',
    'undefined',
  ],
  [
    '0.3.0: a replaced certificate waits for log verification',
    'protocol/core/signer.ts',
    'this.components.finality.listener?.rollback',
    'this.#ctx.isVerifyingLog ? undefined : this.components.finality.listener?.rollback',
  ],
  [
    '0.3.0: a replaced certificate waits for log verification',
    'protocol/core/guard/replaced-certificates.ts',
    'this.rollback === undefined',
    'this.rollback === undefined || this.ctx.isVerifyingLog',
  ],
  [
    '0.3.0: a running signer ignores a replaced certificate',
    'protocol/core/guard/replaced-certificates.ts',
    'rankOf(certificate) <= rankOf(held ?? committed.certificate)',
    'rankOf(certificate) <= rankOf(held ?? committed.certificate) || (!isVerifyingLog && !areEquivalent(committed.value, certificate.value, batch.keys, journal.historyOf(batch)))',
  ],
  [
    '0.3.0: a running signer ignores a replaced certificate',
    'protocol/core/guard/replaced-certificates.ts',
    '!this.ctx.isVerifyingLog',
    'false',
  ],
  [
    '0.3.0: a running signer ignores a replaced certificate',
    'protocol/core/guard/missed-ballots.ts',
    '!rules.replacementsTaken',
    'true',
  ],
  [
    '0.3.0: a certificate that nobody can count forbids every accept',
    'protocol/core/guard/finality-conditions.ts',
    'entriesWithDoubtfulHeights(certificate.votes, manifest).length > 0',
    'false',
  ],
  [
    '0.3.0: a signer that confirms a snapshot counts as absent too',
    'protocol/state-sync/snapshot-verification.ts',
    '!confirmed.has(signer)',
    'true',
    'replicas',
  ],
  [
    'a signer leaves a ballot that no quorum has requested',
    'protocol/core/recovery/ballots.ts',
    'supporters >= this.ctx.manifest.quorum',
    'supporters > this.ctx.byzantineBound && timeouts.size - supporters <= this.ctx.manifest.crashBound',
  ],
  [
    'a reported manifest lowers the number of witnesses',
    'protocol/model/witnesses.ts',
    'Math.min(highestBound + 1, available)',
    '0',
    'replicas',
  ],
  ['0.5.0: invented ids displace a needed fetch', 'protocol/core/sync/batch-fetcher.ts', "reason === 'need'", 'false'],
  [
    '0.5.0: invented ids displace a needed fetch',
    'protocol/core/sync/awaited-batches.ts',
    'journal.waiting.size === 0',
    'true',
  ],
  [
    '0.5.0: an early mention slows down a fetch',
    'protocol/core/sync/batch-fetcher.ts',
    'this.isUnneeded(batchId)',
    'this.isUnneeded(batchId) || this.isFetching(batchId)',
  ],
  [
    'client: a refusal by enough signers is definite',
    'client/submitting/unverified-write-errors.ts',
    'wasReceived && reported instanceof MusigError',
    'false',
    'replicas',
  ],
  [
    'client: a refusal by enough signers is definite',
    'client/submitting/verifying-sender.ts',
    'one.mayBeHeld',
    'false',
    'replicas',
  ],
  [
    'client: a read from a majority may miss a proved value',
    'client/reading/verified-reads.ts',
    '[...this.#unconfirmed.values()]',
    '[]',
    'replicas',
  ],
  [
    'client: a key search starts over after a success',
    'client/submitting/submit-new.ts',
    'await finder.lackedKey(result, timeoutMs)',
    'true',
    'replicas',
  ],
  [
    'client: a watch delivers an older value',
    'client/watching/watched-values.ts',
    'isBefore(latest, value) && !isBefore(value, latest)',
    'true',
    'replicas',
  ],
  [
    'list, connecting: the first page needs only one signer',
    'client/watching/live-list.ts',
    'verifier?.replies().needed ?? 1',
    'this.#starting ? 1 : (verifier?.replies().needed ?? 1)',
    'replicas',
  ],
  [
    'list, pushed: a silent signer is never left',
    'client/watching/page-signers.ts',
    'history.pages.length > 0 ? SILENT_MS : DEAD_MS',
    'history.pages.length > 0 ? 1e9 : DEAD_MS',
    'replicas',
  ],
  [
    'list, replacing: a change does not end the wait',
    'client/watching/list-machine.ts',
    "type === 'replacing' && !isVouchedFor",
    'false',
    'replicas',
  ],
  [
    'list, outage: the caller is not warned',
    'client/watching/list-machine.ts',
    'reach.reached <= view.byzantineBound && !this.#warning',
    'false',
    'replicas',
  ],
  [
    'list, stalled: the hints do not start',
    'client/watching/list-machine.ts',
    'has && !had',
    "has && !had && next.type !== 'stalled'",
    'replicas',
  ],
  [
    'list, hints: a warning is dropped',
    'client/watching/list-machine.ts',
    "this.#warning?.state !== 'outage' || this.#warning.problem.code !== event.problem.code",
    'false',
    'replicas',
  ],
  [
    'list, returning: a confirmed page does not end the hints',
    'client/watching/list-machine.ts',
    'had && !has',
    "had && !has && this.#state.type !== 'returning'",
    'replicas',
  ],
]
