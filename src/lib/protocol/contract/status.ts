/** The status of a signer and of a peer. */
import type { Id } from '../../base/bytes.js'
import type { RootUsage } from '../core/shares/root-shares.js'
import type { StateRecoveryProgress } from '../core/state-loss/state-recovery.js'
import type { AwaitedBatch } from '../core/sync/awaited-batches.js'
import type { EvidenceKind } from '../model/evidence.js'
import type { SuspicionCode, SuspicionKind } from '../model/suspicion.js'
import type { StateSyncProgress } from '../state-sync/state-sync.js'
import type { BackstopStatus } from './backstop.js'
import type { MachineStatus } from './machine-status.js'
import type { LinkFault } from './signer-set.js'

/** The reason why a node has no link to a signer. */
export interface LinkProblem {
  /** The index of the signer. */
  signer: number
  /** The latest reason, as human-readable text that may change between versions. */
  reason: string
}

/** How much of one limit a node has used. */
export interface LimitUsage {
  /** The [limit](docs/reference/limits.md#limits-that-a-running-cluster-can-reach). */
  name: string
  /** The sink or signer that the limit concerns, the latest damage of the store, or null. */
  subject: string | null
  /** The usage, in the unit of the limit. @schema number */
  used: number
  /** The value of the limit. @schema number */
  max: number
}

/** A suspicion about one signer, as a node's status reports it. */
export interface Suspicion {
  /** The suspected signer. */
  signer: number
  /** The kind of behaviour. */
  kind: SuspicionKind
  /** The observation, for programs. */
  code?: SuspicionCode
  /** The observation, for people. */
  reason: string
  /** The number of observations. */
  count: number
  /** The time of the first one. @schema dateTime */
  since: string
  /** The time of the latest one. @schema dateTime */
  last: string
  /** The milliseconds since the latest one, by a clock that nobody sets. */
  ageMs?: number
  /**
   * How often the behaviour has begun after a quiet minute. The count starts again after a quiet
   * hour.
   */
  episodes?: number
  /** The latest batches that were affected. */
  batchIds: Id[]
}

/**
 * The state of a sink:
 * - `connecting`: the sink is being opened.
 * - `ready`: the sink is receiving executed transactions.
 * - `waiting`: another process writes to the sink, or the sink is ahead of this node.
 * - `failing`: delivery failed and is being retried.
 * - `stopped`: the operator must repair the sink and restart the node.
 */
export type SinkState = 'connecting' | 'ready' | 'waiting' | 'failing' | 'stopped'

/** A sink's entry in the node status. It contains no credentials. */
export interface SinkStatus {
  /** The name of the sink. */
  name: string
  /** The kind of sink. */
  type: string
  /** The destination, without credentials. */
  target: string
  /** The state of the sink. */
  state: SinkState
  /** The number of transactions in the sink; null until the sink has been opened. */
  position: number | null
  /**
   * The number of executed transactions that the sink lacks. Negative if it is ahead.
   * @schema integer
   */
  behind: number | null
  /** The most recent error; null once the sink is ready. */
  lastError: string | null
  /** When the sink entered this state, in ISO 8601. @schema dateTime */
  since: string
}

/** The status fields that signers and peers have in common. */
export interface NodeStatus {
  /** Whether every program on the node’s machine may read through its API without a token. */
  hasOpenReads?: boolean
  /** The id of the cluster, which every transaction id covers. */
  clusterId: Id
  /** The name of the cluster. */
  cluster: string
  /** The node’s version of musig. */
  version: string
  /** The node’s [capabilities](docs/api.md#versions-and-capabilities). */
  capabilities: readonly string[]
  /** The id of the node’s process. */
  pid: number
  /** The time since the node started. */
  uptimeMs: number
  /** The number of signers. */
  n: number
  /** The number of signers that a decision needs. */
  quorum: number
  /** Present only in a cluster with fair order. */
  order?: 'fair'
  /** The indexes of the signers to which the node has a link. */
  connected: number[]
  /** Why links to signers are missing. */
  linkProblems: LinkProblem[]
  /**
   * A batch that this node lacks and all connected signers have pruned. While there is such a
   * batch, the node executes nothing more.
   */
  beyondReach: Id | null
  /** The number of executed batches. */
  executed: number
  /** The number of executed transactions. */
  transactions: number
  /** The size of the node's store on disk, measured at most 5 s ago. */
  storeBytes: number
  /** For how long the node has waited for its current durable write, or 0. */
  diskWaitMs?: number
  /** How much of each limit the node has used. */
  limits: LimitUsage[]
  /** A [digest](docs/api.md#comparing-nodes) of the order on every key. */
  orderDigest: Id
  /** A digest of the order of the current epoch’s batches. */
  epochOrderDigest?: Id
  /** A digest of the set of executed batches. Null while execution lags. */
  executedDigest: Id | null
  /** A digest of the state. */
  machineDigest: Id
  /**
   * The [head](docs/operating/backups.md#the-head) of the last closed epoch; null if the node did not
   * execute the end of one.
   */
  head: string | null
  /** The same head with a fourth part, from which an audit can start; null until it is computed. */
  fullHead: string | null
  /** A report on the node's state machine. */
  machine: MachineStatus
  /** The digests of the state machine files in the node's store. */
  machineFiles: string[]
  /** The implementation of BLS signatures. */
  bls: string
  /** Suspicious behaviour of signers that the node observed but cannot prove. */
  suspicion: Suspicion[]
  /** The status of each of the node's sinks. */
  sinks: SinkStatus[]
}

/** A status in which the digests are optional, because a request can omit them. */
export type Brief<P extends NodeStatus> = Omit<P, 'orderDigest' | 'executedDigest' | 'machineDigest'> &
  Partial<Pick<NodeStatus, 'orderDigest' | 'executedDigest' | 'machineDigest'>>

/** The section `clock` of a signer's status. */
export interface ClockStatus {
  /** The signer's estimate of cluster time, in Unix milliseconds. @schema number */
  timeMs: number
  /** Whether the clocks of a quorum have confirmed the estimate. */
  confirmed: boolean
  /**
   * By signer index, how many milliseconds that signer's clock is at least ahead of cluster time
   * (negative: behind). Null if the clock has not been measured. @schema number
   */
  skewMs: (number | null)[]
}

/** A transaction that a signer has accepted and not finished. A batch is named by its first such one. */
export interface Wait {
  /** The transaction, or the first unfinished transaction of the batch. */
  txId: Id
  /** What it waits for. */
  awaits: 'batch' | 'decision' | 'predecessor' | 'epoch' | 'execution'
  /** How long it has waited at this signer. */
  waitedMs: number
}

/**
 * Whether a signer can commit now, and if not, why.
 *
 * - `ready`: the signer can commit, and has caught up with the others.
 * - `behind`: the signer votes, but is still catching up with the others.
 * - `halted`: the signer votes, but has stopped executing and accepts only reconfigurations.
 * - `diverged`: the signer votes, but serves no results, because its own differ from certified
 * ones.
 * - `no quorum`: the signer reaches too few voting signers.
 * - `compares`: the signer has restarted, and signs nothing until it has verified its log.
 * - `follows`: the signer has lost records. It follows the other signers and signs nothing.
 * - `returns`: the signer is recovering from state loss. It normally signs again in the next
 *   epoch. The field `returning` says what it waits for.
 * - `left behind`: the signer lacks batches that all connected signers have pruned.
 * - `begins`: the signer lacks pruned batches, or too many to replay, and runs state sync.
 * - `evicted`: the signer was removed from the signer set.
 * - `joining`: the signer was admitted, and follows until it reaches the epoch in which it joins.
 */
export type Health =
  | 'ready'
  | 'behind'
  | 'halted'
  | 'diverged'
  | 'no quorum'
  | 'compares'
  | 'follows'
  | 'returns'
  | 'left behind'
  | 'begins'
  | 'evicted'
  | 'joining'

/** A summary of stored evidence against provably faulty signers, without the signatures. */
export interface EvidenceSummary {
  /** The kind of violation. */
  kind: EvidenceKind
  /** The provably faulty signers. */
  signers: number[]
  /** The batches that the evidence is about. */
  batchIds: Id[]
  /** The path in the store. `GET /api/evidence/{file}` takes its last segment. */
  file: string
  /** When the evidence was found, in ISO 8601. @schema dateTime */
  since: string
}

/** A signer's status. */
export interface SignerStatusResponse extends NodeStatus {
  /** The signer’s index, or −1 outside the signer set. @schema integer */
  index: number
  /** The signer’s name. */
  name: string
  /** The signer’s BLS public key. @schema hex48 */
  publicKey: string
  /** The current epoch. */
  epoch: number
  /** The epoch in which the signer was evicted. */
  evictedIn: number | null
  /** The number of peers that are connected to this signer. */
  peers: number
  /** Those of these peers that say that they are halted. */
  haltedPeers: HaltedPeer[]
  /** Whether this signer can commit now, and if not, why. */
  health: Health
  /** The connected signers that do not vote, and so do not count towards this signer's quorum. */
  nonVoting: number[]
  /**
   * Why this signer believes that it has lost records; null if it has not. After a loss it follows
   * the other signers and signs nothing.
   */
  lost: string | null
  /** Null unless the signer is recovering from state loss. */
  returning: StateRecoveryProgress | null
  /** The progress of state sync; null if no state sync is running. */
  beginning: StateSyncProgress | null
  /** By how many batches this signer trails the others; null until enough of them have reported. */
  behind: number | null
  /** The number of batches that are received, but not committed. */
  undecided: number
  /** The work that has waited longest; null if nothing waits. */
  oldestWait: Wait | null
  /**
   * The undecided or missing batch for which a committed one has waited longest; null if there is
   * none, or the wait has just begun.
   */
  awaitedBatch: AwaitedBatch | null
  /** Stalls and ignored signers. */
  backstop?: BackstopStatus
  /** What each root signer's batches cost this signer. */
  rootUsage?: RootUsage[]
  /** The number of executed batches of which only the summary and the receipts are kept. */
  pruned: number
  /** The evidence against provably faulty signers that this signer has stored. */
  evidence: EvidenceSummary[]
  /** The faults that were injected into this signer's links for testing. */
  faults: LinkFault[]
  /** Cluster time, and how far each signer's clock is from it. */
  clock: ClockStatus
  /**
   * With the synchrony guard: how many milliseconds a round trip to each of two other signers has
   * taken in the last minute, if that is more than the 2Δ that the guard assumes. Otherwise it is
   * null.
   */
  slowRoundTripMs: number | null
}

/**
 * Whether a peer keeps up with the signers.
 *
 * - `level`: the peer is caught up, or was within the last ten seconds.
 * - `behind`: the peer has not executed everything that the signers report.
 * - `no signer`: the peer has no link to any signer.
 * - `left behind`: the peer lacks batches that all connected signers have pruned.
 * - `begins`: the peer is in state sync: it fetches a snapshot, or has signers confirm it.
 * - `halted`: the peer has stopped executing; `machine` in its status has the reason.
 * - `diverged`: the peer serves no results, because its own differ from certified ones.
 */
export type PeerHealth = 'level' | 'behind' | 'no signer' | 'left behind' | 'begins' | 'halted' | 'diverged'

/** A peer's status. */
export interface PeerStatusResponse extends NodeStatus {
  /** Only a peer’s status has this field. */
  role: 'peer'
  /** The peer's public link key, in hex. @schema hex32 */
  key: string
  /** Whether the peer keeps up with the signers. */
  health: PeerHealth
  /**
   * How many signers must report the same log before the peer executes a batch. With 0, the batch's
   * certificate is enough.
   */
  confirm: number
  /** The signers that the peer follows. */
  follows: number[]
  /** The signers that sent invalid data, and are ignored for a while. */
  distrusted: number[]
  /** The progress of the followed signers. */
  signers: {
    /** The signer. */
    index: number
    /** The number of executed batches that it has reported. */
    executed: number | null
  }[]
  /** The number of batches that wait for earlier batches or for confirmation. */
  waiting: number
  /**
   * By how many batches the peer trails a count that at least one honest signer has reached. Null
   * if too few signers have reported their counts.
   */
  behind: number | null
  /**
   * Milliseconds since the peer was last caught up: 0 if it is now, and null if it never was.
   * @schema number
   */
  behindMs: number | null
  /** The progress of state sync; null if no state sync is running. */
  beginning: StateSyncProgress | null
}

/** A peer that has told a signer that it has stopped executing. */
export interface HaltedPeer {
  /** The peer’s public link key. @schema hex32 */
  key: string
  /** Its name in the signer’s access file; null if the signer admits any peer. */
  name: string | null
  /** The address from which it has connected. */
  address: string
}
