/*
 * Two conflicting batches under the synchrony guard, with more than f_a Byzantine signers, and
 * optionally one restart (spec/protocol/guard.md).
 *
 * Parameters: N, BYZANTINE, BALLOTS_0, BALLOTS_1, RESTARTS (0 or 1), and WAITS, which limits how
 * many waits of 2Δ run at the same time. With WAITS = 0, nothing else happens during any wait,
 * which makes larger sizes feasible.
 *
 * Values. With this many Byzantine signers, votes and promises prove little. The model therefore
 * lets every signer receive an ORDER with any value in any ballot.
 *
 * Time. Each wait has its own clock, which advances in ticks of Δ. A message between honest signers
 * has arrived one tick after it was sent. Clocks tick independently of one another, so the waits
 * can overlap in every way.
 *
 * Messages. A Byzantine signer can deliver any certificate early, and an early NOTICE only keeps a
 * signer from finalizing, which it may put off anyway. So only the deadlines appear as steps.
 */

/* The rules that -DWITHOUT can remove. */
mtype = {
  ACCEPT_2, ACCEPT_6, GUARD_4, GUARD_5, GUARD_7, GUARD_9, GUARD_13, GUARD_14_later, GUARD_14_conflict,
  GUARD_16, GUARD_17, GUARD_18, GUARD_19, GUARD_20, GUARD_21, GUARD_28, GUARD_30, GUARD_33, GUARD_34,
  RESTART_1, RESTART_6, RESTART_8, RESTART_16
};

/* The outcomes that show that the model is not vacuous. */
mtype = {
  fastIsFinal, bothExecuted, certificateReplaced, voidLockOverridden, finalByReports, finalAfterRestart,
  logVerified, wrongLogRolledBack
};

/* The safety properties. */
hidden byte oneFinalValue, pairIsOrdered, oneExecutionOrder;

#define FIELDS 22
#include "common.pml"

#if RESTARTS && HONEST != 4
#error RESTARTS = 1 needs exactly four honest signers, such as N = 5 with BYZANTINE = 1
#endif

#define ballotsOf(b) ((b) == 0 -> BALLOTS_0 : BALLOTS_1)

/* The batch that the fast certificates put first. Swapping the ballots gives the mirror image. */
#define FIRST 0

/* CERT-3: a fast certificate has rank 0 here, and ballot k has rank k + 1. */
#define FAST 0
/* A certificate, or an accept, is a number from 2 to 9. lists() and omits() apply to it. */
#define NONE 0
#define certificate(rank, v) (2 + 2 * (rank) + (v))
#define rankOf(c)  ((c) / 2 - 1)
#define valueOf(c) ((c) % 2)
#define isFast(c)  ((c) != NONE && rankOf(c) == FAST)
#define isSlow(c)  (rankOf(c) > FAST)

/* The durable state of honest signer s for batch b. */
#define promised(s, b) field(s, 0 + (b))  /* The rank of the latest ballot that it took part in. */
#define accepted(s, b) field(s, 2 + (b))  /* Its latest accept. */
#define held(s, b)     field(s, 4 + (b))  /* Its certificate: a lock, or final. */
#define isFinal(s, b)  field(s, 6 + (b))
/* Its volatile state. */
#define noticed(s, b)  field(s, 8 + (b))  /* The highest rank of which it has seen a NOTICE. */
#define clock(s, b)    field(s, 10 + (b)) /* The state of its wait in the promised ballot. */
/* What the model notes about it. */
#define answer(s, b, about) field(s, 12 + 2 * (b) + (about)) /* In flight, for its NOTICE. */
#define owes(s, b)     field(s, 16 + (b)) /* The answers that it owes for its final certificate. */
#define reported(s, b) field(s, 18 + (b)) /* The values that it has ever reported in FINALS. */
#define votedFirst(s)  field(s, 20)       /* Whether it admitted batch FIRST before the other. */
#define status(s)      field(s, 21)

/* The states of a wait. */
#define IDLE      0
#define ANNOUNCED 1 /* The NOTICE is in flight. */
#define ONE_DELTA 2 /* The NOTICE has arrived, and the answers are in flight. */
#define TWO_DELTA 3 /* The answers have arrived. */
#define INQUIRED  4 /* So have the answers to the INQUIRE of GUARD-33. */

/* The statuses of a signer. */
#define STEADY    0 /* It never crashes. */
#define MAY_CRASH 1
#define DOWN      2
#define VERIFYING 3
#define RESTARTED 4
#define maySign(s) (status(s) != DOWN && status(s) != VERIFYING) /* RESTART-2 */
#define wasDown(s) (status(s) >= DOWN)

/* The certificates that exist, which the Byzantine signers may hide or deliver. */
short certificates[2];
byte acceptCounts[2 * 10], runningWaits;

/* EXEC-1: a final batch is executed unless it waits for the other batch. */
#define isExecuted(s, b) (isFinal(s, b) && (omits(held(s, b)) || isFinal(s, other(b))))

/* EXEC-2, EXEC-3: whether b is first in the log of s. Either batch may be the winner of a cycle. */
bit cycleWinner;
#define isFirst(s, b) \
  (isExecuted(s, b) && (omits(held(s, b)) || (lists(held(s, other(b))) && cycleWinner == (b))))

/*
 * GUARD-16: a slow certificate of the other batch voids a fast lock if neither lists the other.
 * Without this condition, every such fast lock counts as void.
 */
#define hasVoidingCertificate(s, b) (isSlow(held(s, other(b))) && omits(held(s, other(b))))
#define isVoid(s, b) \
  (!isFinal(s, b) && isFast(held(s, b)) && omits(held(s, b)) && (hasVoidingCertificate(s, b) || !RULE(GUARD_16)))

/* GUARD-9: the certificate that restricts what the signer accepts. */
#define binding(s, b) (isVoid(s, b) -> NONE : held(s, b))

/*
 * GUARD-17: the final value, or else that of the lock or the accept, whichever has the higher rank.
 */
#define standing(s, b) \
  (isFinal(s, b) || (RULE(GUARD_17) && rankOf(binding(s, b)) >= rankOf(accepted(s, b))) \
   -> binding(s, b) : accepted(s, b))

/* GUARD-12: a certificate replaces a lock of lower rank. */
hidden byte arrived;
inline lock(batch) {
  if
  :: !isFinal(s, batch) && rankOf(arrived) > rankOf(held(s, batch)) -> held(s, batch) = arrived
  :: else
  fi
}

inline stopWaiting(batch) {
  runningWaits = runningWaits - (clock(s, batch) == ANNOUNCED || clock(s, batch) == ONE_DELTA);
  clock(s, batch) = IDLE; answer(s, batch, 0) = NONE; answer(s, batch, 1) = NONE
}

/* ---------------------------------------- Accepting ---------------------------------------- */

/* ACCEPT-2: one accept per ballot. Without the rule, a second accept must have the other value. */
#define isOpen(rank) (rankOf(accepted(s, b)) < rank || (!RULE(ACCEPT_2) && accepted(s, b) == certificate(rank, OMIT)))

/* GUARD-1, GUARD-8, PROMISE-4: an ORDER of ballot 0 or a PREPARE arrives. Announce it, and wait. */
inline announce(rank) {
  d_step {
    rank <= ballotsOf(b) && maySign(s) && !isFinal(s, b) && runningWaits < max(1, WAITS) &&
    (rank > promised(s, b) || (rank == promised(s, b) && clock(s, b) == IDLE && isOpen(rank))) ->
    say("signer %d announces ballot %d of batch %d\n", s, rank - 1, b);
    stopWaiting(b);
    promised(s, b) = rank;
    noticed(s, b) = max(noticed(s, b), rank);
    clock(s, b) = ANNOUNCED;
    runningWaits++
  }
}

/*
 * GUARD-4, GUARD-5: Δ later, the NOTICE has reached every signer that is up. It may have arrived
 * earlier, so a signer is only sure to answer with a certificate that it could not have finalized
 * after seeing this NOTICE (see finalize). A warning is a certificate without its batch, so it is
 * only sure to help a signer that voted on that batch first.
 */
#define OWES_CERTIFICATE 1
#define OWES_WARNING     2
inline deliverNotice() {
  d_step {
    clock(s, b) == ANNOUNCED ->
    say("Δ has passed: the NOTICE of signer %d for batch %d has arrived\n", s, b);
    clock(s, b) = ONE_DELTA;
    for (i : 0 .. HONEST - 1) {
      if
      :: status(i) == DOWN
      :: else ->
        noticed(i, b) = max(noticed(i, b), promised(s, b));
        if
        :: RULE(GUARD_4) && owes(i, b) && rankOf(held(i, b)) < promised(s, b) ->
          answer(s, b, b) = max(answer(s, b, b), held(i, b))
        :: else
        fi;
        if
        :: RULE(GUARD_5) && owes(i, other(b)) == OWES_WARNING && votedFirst(s) == (other(b) == FIRST) ->
          answer(s, b, other(b)) = held(i, other(b))
        :: else
        fi
      fi
    };
    skip
  }
}

/* GUARD-12: another Δ later, the answers have arrived. */
inline deliverAnswers() {
  d_step {
    clock(s, b) == ONE_DELTA ->
    say("2Δ has passed: signer %d has the answers for batch %d\n", s, b);
    for (k : 0 .. 1) { arrived = answer(s, b, k); lock(k) };
    stopWaiting(b);
    clock(s, b) = TWO_DELTA
  }
}

/*
 * GUARD-33: after the wait, ask about a lock that voids another. The signer accepts only once it
 * has the answers (GUARD-21), which contain at least the certificates that are final by now.
 */
#define voidsAsLock(s, b) (isVoid(s, other(b)) && hasVoidingCertificate(s, other(b)) && !isFinal(s, b))
#define mustInquire(s) ((voidsAsLock(s, 0) || voidsAsLock(s, 1)) && RULE(GUARD_33))
inline inquireAboutVoidingLock() {
  d_step {
    clock(s, b) == TWO_DELTA && mustInquire(s) ->
    say("signer %d asks about a lock that voids another, and waits 2Δ for the answers\n", s);
    clock(s, b) = INQUIRED;
    k = (voidsAsLock(s, 0) -> 0 : 1);
    for (i : 0 .. HONEST - 1) { arrived = (status(i) != DOWN && isFinal(i, k) -> held(i, k) : NONE); lock(k) };
    skip
  }
}

/* ACCEPT-8, CERT-2 */
hidden byte statement;
inline signAccept() {
  say("signer %d accepts value %d for batch %d in ballot %d\n", s, valueOf(statement), b, rankOf(statement) - 1);
  stopWaiting(b);
  promised(s, b) = rankOf(statement);
  accepted(s, b) = statement;
  acceptCounts[10 * b + statement]++;
  if
  :: isQuorum(acceptCounts[10 * b + statement]) -> add(certificates[b], statement)
  :: else
  fi;
  skip
}

/*
 * GUARD-7, ACCEPT-2, GUARD-9, ACCEPT-6. Without GUARD-7, the signer waits only Δ. A concession
 * (NACK-5) follows the same wait (NACK-6), and stands here as an accept that nobody receives.
 */
inline accept(v) {
  d_step {
    ((clock(s, b) == TWO_DELTA && !mustInquire(s)) || clock(s, b) == INQUIRED ||
     (clock(s, b) == ONE_DELTA && !RULE(GUARD_7))) &&
    accepted(s, b) != certificate(promised(s, b), v) &&
    (binding(s, b) == NONE || valueOf(binding(s, b)) == v || !RULE(GUARD_9)) &&
    (lists(v) || standing(s, other(b)) == NONE || lists(standing(s, other(b))) || !RULE(ACCEPT_6)) ->
    outcome(voidLockOverridden, isVoid(s, b) && lists(v));
    statement = certificate(promised(s, b), v);
    signAccept()
  }
}

/* GUARD-28: once the batch is final, the signer accepts the final value without further checks. */
#define mayAssist(rank) \
  (rank <= ballotsOf(b) && maySign(s) && isFinal(s, b) && rank >= promised(s, b) && rank > rankOf(accepted(s, b)))
#define assistedValue (RULE(GUARD_28) -> valueOf(held(s, b)) : 1 - valueOf(held(s, b)))
inline assist(rank) {
  d_step { mayAssist(rank) -> statement = certificate(rank, assistedValue); signAccept() }
}

/* ----------------------------------------- Finality ----------------------------------------- */

/* The volatile state of the one signer that restarts. */
byte uptime;           /* Ticks since its start, up to 2. */
byte resent[2];        /* The highest NOTICE that the others resent, while it is in flight. */
byte inquiry[2];       /* The state of its INQUIRE about each batch, like that of a wait. */
byte inquiryAnswer[4]; /* The certificates in flight to it. */
bit isCaughtUp;
byte ownLog;           /* The batches that it had executed before the restart, as a set. */
bit isUncontradicted;  /* Whether f_s logs did not contradict its own when it asked. */
byte confirmed;        /* The batches whose position in its log the others have confirmed. */

/* GUARD-14, condition 1: no NOTICE of a later round. */
#define hasNoLaterRound(s, b, c) (noticed(s, b) <= rankOf(c) || !RULE(GUARD_14_later))

/*
 * GUARD-14, condition 2: a contested batch that a fast certificate omits is final and lists this
 * one.
 */
#define isContested(s, b) (noticed(s, b) > FAST || isFinal(s, b) || isSlow(held(s, b)))
#define followsSafely(s, b) (isFinal(s, b) && lists(held(s, b)))
#define staysOrdered(s, b, c) \
  (!isFast(c) || lists(c) || !isContested(s, other(b)) || followsSafely(s, other(b)) || !RULE(GUARD_14_conflict))

/* GUARD-14, conditions 3 and 4: GUARD-18 and GUARD-20. */
#define hasMissedNothing(s, b) \
  (!wasDown(s) || ((uptime == 2 || !RULE(GUARD_18)) && (inquiry[b] == TWO_DELTA || isCaughtUp || !RULE(GUARD_20))))

/* The certificate exists, and the signer holds it or could still record it (GUARD-12). */
#define mayHold(s, b, c) \
  (status(s) != DOWN && !isFinal(s, b) && contains(certificates[b], c) && \
   (c == held(s, b) || rankOf(c) > rankOf(held(s, b))))

/* GUARD-13: how many honest signers have reported each value as final. */
byte reportCounts[4];
#define isReported(s, b, v) \
  (reportCounts[2 * (b) + (v)] - contains(reported(s, b), v) + BYZANTINE > (RULE(GUARD_13) -> F_S : F_S - 1))

/*
 * GUARD-34: a signer that is down stands in for a report, but not in addition to its own. The model
 * does not wait for the end of the poll.
 */
#define standsIn(i, v) (status(i) == DOWN && (!contains(reported(i, b), v) || !RULE(GUARD_34)))
#if RESTARTS
#define isPolled(s, b, v) \
  ((standsIn(0, v) || standsIn(1, v) || standsIn(2, v) || standsIn(3, v)) && \
   reportCounts[2 * (b) + (v)] - contains(reported(s, b), v) + BYZANTINE >= F_S)
#else
#define isPolled(s, b, v) false
#endif

#define isUnopposed(s, b, c) (hasNoLaterRound(s, b, c) && staysOrdered(s, b, c))

/* GUARD-4, GUARD-27, RESTART-2: a signer may report its final value at any time. */
inline report(batch) {
  if
  :: maySign(s) && isFinal(s, batch) && !contains(reported(s, batch), valueOf(held(s, batch))) ->
    add(reported(s, batch), valueOf(held(s, batch)));
    reportCounts[2 * batch + valueOf(held(s, batch))]++
  :: else
  fi
}

inline commit(c) {
  say("signer %d finalizes value %d of rank %d for batch %d\n", s, valueOf(c), rankOf(c), b);
  held(s, b) = c;
  isFinal(s, b) = true
}

/* A Byzantine signer, or anyone else, delivers certificate c, and the signer finds it final. */
inline finalize(c) {
  if
  /* GUARD-14, GUARD-15. Any NOTICE that would have prevented this is still to come. */
  :: d_step {
      mayHold(s, b, c) && isUnopposed(s, b, c) && hasMissedNothing(s, b) ->
      owes(s, b) = (isFast(c) && omits(c) && !isFinal(s, other(b)) && ballotsOf(other(b)) > 0 -> OWES_WARNING
                    : (rankOf(c) < ballotsOf(b) -> OWES_CERTIFICATE : 0));
      outcome(finalAfterRestart, wasDown(s));
      commit(c)
    }
  /* GUARD-13, GUARD-34 */
  :: d_step {
      mayHold(s, b, c) && (isReported(s, b, valueOf(c)) || isPolled(s, b, valueOf(c))) ->
      outcome(finalByReports, !hasNoLaterRound(s, b, c));
      commit(c)
    }
  fi
}

/* What follows once batch b is final. */
inline afterCommit() {
  stopWaiting(b);
  report(b);
  inquiry[b] = (wasDown(s) && inquiry[b] == TWO_DELTA -> IDLE : inquiry[b]);
  /*
   * GUARD-28: a signer that never crashes signs these accepts at once, which only adds
   * certificates.
   */
  if
  :: status(s) == STEADY ->
    for (y : 1 .. 3) {
      if
      :: mayAssist(y) -> statement = certificate(y, assistedValue); signAccept()
      :: else
      fi
    };
    promised(s, b) = 4; accepted(s, b) = NONE
  :: else
  fi
}

/*
 * GUARD-12: a certificate is delivered and becomes a lock. A fast lock that is not void would only
 * restrict the signer, so that case is left out.
 */
inline receiveLock(batch, c) {
  d_step {
    mayHold(s, batch, c) && c != held(s, batch) && (isSlow(c) || (omits(c) && hasVoidingCertificate(s, batch))) ->
    say("signer %d locks value %d of rank %d for batch %d\n", s, valueOf(c), rankOf(c), batch);
    held(s, batch) = c
  }
}

inline receiveAnyLock(about) {
  if
  :: receiveLock(about, 2) :: receiveLock(about, 4) :: receiveLock(about, 5) :: receiveLock(about, 6)
  :: receiveLock(about, 7) :: receiveLock(about, 8) :: receiveLock(about, 9)
  fi
}

/* ----------------------------------------- Restart ----------------------------------------- */

/* The steps that concern the whole signer run in its process for batch 0. */

inline crash() {
  d_step {
    b == 0 && status(s) == MAY_CRASH ->
    say("signer %d crashes\n", s);
    status(s) = DOWN;
    for (k : 0 .. 1) { stopWaiting(k); noticed(s, k) = FAST };
    skip
  }
}

/* The signer starts and connects to all others. */
inline start() {
  uptime = 0; isCaughtUp = false; ownLog = 0;
  for (k : 0 .. 1) {
    if
    :: isExecuted(s, k) -> add(ownLog, k)
    :: else
    fi
  };
  for (k : 0 .. 1) {
    /* RESTART-16: a final certificate of an unexecuted batch is a lock again. */
    if
    :: RULE(RESTART_16) && !contains(ownLog, k) -> isFinal(s, k) = false; owes(s, k) = 0
    :: else
    fi;
    /*
     * GUARD-19: the others resend the NOTICE messages of the batches that they have not executed.
     */
    noticed(s, k) = FAST; resent[k] = FAST;
    inquiry[k] = IDLE; inquiryAnswer[2 * k] = NONE; inquiryAnswer[2 * k + 1] = NONE;
    for (i : 0 .. HONEST - 1) {
      resent[k] = (RULE(GUARD_19) && !isExecuted(i, k) -> max(resent[k], noticed(i, k)) : resent[k])
    }
  };
  /* RESTART-1, RESTART-3 to RESTART-5: a signer that has executed a batch compares logs. */
  status(s) = (ownLog && RULE(RESTART_1) -> VERIFYING : RESTARTED);
  x = BYZANTINE;
  for (i : 0 .. HONEST - 1) {
    x = x + (i != s && !(isFirst(s, 0) && isFirst(i, 1)) && !(isFirst(s, 1) && isFirst(i, 0)))
  };
  isUncontradicted = (status(s) == VERIFYING && x >= F_S)
}

/* The winner of a cycle is chosen here, because only the comparison of logs depends on it. */
inline restart(winner) {
  d_step {
    b == 0 && status(s) == DOWN && (winner == 0 || isExecuted(s, 0) || isExecuted(s, 1)) ->
    say("signer %d restarts\n", s);
    cycleWinner = winner;
    start()
  }
}

/* GUARD-18, GUARD-19: Δ after the start, the resent NOTICE messages have arrived. */
inline tickUptime() {
  d_step {
    b == 0 && status(s) >= VERIFYING && uptime < 2 ->
    say("Δ has passed since the start of signer %d\n", s);
    uptime++;
    for (k : 0 .. 1) { noticed(s, k) = max(noticed(s, k), resent[k]); resent[k] = FAST };
    skip
  }
}

/*
 * GUARD-19, GUARD-20: ask about a certificate. The others answer with at least what they hold now:
 * their own certificate (GUARD-21), and a slow certificate of the other batch that leaves the pair
 * unordered, if their vote omits that batch (GUARD-30).
 */
inline inquire() {
  d_step {
    status(s) >= VERIFYING && inquiry[b] == IDLE && !isFinal(s, b) && !isCaughtUp ->
    say("signer %d inquires about batch %d\n", s, b);
    inquiry[b] = ANNOUNCED;
    for (i : 0 .. HONEST - 1) {
      if
      :: RULE(GUARD_21) && i != s && isSlow(held(i, b)) -> inquiryAnswer[3 * b] = max(inquiryAnswer[3 * b], held(i, b))
      :: else
      fi;
      if
      :: RULE(GUARD_30) && i != s && !isFinal(i, b) && votedFirst(i) == (b == FIRST) && isFinal(i, other(b)) &&
         isSlow(held(i, other(b))) && omits(held(i, other(b))) ->
        inquiryAnswer[2 * b + other(b)] = held(i, other(b))
      :: else
      fi
    };
    skip
  }
}

/* GUARD-20: 2Δ later, the answers have arrived. */
inline endInquiry() {
  d_step {
    status(s) >= VERIFYING && inquiry[b] == ANNOUNCED ->
    say("2Δ has passed: signer %d has the answers to its INQUIRE about batch %d\n", s, b);
    inquiry[b] = TWO_DELTA;
    for (k : 0 .. 1) { arrived = inquiryAnswer[2 * b + k]; lock(k); inquiryAnswer[2 * b + k] = NONE };
    skip
  }
}

/* Counts the other honest signers i that meet a condition. A restart needs four honest signers. */
#define countOthers(s, condition) \
  ((0 != s && condition(0)) + (1 != s && condition(1)) + (2 != s && condition(2)) + (3 != s && condition(3)))

/* GUARD-20: the signer has committed every batch in the logs of f_s + 1 others. */
#define isLogRead(i) ((!isExecuted(i, 0) || isFinal(s, 0)) && (!isExecuted(i, 1) || isFinal(s, 1)))
inline catchUp() {
  d_step {
    b == 0 && status(s) >= VERIFYING && !isCaughtUp && countOthers(s, isLogRead) + BYZANTINE > F_S ->
    say("signer %d has caught up\n", s);
    isCaughtUp = true;
    for (k : 0 .. 3) { inquiry[k / 2] = IDLE; inquiryAnswer[k] = NONE };
    skip
  }
}

/*
 * RESTART-6, RESTART-17: f_s others have executed b in the same position. The model does not wait
 * for one more first. Without the rule, fewer suffice.
 */
#define confirms(i, b) (isExecuted(i, b) && isFirst(i, b) == isFirst(s, b))
#define confirms0(i) confirms(i, 0)
#define confirms1(i) confirms(i, 1)
#define isConfirmed(b) \
  (((b) == 0 -> countOthers(s, confirms0) : countOthers(s, confirms1)) + BYZANTINE > \
   (RULE(RESTART_6) -> F_S - 1 : BYZANTINE - 1))

/*
 * RESTART-8, RESTART-17: f_s others have answered without contradiction, and the certificate is
 * still final.
 */
#define isStillFinal(b) \
  (uptime == 2 && isUncontradicted && \
   (isUnopposed(s, b, held(s, b)) || isReported(s, b, valueOf(held(s, b))) || !RULE(RESTART_8)))

#define isVerified(b) (!contains(ownLog, b) || isConfirmed(b) || isStillFinal(b))

inline verifyLog() {
  d_step {
    b == 0 && status(s) == VERIFYING && isVerified(0) && isVerified(1) ->
    say("signer %d has verified its log\n", s);
    outcome(logVerified, true);
    status(s) = RESTARTED;
    for (k : 0 .. 1) { confirmed = confirmed | ((contains(ownLog, k) && isConfirmed(k)) << k); report(k) };
    ownLog = 0; isUncontradicted = false
  }
}

/*
 * RESTART-9 to RESTART-11, RESTART-21: roll back, keep the accepts and promises, and start again.
 * This may happen at any time during verification, so also as soon as a replacement arrives.
 */
inline rollBack() {
  d_step {
    b == 0 && status(s) == VERIFYING ->
    say("signer %d rolls back\n", s);
    outcome(wrongLogRolledBack, !isUncontradicted);
    for (k : 0 .. 1) { held(s, k) = NONE; isFinal(s, k) = false; owes(s, k) = 0 };
    start()
  }
}

/* ---------------------------------------- Properties ---------------------------------------- */

hidden byte finalValues[2], firstBatches;

/*
 * A signer that is down or still verifying its log counts as faulty. Logs show the order and not
 * the values, so for a batch that was confirmed by logs, only its position has to be right.
 */
inline check() {
  finalValues[0] = 0; finalValues[1] = 0; firstBatches = 0;
  for (i : 0 .. HONEST - 1) {
    for (k : 0 .. 1) {
      if
      :: maySign(i) && isFinal(i, k) ->
        firstBatches = firstBatches | (isFirst(i, k) << k);
        if
        :: wasDown(i) && contains(confirmed, k)
        :: else -> add(finalValues[k], valueOf(held(i, k)))
        fi;
        outcome(fastIsFinal, isFast(held(i, k)));
        outcome(bothExecuted, isFinal(i, other(k)));
        x = certificate(rankOf(held(i, k)) - 1, 1 - valueOf(held(i, k)));
        outcome(certificateReplaced, contains(certificates[k], x))
      :: else
      fi
    }
  };
  require(oneFinalValue, finalValues[0] != 3 && finalValues[1] != 3);
  require(pairIsOrdered, !(contains(finalValues[0], OMIT) && contains(finalValues[1], OMIT)));
  require(oneExecutionOrder, firstBatches != 3)
}

/*
 * Clears the counts of accepts that can no longer complete a new certificate, so that states which
 * differ only in such counts are visited once.
 */
inline forgetDeadCounts() {
  for (x : certificate(1, OMIT) .. certificate(ballotsOf(b), LIST)) {
    y = acceptCounts[10 * b + x];
    for (i : 0 .. HONEST - 1) { y = y + (promised(i, b) < 4 && rankOf(accepted(i, b)) < rankOf(x)) };
    if
    :: RULE(ACCEPT_2) && (contains(certificates[b], x) || !isQuorum(y)) -> acceptCounts[10 * b + x] = 0
    :: else
    fi
  };
  skip
}

/*
 * With WAITS = 0, a wait that has just begun passes at once. The signer may receive any locks, and
 * then accepts or gives up. It may still accept later if it has waited while a signer was down.
 * Locks and promises only matter at this moment, so a signer that never crashes then forgets them,
 * which allows it more.
 */
#define isDown(i) (status(i) == DOWN)
inline skipWaits() {
  if
  :: deliverNotice(); deliverAnswers(); goto decide
  :: endInquiry(); goto done
  :: tickUptime(); tickUptime(); goto done
  :: else -> goto done
  fi;
decide:
  if :: receiveAnyLock(another) :: true fi;
  if :: receiveAnyLock(b) :: true fi;
  if :: inquireAboutVoidingLock() :: else fi;
  if
  :: accept(OMIT)
  :: accept(LIST)
  :: RESTARTS && countOthers(s, isDown) > 0
  :: else -> clock(s, b) = IDLE
  fi;
  d_step {
    for (k : 0 .. 1) {
      if
      :: status(s) == STEADY && !isFinal(s, k) && clock(s, 0) == IDLE && clock(s, 1) == IDLE ->
        held(s, k) = NONE;
        promised(s, k) = max(0, rankOf(accepted(s, k)))
      :: else
      fi
    };
    skip
  };
done:
  skip
}

/* What honest signer s does about batch b. */
proctype signer(byte s; byte b) {
  byte another = other(b);
end:
  do
  :: atomic {
      if
      :: announce(1) :: announce(2) :: announce(3)
      :: deliverNotice()
      :: deliverAnswers()
      :: finalize(2) :: finalize(3) :: finalize(4) :: finalize(5)
      :: finalize(6) :: finalize(7) :: finalize(8) :: finalize(9)
#if WAITS == 0
      :: clock(s, b) >= TWO_DELTA -> goto decide
#else
      :: accept(OMIT) :: accept(LIST)
      :: receiveAnyLock(b)
      :: inquireAboutVoidingLock()
#endif
#if RESTARTS
      :: assist(1) :: assist(2) :: assist(3)
      :: inquire()
      :: endInquiry()
      :: crash() :: restart(0) :: restart(1) :: tickUptime() :: catchUp() :: verifyLog() :: rollBack()
#endif
      fi;
#if WAITS == 0
      skipWaits();
#endif
      d_step {
        if :: isFinal(s, b) -> afterCommit() :: else fi;
        check(); forgetDeadCounts(); sortSigners()
      }
    }
  od
}

/*
 * VALUE-5: just enough honest signers admit batch FIRST before the other batch for both to have a
 * fast certificate. With more such signers, more warnings would help. With fewer, the same would
 * happen without fast certificates. If the other batch has no ballots, no warning is ever due.
 */
init {
  byte s;
  atomic {
    for (s : 0 .. HONEST - 1) {
      votedFirst(s) = !isQuorum(s) || ballotsOf(other(FIRST)) == 0;
      run signer(s, 0);
      run signer(s, 1)
    };
    add(certificates[FIRST], certificate(FAST, OMIT));
    add(certificates[other(FIRST)], certificate(FAST, LIST));
    /* With too many Byzantine signers, the remaining honest signers complete a second quorum. */
    if
    :: isQuorum(HONEST - (Q - BYZANTINE)) ->
      add(certificates[FIRST], certificate(FAST, LIST));
      add(certificates[other(FIRST)], certificate(FAST, OMIT))
    :: else
    fi;
    if
    :: !RESTARTS
    :: RESTARTS -> status(0) = MAY_CRASH
    :: RESTARTS -> status(HONEST - 1) = MAY_CRASH
    fi
  }
}
