/**
 * The settings of a simulated run, as users of the library write them. A new setting must be
 * optional, so that their programs still compile. `scenario.ts` has the defaults.
 */

/** The communication patterns that the simulator supports. */
export const TOPOLOGIES = ['tree', 'star', 'mesh'] as const
/**
 * How signers exchange votes: along the protocol's tree or, as baselines for comparison, through a
 * star or a full mesh.
 */
export type Topology = (typeof TOPOLOGIES)[number]

/**
 * The settings of a simulated run. Times are in virtual milliseconds, and fractions range from 0 to
 * 1. A delay is written as `5` (constant), `2-20` (uniform), `exp:10` (exponential) or
 * `lognormal:10:0.5`.
 */
export interface Scenario {
  seed: number
  n: number
  /** The number of transactions that clients submit. */
  txs: number
  /** The length of the interval in which the clients submit all transactions. */
  windowMs: number
  /**
   * The fraction of transactions that use one of the `hotKeys` shared keys. The other transactions
   * do not conflict.
   */
  contention: number
  hotKeys: number
  /** The fraction of transactions that are invalid and must be rejected. */
  invalid: number
  /** The one-way network delay between two signers. */
  delay: string
  /**
   * The fraction of messages that are lost until the faults end. `duplicate` is the fraction that
   * arrive twice.
   */
  loss: number
  duplicate: number
  /** Whether links may change the order of messages. */
  reorder: boolean
  /** The time that a disk write takes to become durable. */
  disk: string
  /**
   * The time that a signing thread takes to sign a vote or verify a certificate. With `0`, signers
   * have no signing thread.
   */
  signing: string
  /**
   * The number of signers that crash permanently. `restarts` is the number that crash and restart.
   */
  crashes: number
  restarts: number
  /**
   * The number of signers that lose all their records or their most recent ones. Their operators
   * accept the loss, immediately or after a delay.
   */
  losses?: number
  /**
   * The number of links that are temporarily cut. `slow` is the number that temporarily gain up to
   * a second of delay.
   */
  cuts: number
  slow: number
  /**
   * The number of temporary network partitions. Each splits the network in halves, isolates one
   * signer, leaves a ring or a bridge, or blocks one direction.
   */
  partitions: number
  /** The number of times that a signer's process is suspended, each time for at most `pauseMs`. */
  pauses: number
  pauseMs: number
  /** The number of times that a signer's clock jumps forwards or backwards, by up to 30 seconds. */
  jumps: number
  /** The manifest's time bound (protocol/time.md). With 0, nobody checks timestamps. */
  timeBoundMs?: number
  /** How transactions are ordered (protocol/fair-order.md). `fair` implies a time bound. */
  order?: 'default' | 'fair'
  /**
   * Whether coordinators and ties follow from batch ids, or from the epoch as in a new cluster
   * (protocol/batches.md, *Priority*).
   */
  priority?: 'id' | 'epoch'
  /** The number of signers whose wall clock is always wrong, by 1 ms to 30 years. */
  wrongClocks?: number
  /** Whether the nodes request and announce result certificates (protocol/results.md). */
  results?: boolean
  topology: Topology
  /** The number of children of a signer in the topology `tree`, or `auto`. Default: `2`. */
  fanout?: string
  tolerance: string
  /** The message delay bound Δ of the synchrony guard. 0 turns the guard off. */
  deltaMs: number
  /**
   * The number of Byzantine signers. `lie` is their attack strategy: a strategy's name, `any` for a
   * random strategy per signer, or `collude` for random strategies plus cooperation.
   */
  liars: number
  lie: string
  /**
   * The number of peers, which join late, crash and restart. `confirm` is the number of signers
   * that must confirm a batch before a peer delivers it; with 0, the certificate is enough.
   */
  peers: number
  confirm: number
  /**
   * The number of executed batches between two snapshots, after which a signer prunes its records.
   * 0 turns snapshots off.
   */
  snapshotEvery: number
  /**
   * The manifest's retention period, about once in which the signers start a garbage-collection
   * epoch by themselves. 0 turns retention off.
   */
  retentionSeconds?: number
  /**
   * The number of signers that are evicted during the run. `admits` is the number that are
   * admitted, `replaces` the number that are replaced in one step, and `renews` the number of
   * garbage-collection epochs.
   */
  evicts: number
  admits: number
  replaces?: number
  renews: number
  /** Whether the operators evict or replace the Byzantine signers first, instead of random ones. */
  evictByzantine?: boolean
  /** The version of the reconfigurations. With `mixed`, each attempt has a random version. */
  reconfigurationVersion?: '1' | '2' | 'mixed'
  /**
   * The number of regions, to which signers are assigned round-robin. A message between two regions
   * takes `regionMs` longer or, with `wideArea`, the typical delay between cloud regions.
   */
  regions: number
  regionMs: number
  wideArea: boolean
  /** Whether each subtree stays within one region (`regional`) or ignores regions (`random`). */
  tree: 'regional' | 'random'
  /** The bandwidth of each signer's uplink, in Mbit/s. 0 means unlimited. */
  bandwidth: number
  /**
   * The number of signers that always have one batch in flight (closed-loop load). With 0, clients
   * instead submit `txs` transactions at random times.
   */
  load: number
  /** The number of consecutive batches that each signer under `load` proposes. */
  turns: number
  /** The number of 128-byte transactions in each batch under `load`. */
  bundle: number
  /** The time after the last fault within which all transactions must be executed. */
  limitMs: number
  /**
   * The CPU time of one signature. `verifyMs` is the time of one verification, and `messageMs` the
   * time to receive or send one message.
   */
  signMs: number
  verifyMs: number
  messageMs: number
  /** Whether messages are encoded and decoded, instead of being passed as objects. */
  bytes: boolean
}
