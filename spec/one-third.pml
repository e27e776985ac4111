/*
 * Two conflicting batches with the tolerance 1/3, in a network that may delay, lose, repeat and
 * reorder any message (spec/protocol/one-third.md).
 *
 * Parameters: N, BYZANTINE, BALLOTS_0, BALLOTS_1, TALLIES.
 */

/* The rules that -DWITHOUT can remove. */
mtype = {
  VOTE_2, VALUE_4_fewer, VALUE_4_more, CERT_2, ACCEPT_4, ACCEPT_6, SELECT_6,
  LOCK_1, LOCK_2, LOCK_3_quorum, LOCK_3_votes, LOCK_5_lock, LOCK_5_promise, LOCK_6,
  LOCK_8_forced, LOCK_8_highest, LOCK_9, LOCK_10, LOCK_11
};

/* The outcomes that show that the model is not vacuous. */
mtype = { bothFast, bothSlow, cycle, fastThenRecovered, forcedValue, refusal, lockOverridden, lastBallot };

/* The safety properties, and one condition for progress. */
hidden byte oneValuePerBatch, pairIsOrdered, oneExecutionOrder, arrivalOrderIsKept, forcedValueGetsQuorum;

/*
 * ACCEPT-6, LOCK-10: every endorsed value of the other batch counts until the signer commits that
 * batch. Committing is not stored, because any certificate may just have arrived.
 */
#define leavesUnordered(s, b, v) (RULE(ACCEPT_6) && omits(v) && hasOmitted(s, other(b)) && !isCertified(other(b), LIST))

/* LOCK-11: a forced value is never refused. */
#define refusesForced(s, b, v) (!RULE(LOCK_11) && leavesUnordered(s, b, v))

#define FIELDS 8
#define refusesComputed(s, b, v) leavesUnordered(s, b, v)
#define mayBeFast(b) true
#define hasVoted(s, b) true
#include "lock-round.pml"

inline endorseAnyValue(ballot) {
  if :: endorse(ballot, 0) :: endorse(ballot, 1) :: endorse(ballot, 2) :: endorse(ballot, 3) fi
}

inline acceptAnyValue(ballot) {
  if :: accept(ballot, 0) :: accept(ballot, 1) :: accept(ballot, 2) :: accept(ballot, 3) fi
}

/* If all honest signers received b first, no value for b lists the other batch, and each one of the other lists b. */
#define keepsArrivalOrder(b) (votes(b, LIST) > 0 || !(isCertified(b, LIST) || isCertified(other(b), OMIT)))

inline check() {
  require(oneValuePerBatch, hasOneValue(0) && hasOneValue(1));
  require(pairIsOrdered, !(isCertified(0, OMIT) && isCertified(1, OMIT)));
  /* A cycle is ordered by tallies, which a fast certificate lacks (see two-batches.pml). */
  require(oneExecutionOrder,
    !(isCertified(0, LIST) && isCertified(1, LIST) && (hasFastCertificate(0, LIST) || hasFastCertificate(1, LIST))));
  require(arrivalOrderIsKept, keepsArrivalOrder(0) && keepsArrivalOrder(1));
  /* If the Byzantine signers fall silent, the honest ones alone must endorse a forced value. */
  total = 0;
  for (i : 0 .. HONEST - 1) { total = total + (contains(forced(0, 1), OMIT) && refusesForced(i, 0, OMIT)) };
  require(forcedValueGetsQuorum, total == 0 || HONEST - total >= Q);

  outcome(bothFast, hasFastCertificate(0, OMIT) && hasFastCertificate(1, LIST));
  outcome(bothSlow, slowCertificates[0] && slowCertificates[1]);
  outcome(cycle, isCertified(0, LIST) && isCertified(1, LIST));
  outcome(fastThenRecovered, hasFastCertificate(0, OMIT) && contains(locks(0, 1), OMIT));
  outcome(forcedValue, forced(0, 1) && !isUnforced(0, 1));
  outcome(refusal, isOpen(0, 0, 0) && isComputed(0, 0, OMIT) && leavesUnordered(0, 0, OMIT));
  outcome(lockOverridden, contains(locks(0, 0), OMIT) && contains(locks(0, 1), LIST));
  outcome(lastBallot, contains(locks(0, BALLOTS_0 - 1), LIST))
}

/* What honest signer s does about batch b. */
proctype signer(byte s; byte b) {
end:
  do
  :: atomic {
      if
      :: endorseAnyValue(0)
      :: acceptAnyValue(0)
      :: promise(1)
      :: endorseAnyValue(1)
      :: acceptAnyValue(1)
      :: promise(2)
      :: endorseAnyValue(2)
      fi;
      d_step { check(); forgetDeadCounts(b); sortSigners() }
    }
  od
}

/* All votes are signed at the start, as in two-batches.pml. */
init {
  byte s, b;
  atomic {
    for (s : 0 .. HONEST - 1) {
      if
      :: say("a signer receives batch 0 first\n"); votes(0, OMIT)++; votes(1, LIST)++
      :: say("a signer receives batch 1 first\n"); votes(1, OMIT)++; votes(0, LIST)++
      :: !RULE(VOTE_2) -> votes(0, OMIT)++; votes(1, LIST)++; votes(1, OMIT)++; votes(0, LIST)++
      fi;
      run signer(s, 0);
      run signer(s, 1)
    };
    /* The shortcut that LOCK-3 forbids: the equal votes of a quorum count as a lock. */
    for (b : 0 .. 1) {
      if
      :: !RULE(LOCK_3_votes) && isQuorum(votes(b, OMIT)) -> addLock(b, 0, OMIT)
      :: else
      fi
    };
    d_step { check() }
  }
}
