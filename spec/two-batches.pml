/*
 * Two conflicting batches without the synchrony guard, in a network that may delay, lose, repeat
 * and reorder any message (spec/protocol/why.md, "Safety without a timing assumption").
 *
 * Parameters: N, BYZANTINE, BALLOTS_0, BALLOTS_1, TALLIES.
 */

/* The rules that -DWITHOUT can remove. */
mtype = {
  VOTE_2, VALUE_4, VALUE_5, CERT_2, ACCEPT_2_once, ACCEPT_2_promise, ACCEPT_4, ACCEPT_6,
  PROMISE_5, SELECT_4, SELECT_6, NACK_6
};

/* The outcomes that show that the model is not vacuous. */
mtype = { bothFast, bothSlow, cycle, fastThenRecovered, forcedValue, refusal, lastBallot, concession };

/* The safety properties. */
hidden byte oneValuePerBatch, pairIsOrdered, oneExecutionOrder;

#define FIELDS 8
#define GUARDED false
#define mayBeFast(b) true
/* NACK-6: whether the signer's last accept is from a lower ballot than an ORDER of ballot 1. */
#define mayConcede(s, b) field(s, 6 + (b))
#include "common.pml"
#include "ballots.pml"

/*
 * ACCEPT-6: the standing value of the other batch is the one that the signer accepted last, unless
 * it has committed that batch. Committing only stops a signer from accepting (ACCEPT-3) or changes
 * its standing value, so it is not stored: any certificate may just have arrived (ACCEPT-10).
 */
#define leavesUnordered(s, b, v) \
  (omits(v) && accepted(s, other(b)) != NONE && omits(accepted(s, other(b))) && !isCertified(other(b), LIST))

inline accept(ballot, v) {
  d_step {
    mayAccept(s, b, ballot, v) && (!leavesUnordered(s, b, v) || !RULE(ACCEPT_6)) ->
    signAccept(s, b, ballot, v);
    mayConcede(s, b) = (ballotsOf(b) == 3 && (ballot == 0 || !RULE(NACK_6)))
  }
}

/*
 * NACK-5, NACK-7: a refused ORDER takes the place of the last accept, without a signature. Unless
 * the signer has promised a higher ballot, that is an accept which nobody receives, so only ballot
 * 1 needs a step of its own. The model does not wait for a forced value of the other batch.
 */
inline concede(v) {
  d_step {
    mayConcede(s, b) && promised(s, b) == 2 && v < valuesOf(b) && isValidOrder(b, 1, v) && !leavesUnordered(s, b, v) ->
    say("signer %d concedes value %d for batch %d in ballot 1\n", s, v, b);
    outcome(concession, v != accepted(s, b));
    accepted(s, b) = v;
    mayConcede(s, b) = false
  }
}

inline acceptAnyValue(ballot) {
  if :: accept(ballot, 0) :: accept(ballot, 1) :: accept(ballot, 2) :: accept(ballot, 3) fi
}

inline promise(ballot) {
  d_step { mayPromise(s, b, ballot) -> signPromise(s, b, ballot) }
}

inline check() {
  require(oneValuePerBatch, hasOneValue(0) && hasOneValue(1));
  require(pairIsOrdered, !(isCertified(0, OMIT) && isCertified(1, OMIT)));
  /*
   * EXEC-3 orders a cycle by the tallies, which a fast certificate lacks. If no batch in a cycle
   * has a fast certificate, all nodes order the cycle from the same values, however they break
   * ties.
   */
  require(oneExecutionOrder,
    !(isCertified(0, LIST) && isCertified(1, LIST) && (hasFastCertificate(0, LIST) || hasFastCertificate(1, LIST))));

  outcome(bothFast, hasFastCertificate(0, OMIT) && hasFastCertificate(1, LIST));
  outcome(bothSlow, slowCertificates[0] && slowCertificates[1]);
  outcome(cycle, isCertified(0, LIST) && isCertified(1, LIST));
  outcome(fastThenRecovered, hasFastCertificate(0, OMIT) && isQuorum(accepts(0, 1, OMIT)));
  outcome(forcedValue, forced(0, 1) && !isUnforced(0, 1));
  outcome(refusal, mayAccept(0, 0, 0, OMIT) && leavesUnordered(0, 0, OMIT));
  outcome(lastBallot, isQuorum(accepts(0, BALLOTS_0 - 1, LIST)))
}

/* What honest signer s does about batch b. */
proctype signer(byte s; byte b) {
end:
  do
  :: atomic {
      if
      :: acceptAnyValue(0)
      :: promise(1)
      :: acceptAnyValue(1)
      :: promise(2)
      :: acceptAnyValue(2)
      :: concede(0) :: concede(1) :: concede(2) :: concede(3)
      fi;
      d_step { check(); forgetDeadCounts(b); sortSigners() }
    }
  od
}

/*
 * VIEW-1, VOTE-1, VOTE-2: each honest signer receives the batches in some order, and its one vote
 * on the later batch names the earlier. All votes are signed at the start, because a vote that
 * exists earlier only gives a coordinator more choice.
 */
init {
  byte s;
  atomic {
    for (s : 0 .. HONEST - 1) {
      if
      :: say("a signer receives batch 0 first\n"); votes(0, OMIT)++; votes(1, LIST)++
      :: say("a signer receives batch 1 first\n"); votes(1, OMIT)++; votes(0, LIST)++
      :: !RULE(VOTE_2) -> votes(0, OMIT)++; votes(1, LIST)++; votes(1, OMIT)++; votes(0, LIST)++
      fi;
      accepted(s, 0) = NONE;
      accepted(s, 1) = NONE;
      run signer(s, 0);
      run signer(s, 1)
    };
    d_step { check() }
  }
}
