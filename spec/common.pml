/*
 * What all models share: the thresholds, the removal of rules, the reporting of outcomes, and the
 * symmetry between honest signers. README.md explains how to read and run the models.
 */

/* N signers, of which BYZANTINE are Byzantine. Only the honest signers have a state. */
#define HONEST (N - BYZANTINE)

/* The thresholds of spec/protocol.md, "Parameters and quorums", for the default tolerance. */
#ifndef Q
#define Q   (3 * N / 4 + 1)
#define F_A ((3 * Q - 2 * N + 1) / 2 - 1)
#define F_S (N / 2)
#define C   (N - Q + F_A)
#endif

/* Byzantine signers sign anything, so they complete every quorum that honest signers leave open. */
#define isQuorum(honest) ((honest) + BYZANTINE >= Q)

#define min(x, y) ((x) < (y) -> (x) : (y))
#define max(x, y) ((x) > (y) -> (x) : (y))

/* The two conflicting batches are numbered 0 and 1. */
#define other(b) (1 - (b))

/* A value is odd if it lists the other batch as a predecessor, and even if it omits that batch. */
#define OMIT 0
#define LIST 1
#define lists(v) ((v) % 2 == LIST)
#define omits(v) ((v) % 2 == OMIT)

/* A set of small numbers is a bit mask. */
#define contains(set, x) (((set) >> (x)) & 1)
#define add(set, x) set = set | (1 << (x))

/* RULE(X) holds unless the model was built with -DWITHOUT=X, which removes or weakens that rule. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)

/*
 * With -DOUTCOMES, a search prints each outcome when it first reaches it. Otherwise the replay of a
 * counterexample prints each step.
 */
#ifdef OUTCOMES
hidden byte isReached[256];
#define say(...) skip
#define quoted(text) #text
#define outcome(name, condition) \
  if \
  :: (condition) && !isReached[name] -> isReached[name] = true; printf(quoted(outcome name\n)) \
  :: else \
  fi
#else
#define say(...) printf(__VA_ARGS__)
#define outcome(name, condition) skip
#endif

/* A safety property. A search names the property that fails. */
#define require(property, condition) property = (condition); assert(property)

/* Each honest signer has FIELDS bytes of state. The models give these bytes names. */
byte signers[HONEST * FIELDS];
#define field(s, index) signers[(s) * FIELDS + (index)]

/* Scratch variables. A hidden variable is not part of the state, and lives for one step. */
hidden byte i, j, k, x, y;

/*
 * No rule depends on a signer's number, and messages are counted without their senders. States that
 * differ only in the order of the signers are therefore equivalent, and sorting the signers after
 * each step lets the search visit only one of them. -DNO_SYMMETRY turns this off.
 */
inline sortSigners() {
#ifndef NO_SYMMETRY
  i = 1;
  do
  :: i == HONEST -> break
  :: else ->
    j = 0;
    do
    :: j < FIELDS - 1 && field(i - 1, j) == field(i, j) -> j++
    :: else -> break
    od;
    if
    :: field(i - 1, j) > field(i, j) ->
      for (j : 0 .. FIELDS - 1) { x = field(i, j); field(i, j) = field(i - 1, j); field(i - 1, j) = x };
      i = max(1, i - 1)
    :: else -> i++
    fi
  od;
#endif
  skip
}
