/*
 * Votes, promises, endorsements, locks and certificates with the tolerance 1/3, for two batches.
 * This file is the common part of one-third.pml and one-third-fence.pml, which say when a signer
 * refuses a value. As in ballots.pml, the network is the set of all messages that were ever signed,
 * and a signer may receive whatever can be assembled from them.
 */

/* The thresholds. SPARE is the number of votes that the fast path can do without. */
#define Q     (2 * N / 3 + 1)
#define SPARE min(N - Q, (Q - 1) / 2 - (N - Q))
#define C     (N - Q + SPARE)

#include "common.pml"

/* Batch b has the ballots 0 to ballotsOf(b) - 1, at most three. Values are as in ballots.pml. */
#define ballotsOf(b) ((b) == 0 -> BALLOTS_0 : BALLOTS_1)
#define VALUES      (2 * TALLIES)
#define valuesOf(b) ((b) == 0 -> VALUES : 2)
#define OMITTING    5
#define LISTING     10

/* The rank of an accept is its ballot plus 1. A signer that has accepted nothing reports 0. */
#define NO_QUORUM 4

/* The durable state of honest signer s for batch b. */
#define promised(s, b)            field(s, 0 + (b))
#define hasEndorsedInBallot(s, b) field(s, 2 + (b))
#define hasOmitted(s, b)          field(s, 4 + (b)) /* Whether an endorsed value omits the other batch. */
#define rank(s, b)                field(s, 6 + (b)) /* Of the last accept. */

/* The signed messages, as numbers of honest signers. */
byte voteCounts[2 * 2], promiseCounts[2 * 2 * 3], endorsementCounts[2 * 3 * VALUES], acceptCounts[2 * 3 * VALUES];
#define votes(b, v)                voteCounts[2 * (b) + (v)]
#define promises(b, ballot, r)     promiseCounts[(2 * (b) + (ballot) - 1) * 3 + (r)]
#define endorsements(b, ballot, v) endorsementCounts[(3 * (b) + (ballot)) * VALUES + (v)]
#define accepts(b, ballot, v)      acceptCounts[(3 * (b) + (ballot)) * VALUES + (v)]

/* What can be assembled from those messages. */
byte lockSets[2 * 3], lowestRanks[2 * 3] = NO_QUORUM, slowCertificates[2];
#define locks(b, ballot) lockSets[3 * (b) + (ballot)]
/* The lowest rank that can be the highest honest one in a quorum of promises. */
#define lowestRank(b, ballot) lowestRanks[3 * (b) + (ballot)]

/* VALUE-4: some quorum of votes yields v. The other batch is listed if more than c votes name it. */
#define INCLUSION (C - !RULE(VALUE_4_fewer) + !RULE(VALUE_4_more))
#define followsFromVotes(b, v) \
  (lists(v) -> isQuorum(votes(b, OMIT) + votes(b, LIST)) && votes(b, LIST) + BYZANTINE > INCLUSION \
             : isQuorum(votes(b, OMIT) + min(votes(b, LIST), INCLUSION)))

/* LOCK-1: the equal votes of a fast quorum are a fast certificate. */
#define hasFastCertificate(b, v) (mayBeFast(b) && votes(b, v) + BYZANTINE >= N - SPARE - !RULE(LOCK_1))

#define isCertified(b, v) (hasFastCertificate(b, v) || (slowCertificates[b] & (lists(v) -> LISTING : OMITTING)))

/*
 * LOCK-6, LOCK-8: the lock of the highest reported ballot forces its value. A Byzantine signer can
 * report any lock, so every lock that no honest promise outranks can be forced. LOCK-7, LOCK-9: a
 * report counts only with the endorsements of a quorum.
 */
#define canWin(b, ballot, k) (RULE(LOCK_8_highest) -> (k) + 1 >= lowestRank(b, ballot) : lowestRank(b, ballot) != NO_QUORUM)
#define forced(b, ballot) \
  ((canWin(b, ballot, 0) -> locks(b, 0) : 0) | (canWin(b, ballot, 1) -> locks(b, 1) : 0) | \
   (canWin(b, ballot, 2) -> locks(b, 2) : 0) | (canWin(b, ballot, 2) && !RULE(LOCK_9) -> 3 : 0))
#define isUnforced(b, ballot) (lowestRank(b, ballot) == 0 || (!RULE(LOCK_8_forced) && lowestRank(b, ballot) != NO_QUORUM))

/* SELECT-5, SELECT-6: the other batch may be added, if a valid ORDER of that batch omits b. */
#define isJustified(b) (!RULE(SELECT_6) || followsFromVotes(other(b), OMIT))

/* ACCEPT-4: the value follows from a quorum of votes, or of promises that force nothing. */
#define isComputed(b, ballot, v) \
  (!RULE(ACCEPT_4) || (ballot == 0 -> followsFromVotes(b, v) \
                                    : isUnforced(b, ballot) && (followsFromVotes(b, v) || (lists(v) && isJustified(b)))))

/* LOCK-2: no endorsement below a promise, and one per ballot. */
#define isOpen(s, b, ballot) (ballot > promised(s, b) || (ballot == promised(s, b) && !hasEndorsedInBallot(s, b)))

/* Without LOCK-2, a signer that has endorsed a listing value may also endorse an omitting one. */
#define mayEndorseAgain(s, b, ballot, v) (!RULE(LOCK_2) && ballot == promised(s, b) && omits(v) && !hasOmitted(s, b))

#define mayEndorse(s, b, ballot, v) \
  (ballot < ballotsOf(b) && v < valuesOf(b) && (isOpen(s, b, ballot) || mayEndorseAgain(s, b, ballot, v)) && \
   ((isComputed(b, ballot, v) && !refusesComputed(s, b, v)) || (contains(forced(b, ballot), v) && !refusesForced(s, b, v))))

/* In the last ballot of a batch, nobody has promised a higher one, so every lock becomes a certificate. */
inline addLock(b, ballot, v) {
  add(locks(b, ballot), v);
  if
  :: ballot == ballotsOf(b) - 1 -> add(slowCertificates[b], v)
  :: else
  fi
}

/* LOCK-2, LOCK-3: the endorsements of a quorum are a lock. */
inline endorse(ballot, v) {
  d_step {
    mayEndorse(s, b, ballot, v) ->
    say("signer %d endorses value %d for batch %d in ballot %d\n", s, v, b, ballot);
    promised(s, b) = ballot;
    hasEndorsedInBallot(s, b) = true;
    hasOmitted(s, b) = omits(v) || (hasOmitted(s, b) && RULE(LOCK_10));
    endorsements(b, ballot, v)++;
    if
    :: isQuorum(endorsements(b, ballot, v) + !RULE(LOCK_3_quorum)) -> addLock(b, ballot, v)
    :: else
    fi
  }
}

/*
 * LOCK-5: a signer accepts a lock unless it has promised a higher ballot. The comparison of ranks
 * only keeps a signer from being counted twice. CERT-2: a quorum of accepts is a slow certificate.
 */
inline accept(ballot, v) {
  d_step {
    ballot < ballotsOf(b) - 1 && v < valuesOf(b) && rank(s, b) <= ballot &&
    (ballot >= promised(s, b) || !RULE(LOCK_5_promise)) &&
    (contains(locks(b, ballot), v) || (!RULE(LOCK_5_lock) && isComputed(b, ballot, v))) ->
    say("signer %d accepts value %d for batch %d in ballot %d\n", s, v, b, ballot);
    hasEndorsedInBallot(s, b) = hasEndorsedInBallot(s, b) && ballot <= promised(s, b);
    promised(s, b) = max(promised(s, b), ballot);
    rank(s, b) = ballot + 1;
    accepts(b, ballot, v)++;
    if
    :: isQuorum(accepts(b, ballot, v) + !RULE(CERT_2)) -> add(slowCertificates[b], v)
    :: else
    fi
  }
}

hidden byte total;

/* PROMISE-4, LOCK-6: a PREPARE may arrive at any time, and the promise reports the last accept. */
inline promise(ballot) {
  d_step {
    ballot < ballotsOf(b) && ballot > promised(s, b) && hasVoted(s, b) ->
    say("signer %d promises ballot %d of batch %d\n", s, ballot, b);
    promised(s, b) = ballot;
    hasEndorsedInBallot(s, b) = false;
    promises(b, ballot, (RULE(LOCK_6) -> rank(s, b) : 0))++;
    total = 0;
    for (x : 0 .. ballot) {
      total = total + promises(b, ballot, x);
      lowestRank(b, ballot) = (isQuorum(total) -> min(x, lowestRank(b, ballot)) : lowestRank(b, ballot))
    };
    skip
  }
}

hidden byte mayStillPromise, mayStillEndorse, mayStillAccept;

/* Clears what no rule will read again, as in ballots.pml. */
inline forgetDeadCounts(b) {
  for (k : 0 .. (WITHOUT -> 0 : ballotsOf(b)) - 1) {
    mayStillPromise = 0;
    mayStillEndorse = 0;
    mayStillAccept = 0;
    for (i : 0 .. HONEST - 1) {
      mayStillPromise = mayStillPromise + (promised(i, b) < k);
      mayStillEndorse = mayStillEndorse + isOpen(i, b, k);
      mayStillAccept = mayStillAccept + (promised(i, b) <= k && rank(i, b) <= k)
    };
    for (x : 0 .. VALUES - 1) {
      if
      :: contains(locks(b, k), x) || !isQuorum(endorsements(b, k, x) + mayStillEndorse) -> endorsements(b, k, x) = 0
      :: else
      fi;
      if
      :: contains(slowCertificates[b], x) || !isQuorum(accepts(b, k, x) + mayStillAccept) -> accepts(b, k, x) = 0
      :: else
      fi
    };
    if
    :: k > 0 && (mayStillPromise == 0 || lowestRank(b, k) == 0) -> for (x : 0 .. k) { promises(b, k, x) = 0 }
    :: else
    fi;
    if
    :: mayStillEndorse == 0 -> lowestRank(b, k) = NO_QUORUM
    :: else
    fi
  };
  skip
}

#define hasOneValue(b) \
  ((slowCertificates[b] & (slowCertificates[b] - 1)) == 0 && !(isCertified(b, OMIT) && isCertified(b, LIST)))
