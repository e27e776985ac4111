/**
 * The rules on which safety and progress rest, by name, so that tests can take one out and see what
 * breaks. Each rule is kept where the code reads its name. The product keeps all of them: no flag,
 * file or message changes that.
 */

/** All rules kept, as always outside tests. */
export const ALL_RULES = {
  /** A value that leaves out a batch whose standing value leaves this one out is refused. */
  neverUnordered: true,
  /** A value that enough promises report as accepted is taken as it is (rule 1). */
  forcedValue: true,
  /** Blockers with a backing become predecessors (rule 2). */
  blockers: true,
  /** A blocker counts only if its backing verifies. */
  backingsVerify: true,
  /** Where nothing is committed the standing value is the latest accepted one. */
  acceptedStands: true,
  /** A signer accepts only a value that it has derived itself from the votes or promises. */
  ordersChecked: true,
  /** Nothing is accepted in a ballot below a promised one. */
  promisesKept: true,
  /** A signer accepts one value in each ballot. */
  oneAccept: true,
  /** PREPARE counts only with enough time-outs. */
  prepareNeedsTimeouts: true,
  /** A promise reports the latest accepted value. */
  acceptedReported: true,
  /** A signer signs one view of each batch, for ever. */
  oneVote: true,
  /** The order of arrival survives a restart. */
  arrivalKept: true,
  /** A coordinator waits for all promises, or until its time is over, and not only for a quorum. */
  waitsForAll: true,
  /** A vote is put off while a conflicting batch is undecided and needs more than its votes. */
  putOff: true,
  /** An initiator holds a transaction back while one of its keys is in phase 3. */
  holdBack: true,
  /** Components are ordered by ranked pairs, not by arrival. */
  rankedPairs: true,
  /** The synchrony guard: a certificate is a lock until it is final. */
  guard: true,
  /** An ACCEPT waits until 2Δ after the own NOTICE. */
  noticeWait: true,
  /** NOTICE is answered with the certificates held. */
  noticeAnswered: true,
  /** A certificate is final only if no NOTICE of a higher rank was seen. */
  noHigherNotice: true,
  /**
   * A fast certificate is final only when noticed conflicting batches that it leaves out are final
   * with this batch before them.
   */
  noticedConflicts: true,
  /** Only the value of the highest certificate held is accepted. */
  locksBind: true,
  /** A certificate among the promises fixes the value (rule 0). */
  certificateFirst: true,
  /** A fast certificate is void where a conflicting batch has one of phase 3. */
  fastIsVoid: true,
  /** Nothing becomes final for 2Δ after a restart or a lost connection. */
  settling: true,
  /**
   * A certificate that came because it was asked for, or before a signer has caught up, is final
   * only 2Δ after all were asked about it.
   */
  lateDoubted: true,
  /**
   * After a restart a signer signs nothing until enough others show the same logs. If they do not,
   * it starts over.
   */
  headsCompared: true,
  /** After a loss a signer signs nothing until the others have told what they hold of it. */
  lossRecalled: true,
  /** After a loss a signer records again what others show that it had said, and nothing else. */
  saidAgain: true,
  /** After a loss the votes on older batches agree with the signer's other votes. */
  lateViews: true,
  /**
   * After a loss a signer signs again only if enough others have their records, so that they know
   * all decisions.
   */
  decisionsKnown: true,
  /**
   * After a loss a signer skips more sequence numbers than it can have used, where the others have
   * pruned its batches.
   */
  numbersSkipped: true,
  /** Signers tell one another what they heard, and answer with what contradicts it. */
  gossip: true,
  /** A change of the signers conflicts with every batch. */
  changesConflict: true,
  /** Nothing else is proposed while a change of the signers is coming. */
  pauses: true,
  /**
   * A change of the signers ends its epoch: nothing is executed in that epoch after it, and signers
   * that executed it go on in the next one.
   */
  changesEnd: true,
  /** Waits for other signers grow with the time that they take to answer. */
  measuredWaits: true,
  /** A waiting transaction is not proposed while it is in a batch of another signer. */
  proposedOnce: true,
  /** A fresh read waits for what other signers hold. */
  levelAsked: true,
  /** A learner verifies every certificate itself. */
  learnerVerifies: true,
}

/** Whether each rule is kept. */
export type Rules = typeof ALL_RULES
