/* The state of fence.pml. It is included first, because the steps of the ballots read it too. */

#define BATCH 0
#define FENCE 1

/* The state of honest signer s, after that of its ballots. */
#define committed(s, b)    field(s, FIELDS - 5 + (b)) /* The committed value, or NONE. */
#define hadBatchFirst(s)   field(s, FIELDS - 3)       /* Whether it admitted the batch before the fence. */
#define hasVotedOnFence(s) field(s, FIELDS - 2)
#define signedReports(s)   field(s, FIELDS - 1)       /* The executed sets for which it signed "close". */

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
