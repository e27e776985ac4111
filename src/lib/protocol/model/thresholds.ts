/**
 * Thresholds that a signer may choose by itself. The protocol is correct with any of them, so the
 * simulator's general sweep lowers them until a short run crosses them.
 */
export const THRESHOLDS = {
  /** From this many missing batches on, other signers are asked to vouch for their certificates. */
  attestedBatches: 16,
  /** The maximum number of batches about which such a query is open. */
  attestationQueries: 4096,
  /** How many invalid batches are remembered, so that they are not fetched or validated again. */
  invalidBatches: 4096,
  /** The maximum number of batches that log synchronization has requested and not received. */
  batchesInFlight: 256,
  /** The same for their size, as estimated from earlier batches: a quarter of a send queue. */
  bytesInFlight: 4 * 1024 * 1024,
  /** How many missing batches a node remembers on the word of other signers, without a proof. */
  mentionedBatches: 16_384,
  /** Up to this many needs, a value without a certificate can add further ones. */
  listedBatches: 16_384,
  /** A node that lacks this many batches of another signer's log is far behind. */
  farBehind: 64,
  /**
   * Log verification checks the batches that another signer lacks again, in quadratic time. From
   * this many on, it first waits for other signers (RESTART-17).
   */
  manyMissingBatches: 256,
  /** From this many on, it compares with that signer only once the signer has caught up further. */
  maxMissingBatches: 64 * 1024,
  /** A signer records the end of its settled batches whenever it has moved this far. */
  settledBatches: 64,
  /**
   * The most signers that a small cluster has. Its trees have few levels, and a message to all of
   * its signers costs little.
   */
  smallClusterSigners: 16,
  /** How many admitted transactions of one root signer may lack a receipt: two full batches. */
  rootShare: 2048,
  /** The estimated memory of one root signer's uncommitted batches at which further ones wait. */
  rootShareBytes: 24 * 1024 * 1024,
  /** The size of the recovery window. It holds all undecided batches of an honest root signer. */
  recoveryWindow: 32,
  /** The memory for the messages of each ignored signer. */
  ignoredBytes: 8 * 1024 * 1024,
  /**
   * The most batches that one certificate adds to the digest of the executed set. Many are
   * outstanding after the logs were rebuilt.
   */
  batchesPerDigestUpdate: 8,
  /** If completing that digest would hash more ids than this, SYNC does without it. */
  idsHashedPerSync: 16 * 1024,
  /** How many results of `KeyLogs.without` are cached. */
  earlierStates: 8,
  /**
   * The maximum total number of (dependency key, log position) pairs that the key logs cache. This
   * is enough for about a hundred large batches.
   */
  cachedHeights: 64 * 1024,
  /**
   * Two logs can be compared with a single digest only if they differ by at most this many batches.
   */
  logDifference: 4096,
  /**
   * Rescheduling or clearing a timer leaves a stale entry in the priority queue. The queue is
   * rebuilt when the stale entries outnumber the active timers by more than this number.
   */
  staleTimers: 1024,
  /**
   * How many of the latest batches are searched too if the recorded ones do not explain a cursor. An
   * old store has recorded none, and another node may have stopped tracking other gaps.
   */
  batchesSearchedForCursor: 64,
} as const
