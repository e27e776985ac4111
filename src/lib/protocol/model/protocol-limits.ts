/**
 * The fixed limits of the protocol (reference/constants.md). Limits that operators can configure
 * are in the manifest.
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
   * Maximum number of distinct dependency keys in a batch. A vote on the batch lists these keys, so
   * this limit and `keyBytesPerBatch` keep the vote within `viewBytes`.
   */
  keysPerBatch: 1024,
  /** Maximum total size of the distinct dependency keys in a batch. */
  keyBytesPerBatch: 24 * 1024,
  /** Maximum number of transactions in a batch. */
  transactionsPerBatch: 1024,
  /** Maximum size of an encoded batch without its arrival reports, in bytes. */
  batchBytes: 1024 * 1024,
  /** Maximum number of signers in a cluster with fair order. */
  fairSigners: 128,
  /**
   * With fair order, the maximum number of unexecuted transactions that a signer holds and reports.
   * About half of them can come directly from clients.
   */
  arrivalsPerReport: 4096,
  /**
   * Maximum number of entries in all arrival reports of a batch. With n signers, a signer holds at
   * most this number divided by n.
   */
  arrivalsPerBatch: 50_000,
  /** Maximum size of the arrival reports of a batch. */
  reportsBytes: 2 * 1024 * 1024,
  /** The approximate size at which a signer stops relaying transactions until some are executed. */
  relayBytes: 512 * 1024,
  /** Maximum size of an encoded arrival view, in bytes. */
  viewBytes: 64 * 1024,
  /**
   * Maximum number of earlier conflicting batches that one vote lists by id in ballot 0. A vote in
   * recovery may list more, and exceed `viewBytes` by as much: 8,192 with a quorum of up to 107,
   * and 960 with a quorum of 512 or more.
   */
  pendingPerView: 960,
  /**
   * Maximum number of dependency keys in a vote on a version 1 reconfiguration. The limits on such
   * votes are higher than for others, because a reconfiguration conflicts on all keys.
   */
  keysPerChange: 64 * 1024,
  /** Maximum number of batch ids in a vote on a reconfiguration. */
  pendingPerChange: 8192,
  /** Maximum size of the arrival view in a vote on a reconfiguration. */
  changeViewBytes: 2 * 1024 * 1024,
  /**
   * A vote on a version 1 reconfiguration must cover every dependency key. To bound its size, a
   * signer rejects such a reconfiguration if the total size of all keys in use exceeds this many
   * bytes divided by the number of signers.
   */
  keysBeforeChange: 5 * 1024 * 1024,
  /**
   * A vote on a version 1 reconfiguration must also cover every batch without keys, so a signer
   * rejects it if the current epoch has more than this many of them.
   */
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
   * Maximum number of conflicting batches that were executed since a vote, over all dependency keys
   * of its batch. The decided value must list each of them by id.
   */
  batchesBack: 8192,
  /**
   * Like `batchesBack`, but a batch counts once for each shared key, because each such log entry
   * must be looked up. This bounds the work of evaluating an old vote.
   */
  heightsBackInAll: 256 * 1024,
  /** Maximum size of an ordinary message between signers, and of a certificate. */
  messageBytes: 8 * 1024 * 1024,
  /**
   * Maximum size of a *large* message, which holds what cannot be divided, such as the promises in
   * an ORDER. In a cluster of n signers, it is at most 12 + 2n MiB.
   */
  largeMessageBytes: 64 * 1024 * 1024,
  /**
   * Maximum size of an encoded record, in bytes. It leaves room for the content of the largest
   * message plus the record's own fields.
   */
  recordBytes: 65 * 1024 * 1024,
  /**
   * Maximum total size of the promises attached to an ORDER message in recovery ballots 1 and 2, so
   * that it stays an ordinary message. Data that several promises share is counted once. Later
   * ballots may fill a large message.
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
  /**
   * Maximum number of batch ids in a signer's response to a linearizable read. At most `idsPerPage`
   * of them are executed batches.
   */
  idsPerNews: 1024 + 8192,
  /**
   * Maximum number of undecided batches from one proposer (root signer) that another signer
   * processes at a time. A signer also turns away the batches of a root signer of which it holds
   * too many unexecuted ones: 256 with up to 12 signers, 44 by default with 31, and never fewer
   * than 32.
   */
  undecidedPerInitiator: 64,
  /**
   * Maximum number of batches for which a signer keeps other signers' statements to detect
   * contradictions.
   */
  witnessedBatches: 1024,
  /** Approximate maximum size of the statements that a signer keeps to detect contradictions. */
  witnessedBytes: 16 * 1024 * 1024,
  /** How long a signer keeps the statements for detecting contradictions. */
  witnessedMs: 10 * 60_000,
  /**
   * Maximum number of proofs that a node keeps and forwards for one faulty signer and kind of
   * violation, so that proofs against one signer cannot crowd out those against others. Proofs
   * above `proofBytes` count separately.
   */
  proofsOfAKind: 1,
  /**
   * Maximum number of proofs of misbehaviour that a node stores, not counting the first proof
   * against each signer.
   */
  accusations: 1024,
  /**
   * Maximum total size of the proofs of misbehaviour that a node stores, not counting the first
   * proof against each signer. A proof above 16 MiB is only logged.
   */
  evidenceBytes: 256 * 1024 * 1024,
  /**
   * After a signer has gossiped this many statements with invalid signatures, further statements
   * from that signer are ignored.
   */
  unsoundParts: 16,
  /** Maximum size of evidence that is forwarded to other signers, in bytes. */
  proofBytes: 1024 * 1024,
  /** Maximum number of batches in one gossip message (HEARD). */
  heardBatches: 256,
  /** Maximum number of statements about one batch in a gossip message (HEARD). */
  heardStatements: 64,
  /** Maximum number of signed statements in the response (HALVES) to a gossip message. */
  halvesPerAnswer: 16,
  /** Approximate maximum size of a gossip message (HEARD). */
  heardBytes: 64 * 1024,
  /** Approximate maximum size of the response (HALVES) to a gossip message. */
  halvesBytes: 256 * 1024,
  /**
   * Maximum number of sums of timeouts, promises or accepts in one SUMS message. The signers of
   * further sums respond directly.
   */
  sumsPerMessage: 64,
  /**
   * Maximum size of one sum in a SUMS message. A larger promise goes directly to the coordinator.
   */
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
  /** Maximum size of the state of a whole-state machine in a snapshot for state sync. */
  snapshotBytes: 1024 * 1024 * 1024,
  /** Maximum size of one downloaded part of a snapshot. */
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
   * purpose. A larger message is held alone. All purposes but the fullest share three times as much.
   * Up to eight signers in one process divide these limits.
   */
  heldBytesPerSender: 32 * 1024 * 1024,
  /** Number of recent batches for which a signer keeps a timeline of events for `musig inspect`. */
  timedBatches: 1024,
  /** Maximum number of events of one kind in the timeline of a batch. */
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
