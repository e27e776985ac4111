/**
 * The fixed limits of the protocol (reference/limits.md). Limits that operators can configure are
 * in the manifest.
 */
export const LIMITS = {
  /** Maximum number of signers in a manifest. */
  signers: 4096,
  /** Maximum size of a dependency key, in bytes. */
  keyBytes: 128,
  /** Maximum number of dependency keys in a transaction. */
  keysPerTransaction: 64,
  /** Maximum size of a transaction's payload, in bytes. */
  payloadBytes: 256 * 1024,
  /**
   * Maximum number and total size of the distinct dependency keys in a batch. A vote on the batch
   * lists these keys, so the limits keep the vote within `viewBytes`.
   */
  keysPerBatch: 1024,
  keyBytesPerBatch: 24 * 1024,
  /** Maximum number of transactions in a batch. */
  transactionsPerBatch: 1024,
  /** Maximum size of an encoded batch without its arrival reports, in bytes. */
  batchBytes: 1024 * 1024,
  /** Maximum number of signers in a cluster with fair order. */
  fairSigners: 128,
  /**
   * Limits on the arrival reports of a cluster with fair order: the transactions that one report
   * lists, those that all reports of a batch list together, and the size of a batch's reports.
   */
  arrivalsPerReport: 4096,
  arrivalsPerBatch: 50_000,
  reportsBytes: 2 * 1024 * 1024,
  /** The approximate size at which a signer stops relaying transactions until some are executed. */
  relayBytes: 512 * 1024,
  /** Maximum size of an encoded arrival view, in bytes. */
  viewBytes: 64 * 1024,
  /** Maximum number of batch ids in an arrival view in ballot 0. A promise may list more. */
  pendingPerView: 960,
  /**
   * Limits on a vote on a reconfiguration: the number of dependency keys, the number of batch ids,
   * and the size in bytes. They are higher than for other votes because a reconfiguration conflicts
   * on all keys.
   */
  keysPerChange: 64 * 1024,
  pendingPerChange: 8192,
  changeViewBytes: 2 * 1024 * 1024,
  /**
   * A vote on a reconfiguration must cover every dependency key and every batch without keys. To
   * bound its size, a signer rejects a submitted reconfiguration in either case:
   * - the total size of all keys in use exceeds `keysBeforeChange` bytes divided by the number of
   *   signers;
   * - the current epoch has more than `keylessBeforeChange` batches without keys.
   */
  keysBeforeChange: 5 * 1024 * 1024,
  keylessBeforeChange: 4096,
  /** Maximum number of fatal transactions that one repair lists. */
  transactionsPerRepair: 256,
  /**
   * Maximum number of recently executed batches per dependency key that the proposer of a batch
   * lists by id in its own vote. The vote refers to older batches only by the length of the key's
   * log.
   */
  reachBackPerKey: 32,
  /**
   * A vote is too old for ballot 0 if, on any one dependency key, the counting node has executed
   * more than this many batches beyond those that the vote reports as executed.
   */
  heightsBack: 1024,
  /**
   * Limits on how outdated a vote may be, summed over all dependency keys of its batch.
   * `batchesBack` limits the conflicting batches executed since the vote, because the decided value
   * must list each by id. `heightsBackInAll` limits the same batches counted once per shared key,
   * because each such log entry must be looked up.
   */
  batchesBack: 8192,
  heightsBackInAll: 256 * 1024,
  /**
   * Maximum size of an ordinary message between signers, in bytes. A *large* message holds what
   * cannot be divided, such as the promises in an ORDER. Its limit grows with the number of signers,
   * up to `largeMessageBytes`.
   */
  messageBytes: 8 * 1024 * 1024,
  largeMessageBytes: 64 * 1024 * 1024,
  /**
   * Maximum size of an encoded record, in bytes. It leaves room for the content of the largest
   * message plus the record's own fields.
   */
  recordBytes: 65 * 1024 * 1024,
  /**
   * Maximum total size in bytes of the promises attached to an ORDER message, so that it stays
   * an ordinary message. Data that several promises share is counted once.
   */
  promisesBytes: 6 * 1024 * 1024,
  /**
   * Lower bound on the space, in bytes, that each promise is allowed for justifications (proofs
   * that conflicting batches must be ordered first). The allowance shrinks as the cluster grows,
   * but never below this value.
   */
  backingBytes: 256 * 1024,
  /** Maximum number of batch ids requested in one message. */
  idsPerFetch: 256,
  /** Maximum number of batch ids in one page of a log. */
  idsPerPage: 1024,
  /** Maximum number of batch ids in a NEWS message: a page, and as many as a vote can list. */
  idsPerNews: 1024 + 8192,
  /** Maximum number of undecided batches that a signer admits from one root signer. */
  undecidedPerInitiator: 64,
  /**
   * Limits on the signed statements kept for detecting contradictions: the number of batches, the
   * approximate size in bytes, and the retention time.
   */
  witnessedBatches: 1024,
  witnessedBytes: 16 * 1024 * 1024,
  witnessedMs: 10 * 60_000,
  /**
   * Limits on stored evidence of Byzantine behaviour. A node keeps and forwards at most
   * `proofsOfAKind` proofs per faulty signer and kind of violation, so that proofs against one
   * signer cannot crowd out those against others. `accusations` and `evidenceBytes` limit the total
   * number and size of the proofs.
   */
  proofsOfAKind: 1,
  accusations: 1024,
  evidenceBytes: 256 * 1024 * 1024,
  /**
   * After a signer has gossiped this many statements with invalid signatures, further statements
   * from that signer are ignored.
   */
  unsoundParts: 16,
  /** Maximum size of evidence that is forwarded to other signers, in bytes. */
  proofBytes: 1024 * 1024,
  /**
   * Limits on the gossip that detects equivocation: the batches per gossip message (HEARD), the
   * statements per batch, the signed statements per response (HALVES), and the approximate sizes of
   * both messages in bytes.
   */
  heardBatches: 256,
  heardStatements: 64,
  halvesPerAnswer: 16,
  heardBytes: 64 * 1024,
  halvesBytes: 256 * 1024,
  /** Maximum number of sums of responses in one SUMS message, and the size of each in bytes. */
  sumsPerMessage: 64,
  sumBytes: 16 * 1024,
  /** Maximum number of peers (non-voting nodes) that one signer serves. */
  peers: 64,
  /**
   * Maximum number of past reconfigurations that a signer sends to a node that is catching up
   * through state sync.
   */
  changesTold: 4096,
  /** Maximum number of batch ids in one STATE message. */
  idsPerState: 8192,
  /** Maximum size of a whole-state machine's state in a snapshot, and of a part of a snapshot. */
  snapshotBytes: 1024 * 1024 * 1024,
  partBytes: 1024 * 1024,
  /** Maximum number of blocks into which a part is split when a download resumes. */
  blocksPerPart: 128,
  /**
   * Maximum estimated memory, in bytes, of the batches and certificates that a peer (a non-voting
   * node) buffers while it waits for earlier batches that they depend on.
   */
  heldBytes: 64 * 1024 * 1024,
  /**
   * Maximum estimated memory, in bytes, of the messages of one sender that a signer holds for one
   * purpose. A larger message is held alone.
   */
  heldBytesPerSender: 32 * 1024 * 1024,
  /**
   * For `musig inspect`: the number of batches for which a signer keeps a timeline, and the number
   * of events of one kind in each timeline.
   */
  timedBatches: 1024,
  momentsOfAKind: 16,
  /** Maximum number of batches shown in one diagram. */
  batchesPerPicture: 40,
  /** Maximum number of transactions queued at one signer for batching. */
  waitingTransactions: 10_000,
  /** Maximum approximate size of the transactions queued at one signer, in bytes. */
  waitingBytes: 64 * 1024 * 1024,
} as const

/** Maximum size of an encoded batch with its arrival reports, in bytes. */
export const MAX_BATCH_BYTES = LIMITS.batchBytes + LIMITS.reportsBytes
