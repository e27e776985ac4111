/*
 * Voting on a fence, committing, and closing the epoch. This file is the common part of
 * reconfiguration.pml and one-third-fence.pml, which say how the batch and the fence are decided.
 */

/* The safety properties. */
hidden byte oneValuePerBatch, oneClosingCertificate, noBatchIsLost, epochEndsAlike;

/*
 * VIEW-1, EPOCH-5, EPOCH-7: each honest signer receives the batch and the fence in some order. Its
 * vote on the batch lists the fence if that came first.
 */
inline receiveBoth() {
  if
  :: say("a signer receives the batch first\n"); hadBatchFirst(s) = true; votes(BATCH, OMIT)++
  :: say("a signer receives the fence first\n"); votes(BATCH, (RULE(EPOCH_7) -> LIST : OMIT))++
  fi;
  committed(s, BATCH) = NONE; committed(s, FENCE) = NONE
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
    :: RULE(ACCEPT_3) -> leaveBallots(s, b)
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

inline checkEpoch() {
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
  outcome(cycle, contains(endings, 0) && isCertified(BATCH, LIST) && isCertified(FENCE, LIST))
}
