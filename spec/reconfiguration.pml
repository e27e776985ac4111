/*
 * A fence against one concurrent batch, in a network that may delay, lose, repeat and reorder any
 * message (docs/protocol/why.md, "Safety of reconfiguration").
 *
 * Parameters: N, BYZANTINE, BALLOTS_0 (of the batch), BALLOTS_1 (of the fence), GUARDED.
 *
 * GUARDED = 1 is for up to f_s Byzantine signers, and for ballot 0 only. An ORDER may then have any
 * value, and the model assumes what synchrony-guard.pml checks: once a value of a batch is final,
 * no other value is accepted or becomes final. It does not assume that the guard orders the batch
 * against the fence (EPOCH-44).
 */

/* The rules that -DWITHOUT can remove. */
mtype = {
  EPOCH_7, EPOCH_41, EPOCH_42, EPOCH_43_stable, EPOCH_43_lists, EPOCH_47, EPOCH_48, EPOCH_49,
  EPOCH_50, ACCEPT_3, ACCEPT_6
};
/* Only two-batches.pml removes these rules of ballots.pml. */
mtype = { VALUE_4, VALUE_5, CERT_2, ACCEPT_2_once, ACCEPT_2_promise, ACCEPT_4, PROMISE_5, SELECT_4, SELECT_6 };

/* The outcomes that show that the model is not vacuous. */
mtype = { endsWithBatch, endsWithoutBatch, fenceOmitsExecuted, cycle, batchRecovered, fenceRecovered };

/* The safety properties. */
hidden byte oneValuePerBatch, oneClosingCertificate, noBatchIsLost, epochEndsAlike;

#if GUARDED && (BALLOTS_0 > 1 || BALLOTS_1 > 1)
#error GUARDED = 1 covers only ballot 0, so set BALLOTS_0 and BALLOTS_1 to 0 or 1
#endif

#define BATCH 0
#define FENCE 1

#define TALLIES 1
#define FIELDS 11
/* EPOCH-42: votes alone never decide a fence. */
#define mayBeFast(b) ((b) == BATCH || !RULE(EPOCH_42))
/* Only two-batches.pml models concessions (NACK-5). */
#define mayConcede(s, b) false
#include "common.pml"
#include "ballots.pml"

/* The state of honest signer s, in addition to that of ballots.pml. */
#define committed(s, b)    field(s, 6 + (b)) /* The committed value, or NONE. */
#define hadBatchFirst(s)   field(s, 8)       /* Whether it admitted the batch before the fence. */
#define hasVotedOnFence(s) field(s, 9)
#define signedReports(s)   field(s, 10)      /* The executed sets for which it signed "close". */

/*
 * The executed set of signer s is 1 if it contains the batch, and 0 if it is empty.
 * EXEC-1, EPOCH-47: the batch is executed once it is committed, unless it lists the fence.
 */
#define executed(s) \
  (committed(s, BATCH) == OMIT || (!RULE(EPOCH_47) && committed(s, BATCH) == LIST && committed(s, FENCE) != NONE))

/* The values that some signer has committed, as a set for each batch. */
byte decided[2];
#define passesGuard(b, v) (!GUARDED || !contains(decided[b], 1 - (v)))

/*
 * How many honest signers have executed the batch, and how many have signed each closing statement.
 */
byte executors, closers[2];

/*
 * EPOCH-39, EPOCH-40: a quorum has reported the same executed set. A report of the empty set may be
 * arbitrarily old, so that set always counts as stable.
 */
#define isStable(s) (!executed(s) || isQuorum(executors))

/* EPOCH-49: a quorum of equal signed reports is a closing certificate. */
#define isClosed(set) isQuorum(closers[set] + (RULE(EPOCH_49) -> 0 : 1))

/* ACCEPT-6: the committed value of a batch, or else the one that the signer accepted last. */
#define standing(s, b) (committed(s, b) != NONE -> committed(s, b) : accepted(s, b))

/* GUARD-17: under the guard, a slow certificate that is not final takes the place of an accept. */
#define mayHoldListingLock(s, b) (GUARDED && committed(s, b) == NONE && (slowCertificates[b] & LISTING))

/* ACCEPT-6. By EPOCH-43, a value for the fence may omit the batch once that is executed. */
#define leavesUnordered(s, b, v) \
  (omits(v) && standing(s, other(b)) == OMIT && !mayHoldListingLock(s, other(b)) && !(b == FENCE && executed(s)))

/* EPOCH-43: the conditions for accepting a value for the fence. The second is for the guard only. */
#define mayAcceptFence(s, v) \
  ((isStable(s) || !RULE(EPOCH_43_stable)) && \
   (!GUARDED || lists(v) || !hadBatchFirst(s) || committed(s, BATCH) != NONE || !RULE(EPOCH_43_lists)))

/* ACCEPT-3, ACCEPT-6, EPOCH-43 */
inline accept(ballot, v) {
  d_step {
    mayAccept(s, b, ballot, v) && passesGuard(b, v) && (committed(s, b) == NONE || !RULE(ACCEPT_3)) &&
    (!leavesUnordered(s, b, v) || !RULE(ACCEPT_6)) && (b == BATCH || mayAcceptFence(s, v)) ->
    signAccept(s, b, ballot, v)
  }
}

/* PROMISE-4: a promise contains a vote. TIMEOUT-6: after a commit, the signer does not promise. */
inline promise(ballot) {
  d_step {
    mayPromise(s, b, ballot) && (b == BATCH || hasVotedOnFence(s)) && (committed(s, b) == NONE || !RULE(ACCEPT_3)) ->
    signPromise(s, b, ballot)
  }
}

/*
 * EPOCH-41: the vote on the fence waits for stability, and lists the batch only if it is
 * unexecuted.
 */
inline voteOnFence() {
  d_step {
    b == FENCE && !hasVotedOnFence(s) && committed(s, FENCE) == NONE && (isStable(s) || !RULE(EPOCH_41)) ->
    say("signer %d votes on the fence\n", s);
    hasVotedOnFence(s) = true;
    votes(FENCE, (hadBatchFirst(s) && !executed(s)))++
  }
}

/* ACCEPT-10: any certificate that exists may arrive. */
inline commit(v) {
  d_step {
    committed(s, b) == NONE && isCertified(b, v) && passesGuard(b, v) ->
    say("signer %d commits value %d for batch %d\n", s, v, b);
    executors = executors - executed(s);
    committed(s, b) = v;
    add(decided[b], v);
    executors = executors + executed(s);
    /* The signer is done with this batch, so what it promised and accepted no longer matters. */
    if
    :: RULE(ACCEPT_3) -> promised(s, b) = 3; accepted(s, b) = NONE; hasAcceptedInBallot(s, b) = false
    :: else
    fi
  }
}

/* EPOCH-48: sign the report once the fence and every batch that it lists are committed. */
inline signReport() {
  d_step {
    b == FENCE && committed(s, FENCE) != NONE && !contains(signedReports(s), executed(s)) &&
    (omits(committed(s, FENCE)) || committed(s, BATCH) != NONE || !RULE(EPOCH_48)) ->
    say("signer %d signs that the epoch ends with %d executed batches\n", s, executed(s));
    add(signedReports(s), executed(s));
    closers[executed(s)]++
  }
}

/*
 * EPOCH-50: a signer may end the epoch with exactly the batches that a closing certificate states.
 * It then stops (EPOCH-13, EPOCH-19), which any signer may do here at any time, so the model only
 * notes with which executed sets a signer could have ended the epoch.
 */
#define mayEndEpoch(s) \
  (committed(s, FENCE) != NONE && (RULE(EPOCH_50) -> isClosed(executed(s)) : isClosed(0) || isClosed(1)))
byte endings;

inline check() {
  for (i : 0 .. HONEST - 1) {
    if
    :: mayEndEpoch(i) -> add(endings, executed(i))
    :: else
    fi
  };
  require(oneValuePerBatch, GUARDED || (hasOneValue(BATCH) && hasOneValue(FENCE)));
  require(oneClosingCertificate, !(isClosed(0) && isClosed(1)));
  /* A certificate counts even if it is still hidden, as long as a node could commit it. */
  require(noBatchIsLost, !(isClosed(0) && (executors > 0 || (isCertified(BATCH, OMIT) && passesGuard(BATCH, OMIT)))));
  require(epochEndsAlike, !(contains(endings, 0) && contains(endings, 1)));

  outcome(endsWithBatch, contains(endings, 1) && isCertified(FENCE, LIST));
  outcome(endsWithoutBatch, contains(endings, 0) && isCertified(BATCH, LIST));
  outcome(fenceOmitsExecuted, contains(endings, 1) && isCertified(FENCE, OMIT));
  outcome(cycle, contains(endings, 0) && isCertified(BATCH, LIST) && isCertified(FENCE, LIST));
  outcome(batchRecovered, executors > 0 && isQuorum(accepts(BATCH, 1, OMIT)));
  outcome(fenceRecovered, isQuorum(accepts(FENCE, 1, LIST)))
}

/* What honest signer s does about batch b. */
proctype signer(byte s; byte b) {
end:
  do
  :: atomic {
      if
      :: voteOnFence()
      :: accept(0, OMIT) :: accept(0, LIST)
      :: promise(1)
      :: accept(1, OMIT) :: accept(1, LIST)
      :: promise(2)
      :: accept(2, OMIT) :: accept(2, LIST)
      :: commit(OMIT) :: commit(LIST)
      :: signReport()
      fi;
      d_step { check(); forgetDeadCounts(b); sortSigners() }
    }
  od
}

/*
 * VIEW-1, EPOCH-5, EPOCH-7: each honest signer receives the batch and the fence in some order. Its
 * vote on the batch lists the fence if that came first.
 */
init {
  byte s;
  atomic {
    for (s : 0 .. HONEST - 1) {
      if
      :: say("a signer receives the batch first\n"); hadBatchFirst(s) = true; votes(BATCH, OMIT)++
      :: say("a signer receives the fence first\n"); votes(BATCH, (RULE(EPOCH_7) -> LIST : OMIT))++
      fi;
      accepted(s, BATCH) = NONE; accepted(s, FENCE) = NONE;
      committed(s, BATCH) = NONE; committed(s, FENCE) = NONE;
      run signer(s, BATCH);
      run signer(s, FENCE)
    };
    d_step { sortSigners() }
  }
}
