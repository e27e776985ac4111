/*
 * Votes, promises, accepts and certificates without the synchrony guard, for two batches. This file
 * is the common part of two-batches.pml and reconfiguration.pml.
 *
 * The network is the set of all messages that were ever signed, kept as counts of honest signers.
 * No coordinator appears: a signer may receive every ORDER that anyone could assemble from those
 * messages. That covers every choice of coordinators, and lets all of them be Byzantine.
 */

/* Batch b has the ballots 0 to ballotsOf(b) - 1, at most three. */
#define ballotsOf(b) ((b) == 0 -> BALLOTS_0 : BALLOTS_1)

/*
 * A value also contains tallies (VALUE-7). Values 0 and 1 have one set of tallies. With TALLIES =
 * 2, batch 0 also has the values 2 and 3, which have another.
 */
#define VALUES   (2 * TALLIES)
#define valuesOf(b) ((b) == 0 -> VALUES : 2)
#define NONE     VALUES
#define OMITTING 5  /* The set {0, 2}. */
#define LISTING  10 /* The set {1, 3}. */

/* The durable state of honest signer s for batch b (STORE-4, STORE-5). */
#define promised(s, b)            field(s, 0 + (b))
#define accepted(s, b)            field(s, 2 + (b)) /* The value accepted last, or NONE. */
#define hasAcceptedInBallot(s, b) field(s, 4 + (b)) /* Whether that was in the promised ballot. */

/* The signed messages, as numbers of honest signers. */
byte voteCounts[2 * 2], promiseCounts[2 * 2 * (VALUES + 1)], acceptCounts[2 * 3 * VALUES];
#define votes(b, v)            voteCounts[2 * (b) + (v)]
#define promises(b, ballot, v) promiseCounts[(2 * (b) + (ballot) - 1) * (VALUES + 1) + (v)]
#define accepts(b, ballot, v)  acceptCounts[(3 * (b) + (ballot)) * VALUES + (v)]

/* What can be assembled from those messages. */
byte forcedSets[2 * 3], unforcedFlags[2 * 3], forcedEver[2], slowCertificates[2];
#define forced(b, ballot)     forcedSets[3 * (b) + (ballot)]    /* The values that can be forced. */
#define isUnforced(b, ballot) unforcedFlags[3 * (b) + (ballot)] /* Whether none need be forced. */

/*
 * VALUE-4: some quorum of votes yields v. The other batch is listed if more than c votes name it.
 */
#define INCLUSION (RULE(VALUE_4) -> C : C - 1)
#define followsFromVotes(b, v) \
  (lists(v) -> isQuorum(votes(b, OMIT) + votes(b, LIST)) && votes(b, LIST) + BYZANTINE > INCLUSION \
             : isQuorum(votes(b, OMIT) + min(votes(b, LIST), INCLUSION)))

/* VALUE-5, CERT-1: a quorum of equal votes is a fast certificate. */
#define hasFastCertificate(b, v) (mayBeFast(b) && isQuorum(votes(b, v) + (RULE(VALUE_5) -> 0 : 1)))

/* Whether batch b has a certificate whose value lists (v = LIST) or omits the other batch. */
#define isCertified(b, v) \
  (hasFastCertificate(b, v) || (slowCertificates[b] & (lists(v) -> LISTING : OMITTING)))

/*
 * SELECT-5, SELECT-6: the other batch may be added to a value for b, if a valid ORDER or
 * certificate of the other batch omits b. A Byzantine signer can always report such a blocker, and
 * a coordinator can always withhold its justification, so both choices are open. The two batches
 * conflict, as SELECT-6 requires. SELECT-18: a fetched justification counts like an attached one.
 * SELECT-11, SELECT-12: a stated base adds the other batch only if its certificate omits b.
 */
#define isJustified(b) \
  (!RULE(SELECT_6) || followsFromVotes(other(b), OMIT) || isCertified(other(b), OMIT) || \
   (forcedEver[other(b)] & OMITTING))

/* ACCEPT-4: the value follows from a quorum of votes (ballot 0) or of promises (SELECT-8). */
#define isValidOrder(b, ballot, v) \
  (ballot == 0 -> followsFromVotes(b, v) \
               : contains(forced(b, ballot), v) || \
                 (isUnforced(b, ballot) && (followsFromVotes(b, v) || (lists(v) && isJustified(b)))))

/*
 * ACCEPT-2: no accept below a promise, and one value per ballot. Without either half, the remaining
 * condition only keeps a signer from being counted twice for the same accept.
 */
#define keepsPromises(s, b, ballot, v) \
  (ballot > promised(s, b) || \
   (ballot == promised(s, b) && (!hasAcceptedInBallot(s, b) || (!RULE(ACCEPT_2_once) && v > accepted(s, b)))) || \
   (ballot < promised(s, b) && !RULE(ACCEPT_2_promise) && accepted(s, b) == NONE))

/* The conditions for an accept that do not concern the other batch. */
#define mayAccept(s, b, ballot, v) \
  (ballot < ballotsOf(b) && v < valuesOf(b) && keepsPromises(s, b, ballot, v) && \
   (isValidOrder(b, ballot, v) || !RULE(ACCEPT_4) || GUARDED))

/* ACCEPT-8: record the accept and sign it. CERT-2: a quorum of accepts is a slow certificate. */
inline signAccept(s, b, ballot, v) {
  say("signer %d accepts value %d for batch %d in ballot %d\n", s, v, b, ballot);
  promised(s, b) = max(promised(s, b), ballot);
  accepted(s, b) = v;
  hasAcceptedInBallot(s, b) = (ballot == promised(s, b));
  accepts(b, ballot, v)++;
  if
  :: isQuorum(accepts(b, ballot, v) + (RULE(CERT_2) -> 0 : 1)) -> add(slowCertificates[b], v)
  :: else
  fi
}

/* PROMISE-4: a PREPARE may arrive at any time, so the timeouts that justify it are left out. */
#define mayPromise(s, b, ballot) (ballot < ballotsOf(b) && ballot > promised(s, b))

/* SELECT-4: how many of m promises force a value. */
#define forcing(m) max(1, (m) - (N - Q) - F_A)

hidden byte size, total, harmless;

/* PROMISE-4, PROMISE-5: promise the ballot, and report the value accepted last. */
inline signPromise(s, b, ballot) {
  say("signer %d promises ballot %d of batch %d\n", s, ballot, b);
  promised(s, b) = ballot;
  hasAcceptedInBallot(s, b) = false;
  promises(b, ballot, (RULE(PROMISE_5) -> accepted(s, b) : NONE))++;

  /* SELECT-4: find out what a coordinator can now obtain, by choosing `size` of the promises. */
  total = BYZANTINE;
  for (x : 0 .. NONE) { total = total + promises(b, ballot, x) };
  for (size : Q .. total) {
    harmless = promises(b, ballot, NONE) + BYZANTINE;
    for (x : 0 .. valuesOf(b) - 1) {
      harmless = harmless + min(promises(b, ballot, x), forcing(size) - 1);
      if
      :: promises(b, ballot, x) + BYZANTINE >= forcing(size) -> add(forced(b, ballot), x); add(forcedEver[b], x)
      :: else
      fi
    };
    isUnforced(b, ballot) = isUnforced(b, ballot) || harmless >= size || !RULE(SELECT_4)
  };
  skip
}

hidden byte mayStillPromise, mayStillAccept, mayStillConcede;

/*
 * Clears the counts of batch b that no rule will read again, so that states which differ only in
 * such counts are visited once. A model without one of its rules keeps all counts.
 */
inline forgetDeadCounts(b) {
  for (k : 0 .. (WITHOUT -> 0 : ballotsOf(b)) - 1) {
    mayStillPromise = 0;
    mayStillAccept = 0;
    mayStillConcede = 0;
    for (i : 0 .. HONEST - 1) {
      mayStillPromise = mayStillPromise + (promised(i, b) < k);
      mayStillConcede = mayStillConcede + (k == 1 && mayConcede(i, b));
      mayStillAccept = mayStillAccept + (promised(i, b) < k || (promised(i, b) == k && !hasAcceptedInBallot(i, b)))
    };
    for (x : 0 .. VALUES - 1) {
      if
      :: contains(slowCertificates[b], x) || !isQuorum(accepts(b, k, x) + mayStillAccept) -> accepts(b, k, x) = 0
      :: else
      fi
    };
    if
    :: k > 0 && mayStillPromise == 0 -> for (x : 0 .. NONE) { promises(b, k, x) = 0 }
    :: else
    fi;
    if
    :: mayStillAccept + mayStillConcede == 0 -> forced(b, k) = 0; isUnforced(b, k) = false
    :: else
    fi
  };
  skip
}

/*
 * All slow certificates of a batch have the same value. A fast certificate has no tallies
 * (VALUE-6), so it agrees with them only in its predecessors.
 */
#define hasOneValue(b) \
  ((slowCertificates[b] & (slowCertificates[b] - 1)) == 0 && !(isCertified(b, OMIT) && isCertified(b, LIST)))
