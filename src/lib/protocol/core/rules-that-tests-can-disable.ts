/**
 * Names the rules on which safety and liveness depend, so that tests can disable one and observe
 * what breaks. Each rule is enforced where the code reads its name. In production all rules are
 * enabled, and no flag, file or message can disable one.
 */

/** All rules enabled, which is the only configuration outside tests. */
export const ALL_RULES = {
  /**
   * A signer never accepts a value that would leave two conflicting batches unordered, meaning that
   * neither batch lists the other as a predecessor.
   */
  neverUnordered: true,
  /**
   * If enough promises report the same value as accepted, the coordinator must propose that value
   * unchanged (recovery rule 1).
   */
  forcedValue: true,
  /**
   * A promise may name conflicting batches that must be ordered before the batch being recovered
   * (blockers). The coordinator adds each of them to the batch's predecessors, provided that a
   * certificate or an accepted ORDER message proves the claim (recovery rule 2).
   */
  blockers: true,
  /**
   * When a promise claims that a conflicting batch must be ordered first, the claim counts only if
   * the certificate or ORDER message attached as proof is valid.
   */
  backingsVerify: true,
  /**
   * When a signer checks a proposed value against a conflicting batch that is not committed yet,
   * the signer assumes that the conflicting batch will be decided with the value that the signer
   * last accepted for it.
   */
  acceptedStands: true,
  /** With a lock round, every value that the signer has endorsed counts, and not only the last. */
  endorsementsKept: true,
  /** With a lock round, a signer accepts a value only if a quorum has endorsed it. */
  locksVerified: true,
  /** With a lock round, a coordinator ignores a promise whose accept lacks valid endorsements. */
  reportedLocksVerified: true,
  /** With a lock round, a forced value is endorsed without comparing it with other batches. */
  locksPrevail: true,
  /** An ORDER that lacks only votes for the fast path holds up no other batch. */
  missingVotesExcused: true,
  /** A root signer does not wait for the vote of a signer that has failed to vote in time. */
  absentVotersSkipped: true,
  /** A parent in a deep tree does not wait for a child that is late again and again. */
  lateChildrenSkipped: true,
  /** During a stall, the signers ignore one another in turn. That hides other faults of liveness. */
  backstop: true,
  /**
   * A signer accepts a proposed value only after recomputing that value from the votes or promises
   * in the ORDER message.
   */
  ordersChecked: true,
  /**
   * A signer accepts no proposed value in a ballot lower than the highest ballot that the signer
   * has promised.
   */
  promisesKept: true,
  /** A signer accepts at most one value per ballot. */
  oneAccept: true,
  /** A PREPARE is valid only if it carries enough signed timeouts. */
  prepareNeedsTimeouts: true,
  /** A promise reports the value that the signer accepted last. */
  acceptedReported: true,
  /** A signer signs at most one vote per batch, even across restarts. */
  oneVote: true,
  /** The local arrival order of batches survives a restart. */
  arrivalKept: true,
  /**
   * A coordinator does not propose as soon as a quorum has promised. It waits until all connected
   * signers have promised or a timeout expires.
   */
  waitsForAll: true,
  /** A vote is postponed while an undecided conflicting batch is on the slow path. */
  putOff: true,
  /**
   * A root signer delays proposing a transaction while a batch with any of the transaction's keys
   * is on the slow path.
   */
  holdBack: true,
  /**
   * Batches within a dependency cycle are ordered by the ranked-pairs voting method, which gives
   * the same result at every signer, and not by local arrival order.
   */
  rankedPairs: true,
  /**
   * The synchrony guard is active: a certificate is provisional until no competing decision can
   * exist.
   */
  guard: true,
  /**
   * After announcing a ballot with NOTICE, a signer waits one round trip (2Δ) before it sends
   * ACCEPT in that ballot.
   */
  noticeWait: true,
  /**
   * A signer that receives a NOTICE about a batch responds with the certificates that it holds for
   * that batch and for conflicting batches.
   */
  noticeAnswered: true,
  /** A signer responds to a NOTICE again if the sender has reconnected since the last response. */
  noticeAnsweredAgain: true,
  /**
   * A signer never postpones the verification of a certificate that could object to one of its
   * NOTICE messages or locks.
   */
  objectionsReadAtOnce: true,
  /**
   * A fast certificate that a signer cannot evaluate yet keeps restricting its accepts, whatever
   * other signers send about the same batch.
   */
  unevaluatedKept: true,
  /** A certificate becomes final only if no NOTICE of a higher ballot was seen. */
  noHigherNotice: true,
  /**
   * A signer does not treat a fast-path certificate as final while a conflicting slow-path batch
   * could still override the certificate. Each conflicting batch that was announced in a NOTICE
   * must either be a predecessor of the certified batch, or be final and ordered after the
   * certified batch.
   */
  noticedConflicts: true,
  /**
   * A signer that holds certificates for a batch accepts only the value of the certificate from the
   * highest ballot.
   */
  locksBind: true,
  /**
   * If a promise carries a certificate for the batch, the coordinator must propose the certified
   * value (recovery rule 0).
   */
  certificateFirst: true,
  /**
   * A fast certificate is disregarded if a conflicting batch has a slow certificate and neither
   * batch lists the other as a predecessor.
   */
  fastIsVoid: true,
  /**
   * Before a signer disregards a fast certificate because of a slow certificate that is not final,
   * it asks all signers whether that slow certificate has been replaced.
   */
  voidingLocksInquired: true,
  /** No certificate becomes final for 2Δ after a restart or a reconnection. */
  settling: true,
  /** After a restart, that wait lasts until 2Δ after the signer is connected to a quorum. */
  quorumAwaited: true,
  /**
   * A certificate may be outdated if the signer fetched it or received it before catching up. Such
   * a certificate becomes final only 2Δ after the signer has asked all other signers whether they
   * know of a competing decision.
   */
  lateDoubted: true,
  /**
   * A signer responds to an INQUIRE with the conflicting batches whose slow certificates make the
   * fast certificate in question void.
   */
  inquiryWarned: true,
  /** After a restart, the certificate of a committed but unexecuted batch is only a lock again. */
  unexecutedRechecked: true,
  /** Signers compare the certificates of unsettled batches, in the background and after a restart. */
  certificatesCompared: true,
  /** A signer gives up a final certificate that a higher one has replaced. */
  replacementsTaken: true,
  /** With the guard, an accepted value stands until a certificate replaces it. */
  acceptsKept: true,
  /** A signer gives up outdated accepts that keep it from accepting a forced value. */
  refusalsConceded: true,
  /**
   * After a restart, a signer signs nothing until enough other signers confirm its log. If they
   * contradict it, the signer rolls back and resynchronizes.
   */
  headsCompared: true,
  /**
   * A signer that has lost its records signs nothing until the other signers have sent it copies of
   * the statements that it signed earlier.
   */
  lossRecalled: true,
  /**
   * A signer that has lost its records rebuilds them only from statements that it signed itself. It
   * verifies its own signature on every copy that other signers return.
   */
  saidAgain: true,
  /**
   * When a signer that has lost its records votes on a batch from before the loss, it chooses a
   * vote that does not contradict its other votes.
   */
  lateViews: true,
  /**
   * A signer that has lost its records signs again only if enough other signers have intact
   * records, so that every earlier decision is known to at least one of them.
   */
  decisionsKnown: true,
  /**
   * A signer that has lost its records must not reuse a batch sequence number. If the other signers
   * have pruned its earlier batches, it cannot look up the last number that it used, so it jumps
   * far ahead in the sequence.
   */
  numbersSkipped: true,
  /**
   * Signers gossip the signed statements that they have observed, and a receiver responds with any
   * signed statement that contradicts the gossip.
   */
  gossip: true,
  /** A reconfiguration conflicts with every batch. */
  changesConflict: true,
  /** Signers pause their proposals while a reconfiguration is pending. */
  pauses: true,
  /**
   * A reconfiguration is the last batch executed in its epoch. Signers that have executed the
   * reconfiguration move to the next epoch.
   */
  changesEnd: true,
  /** A signer votes on a fence only when a quorum has executed the same batches as the signer. */
  stableBeforeFenceVote: true,
  /** A signer accepts a value for a fence only when a quorum has executed the same batches. */
  stableBeforeFenceAccept: true,
  /**
   * With the guard, a signer does not accept a value for a fence that leaves out an undecided batch
   * which the signer received before the fence.
   */
  fenceAwaitsEarlierBatches: true,
  /** A signer signs the closing statement only when every predecessor of the fence is committed. */
  closingAwaitsPredecessors: true,
  /** Of several fences, the first in the decided order ends the epoch. */
  fencesOrdered: true,
  /** A node verifies a closing certificate before it uses it. */
  closingVerified: true,
  /** A node executes a fence only after exactly the batches that the closing certificate states. */
  fenceExecutedLast: true,
  /** A signer approves a cut-off time only if that time has safely passed on its own clock. */
  cutOffPassed: true,
  /** A signer approves no cut-off time from long ago, with which epochs could follow in a burst. */
  cutOffRecent: true,
  /** A signer approves a cut-off time only a whole retention period after the previous one. */
  cutOffsApart: true,
  /** A signer leaves a garbage-collection epoch to another signer only once in each epoch. */
  yieldsOnce: true,
  /** Under retention, a signer admits no batch with a transaction that expires late or never. */
  expiriesBounded: true,
  /** A signer votes "untimely" on a batch whose timestamp is too far from the signer's clock. */
  timestampsChecked: true,
  /** The execution time of a batch is at least that of every earlier batch on its keys. */
  timeNeverDecreases: true,
  /** A root signer proposes the transactions of its untimely batch again. */
  untimelyRequeued: true,
  /** With fair order, a signer admits a batch only if it follows its arrival reports. */
  fairOrderChecked: true,
  /** The watermark is the time up to which a quorum has reported, and not just a majority. */
  watermarkOfQuorum: true,
  /** The time of a transaction is that at which a majority had it, and not the first signer. */
  majorityTime: true,
  /** A signer turns away new batches of a root signer that prolongs a chain of dependencies. */
  chainsLimited: true,
  /** A signer turns away a batch while too many lower numbers of its root signer are undecided or missing. */
  missingNumbersCounted: true,
  /** Timeouts grow with the measured response times of other signers. */
  measuredWaits: true,
  /** A slow child is bypassed, and a blocking batch recovered, long before the fixed timeouts. */
  shortWaits: true,
  /** While a node reads one signer's log, it fetches the batches that the others list (SYNC-27). */
  otherLogsFollowed: true,
  /** A queued transaction is not proposed while it is in another signer's batch. */
  proposedOnce: true,
  /**
   * Before a linearizable read, a node asks the signers which batches it lacks, and waits until it
   * has executed those that may be committed.
   */
  levelAsked: true,
  /** A peer (a non-voting node) verifies every certificate itself. */
  learnerVerifies: true,
}

/** Whether each protocol rule is enabled. */
export type Rules = typeof ALL_RULES
