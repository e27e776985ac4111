/*
 * A fence against one concurrent batch with the tolerance 1/3, in a network that may delay, lose,
 * repeat and reorder any message (spec/protocol/one-third.md). A signer checks a value for the fence
 * only when it endorses a computed one. It endorses a forced value and accepts a lock unchecked,
 * even if its executed batches are not stable.
 *
 * Parameters: N, BYZANTINE, BALLOTS_0 (of the batch), BALLOTS_1 (of the fence).
 */

/* The rules that -DWITHOUT can remove. */
mtype = {
  EPOCH_7, EPOCH_41, EPOCH_43, EPOCH_47, EPOCH_48, EPOCH_49, EPOCH_50, ACCEPT_3, ACCEPT_6,
  LOCK_1, LOCK_3_quorum, LOCK_5_lock, LOCK_8_forced, LOCK_9
};
/* Only other models remove these rules of the included files. */
mtype = {
  VALUE_4_fewer, VALUE_4_more, CERT_2, ACCEPT_4, SELECT_6, LOCK_2, LOCK_5_promise, LOCK_6,
  LOCK_8_highest, LOCK_10
};

/* The outcomes that show that the model is not vacuous. */
mtype = {
  endsWithBatch, endsWithoutBatch, fenceOmitsExecuted, cycle, batchRecovered, fenceRecovered,
  forcedWhileUnstable
};

/*
 * ACCEPT-6, LOCK-10: every endorsed value of the other batch stands until the signer commits that
 * batch. By EPOCH-43, a value for the fence may omit the batch once that is executed.
 */
#define standsWithout(s, b) (committed(s, b) == NONE -> hasOmitted(s, b) : committed(s, b) == OMIT)
#define leavesUnordered(s, b, v) (omits(v) && standsWithout(s, other(b)) && !(b == FENCE && executed(s)))

/* LOCK-2, EPOCH-43: the conditions for an accept apply to an endorsement. */
#define refusesComputed(s, b, v) \
  ((RULE(ACCEPT_6) && leavesUnordered(s, b, v)) || (RULE(EPOCH_43) && b == FENCE && !isStable(s)))

/* LOCK-11: a forced value is never refused. */
#define refusesForced(s, b, v) false

/* EPOCH-42: votes alone never decide a fence. */
#define mayBeFast(b) ((b) == BATCH)

/* PROMISE-4: a promise contains a vote. */
#define hasVoted(s, b) ((b) == BATCH || hasVotedOnFence(s))

/* ACCEPT-3, LOCK-5, TIMEOUT-6: after a commit, a signer acts as if it had promised beyond all ballots. */
#define leaveBallots(s, b) \
  promised(s, b) = 3; hasEndorsedInBallot(s, b) = false; hasOmitted(s, b) = false; rank(s, b) = 0

#define TALLIES 1
#define GUARDED 0
#define NONE    2
#define FIELDS  13
#include "fence-state.pml"
#include "lock-round.pml"
#include "fence.pml"

inline check() {
  checkEpoch();
  outcome(batchRecovered, contains(endings, 1) && contains(locks(BATCH, 1), OMIT));
  outcome(fenceRecovered, endings && locks(FENCE, 1));
  outcome(forcedWhileUnstable, forced(FENCE, 1) && isOpen(s, FENCE, 1) && !isStable(s))
}

/* What honest signer s does about batch b. */
proctype signer(byte s; byte b) {
end:
  do
  :: atomic {
      if
      :: voteOnFence()
      :: endorse(0, OMIT) :: endorse(0, LIST)
      :: accept(0, OMIT) :: accept(0, LIST)
      :: promise(1)
      :: endorse(1, OMIT) :: endorse(1, LIST)
      :: accept(1, OMIT) :: accept(1, LIST)
      :: promise(2)
      :: endorse(2, OMIT) :: endorse(2, LIST)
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
      run signer(s, BATCH);
      run signer(s, FENCE)
    };
    d_step { sortSigners() }
  }
}
