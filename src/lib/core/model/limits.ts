/**
 * The limits of the protocol (reference/limits.md). Limits that operators may set are in the
 * manifest.
 */
export const LIMITS = {
  /** Signers in a manifest. */
  signers: 4096,
  /** Bytes of a dependency key. */
  keyBytes: 128,
  /** Dependency keys of a transaction. */
  keysPerTransaction: 64,
  /** Bytes of a transaction's payload. */
  payloadBytes: 256 * 1024,
  /**
   * Dependency keys of all transactions of a batch together, and their bytes. A view of the batch
   * must fit into `viewBytes`.
   */
  keysPerBatch: 1024,
  keyBytesPerBatch: 24 * 1024,
  /** Transactions of a batch. */
  transactionsPerBatch: 1024,
  /** Bytes of an encoded batch. */
  batchBytes: 1024 * 1024,
  /** Bytes of an encoded view. */
  viewBytes: 64 * 1024,
  /** Ids listed in a view. */
  pendingPerView: 960,
  /**
   * A view of a change of the signers speaks of all keys: its keys, the ids listed in it, its
   * bytes.
   */
  keysPerChange: 64 * 1024,
  pendingPerChange: 8192,
  changeViewBytes: 2 * 1024 * 1024,
  /**
   * Above these no change of the signers is taken in. `keysBeforeChange`: bytes of all keys that
   * have a history, divided by the number of signers. `keylessBeforeChange`: batches without keys
   * in the epoch.
   */
  keysBeforeChange: 5 * 1024 * 1024,
  keylessBeforeChange: 4096,
  /** Heights by which a root's reference view reaches back on one key. */
  reachBackPerKey: 32,
  /** Heights on one key by which a view may lie behind its reader. */
  heightsBack: 1024,
  /**
   * `batchesBack`: batches executed on all keys of a batch since a view of it, for each is an id in
   * the value. `heightsBackInAll`: the heights that they take on these keys, for each is looked up.
   */
  batchesBack: 8192,
  heightsBackInAll: 256 * 1024,
  /** Bytes of a message between signers. */
  messageBytes: 8 * 1024 * 1024,
  /**
   * Bytes of an encoded record: what came in a message must fit, with all that is recorded around
   * it.
   */
  recordBytes: 16 * 1024 * 1024,
  /** Bytes of the distinct parts of an order's promises. The order must fit into a message. */
  promisesBytes: 6 * 1024 * 1024,
  /** Least room for the backings of a promise, in bytes, however many signers there are. */
  backingBytes: 256 * 1024,
  /** Ids asked for in one message. */
  idsPerFetch: 256,
  /** Ids listed in one page of a log. */
  idsPerPage: 1024,
  /** Undecided batches of one initiator that a signer takes in. */
  undecidedPerInitiator: 64,
  /**
   * Batches whose statements are kept to find contradictions, about how many bytes of them, and for
   * how long.
   */
  witnessedBatches: 1024,
  witnessedBytes: 16 * 1024 * 1024,
  witnessedMs: 10 * 60_000,
  /**
   * `proofsOfAKind`: proofs of one kind against one signer that are told and kept; more would only
   * take the room of proofs against others. `accusations`, `evidenceBytes`: proofs that a node
   * keeps, and their bytes.
   */
  proofsOfAKind: 1,
  accusations: 1024,
  evidenceBytes: 256 * 1024 * 1024,
  /** Unsound parts from one sender after which it is ignored. */
  unsoundParts: 16,
  /** Bytes of a proof that is passed on. */
  proofBytes: 1024 * 1024,
  /**
   * Batches in one HEARD, statements of each, signed parts in one answer, and about how many bytes
   * a HEARD and an answer may have.
   */
  heardBatches: 256,
  heardStatements: 64,
  halvesPerAnswer: 16,
  heardBytes: 64 * 1024,
  halvesBytes: 256 * 1024,
  /** Peers that one signer keeps informed. */
  peers: 64,
  /** Changes of the signers of which a signer tells those that begin from a snapshot. */
  changesTold: 4096,
  /** Ids of a signer's log in one STATE. */
  idsPerState: 8192,
  /**
   * Bytes of a snapshot for peers, history and state of the machine together, and of one part of
   * it.
   */
  snapshotBytes: 1024 * 1024 * 1024,
  partBytes: 1024 * 1024,
  /** Bytes of batches that a learner keeps while their history is missing. */
  heldBytes: 64 * 1024 * 1024,
  /**
   * For `musig inspect`: batches whose moments a signer remembers, and moments of one kind for
   * each.
   */
  timedBatches: 1024,
  momentsOfAKind: 16,
  /** Batches described for one picture. */
  batchesPerPicture: 40,
  /** Transactions that wait in one signer to be put into a batch. */
  waitingTransactions: 10_000,
  /** Their approximate size in bytes. */
  waitingBytes: 64 * 1024 * 1024,
} as const
