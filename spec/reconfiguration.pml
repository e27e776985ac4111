/*
 * A fence against one concurrent batch, in a network that may delay, lose, repeat and reorder any
 * message (spec/protocol/why.md, "Safety of reconfiguration").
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

#if GUARDED && (BALLOTS_0 > 1 || BALLOTS_1 > 1)
#error GUARDED = 1 covers only ballot 0, so set BALLOTS_0 and BALLOTS_1 to 0 or 1
#endif

#define TALLIES 1
#define FIELDS 11
/* EPOCH-42: votes alone never decide a fence. */
#define mayBeFast(b) ((b) == BATCH || !RULE(EPOCH_42))
/* Only two-batches.pml models concessions (NACK-5). */
#define mayConcede(s, b) false
#include "common.pml"
#include "fence-state.pml"
#include "ballots.pml"
#define leaveBallots(s, b) promised(s, b) = 3; accepted(s, b) = NONE; hasAcceptedInBallot(s, b) = false
#include "fence.pml"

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

inline check() {
  checkEpoch();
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

init {
  byte s;
  atomic {
    for (s : 0 .. HONEST - 1) {
      receiveBoth();
      accepted(s, BATCH) = NONE; accepted(s, FENCE) = NONE;
      run signer(s, BATCH);
      run signer(s, FENCE)
    };
    d_step { sortSigners() }
  }
}
