/**
 * Builds the status fields that signers and peers share: the process, the cluster, the progress of
 * execution, and suspicious behaviour of other nodes.
 */
import type { Id } from '../../base/bytes.js'
import type { Halt } from '../../execution/halt.js'
import type { MachineReport } from '../../execution/state-machine-monitor.js'
import type { DivergenceReport } from '../../replica/results/divergence-state.js'
import type { NodeResults } from '../../replica/results/node-results.js'
import type { SinkStatus } from '../../replica/sinks/sink-delivery.js'
import type { LinkProblem } from '../links/link-failure-reasons.js'
import type { LimitUsage } from '../process/capacity-limit-warnings.js'
import type { Suspicion } from '../process/suspected-signers.js'
import { OWN_CAPABILITIES } from '../supported-api-features.js'
import type { NodeState } from './response-builders.js'

/** The state machine section of a status. Nodes of earlier releases omit the optional fields. */
export interface MachineStatus extends MachineReport, Partial<Halt> {
  /** The number of ordered batches whose execution has not finished. */
  lag?: number
  /** The number of upgrades and repairs among those batches. */
  pendingSteps?: number
  /** How the node's results differ from certified ones; null if no difference is known. */
  divergence?: DivergenceReport | null
}

/** The status fields that signers and peers have in common. */
export interface NodeStatus {
  clusterId: Id
  cluster: string
  version: string
  /** The names of the optional API features that the node supports. */
  capabilities: readonly string[]
  pid: number
  uptimeMs: number
  n: number
  quorum: number
  /** Present only in a cluster with fair order. */
  order?: 'fair'
  /** The indexes of the signers to which the node has a link. */
  connected: number[]
  /** Why links to signers are missing. Nodes of earlier releases do not report it. */
  linkProblems?: LinkProblem[]
  /**
   * A batch that this node lacks and all connected signers have pruned. While there is such a
   * batch, the node executes nothing more.
   */
  beyondReach: Id | null
  /** The number of executed batches. */
  executed: number
  transactions: number
  /** The size of the node's store on disk. */
  storeBytes: number
  /** How much of each limit the node has used. Nodes of earlier releases do not report it. */
  limits?: LimitUsage[]
  /**
   * A digest of the order of the batches on each key. With `ledger/3`, `documents/4`, `append/3`
   * and later versions it equals `epochOrderDigest`. In other clusters its cost grows with the
   * number of keys.
   */
  orderDigest: Id
  /**
   * A digest of the order of the current epoch's batches, which the node maintains incrementally.
   * Nodes of earlier releases do not report it.
   */
  epochOrderDigest?: Id
  /**
   * A digest of the set of executed batches, independent of their order. Null while the state
   * machine has not applied all of them.
   */
  executedDigest: Id | null
  machineDigest: Id
  /** A report on the node's state machine. */
  machine: MachineStatus
  /** The digests of the state machine files in the node's store. Earlier releases omit them. */
  machineFiles?: string[]
  bls: string
  /** Suspicious behaviour of signers that the node observed but cannot prove. */
  suspicion: Suspicion[]
  /** The status of each of the node's sinks. */
  sinks: SinkStatus[]
}

/** A status in which the digests are optional, because a request can omit them. */
export type Brief<P extends NodeStatus> = Omit<P, 'orderDigest' | 'executedDigest' | 'machineDigest'> &
  Partial<Pick<NodeStatus, 'orderDigest' | 'executedDigest' | 'machineDigest'>>

/** The state of a running signer or peer from which its status is built. */
export interface NodeStatusSource extends NodeState {
  readonly results: Pick<NodeResults, 'certify' | 'values' | 'divergence' | 'counts'>
  storeBytes: () => number
  machineFiles: () => string[]
  limits: () => LimitUsage[]
  suspicion: () => Suspicion[]
  linkProblems: () => LinkProblem[]
  bls: string
  version: string
  /** When the node started, by the clock of `performance.now()`. */
  startedAt: number
}

export function nodeStatusOf(
  state: NodeStatusSource,
  connected: Iterable<number>,
  beyondReach: Id | undefined,
): Brief<NodeStatus> {
  const { manifest, executor } = state
  return {
    clusterId: manifest.clusterId,
    cluster: manifest.name,
    version: state.version,
    capabilities: OWN_CAPABILITIES,
    pid: process.pid,
    uptimeMs: Math.round(performance.now() - state.startedAt),
    n: manifest.n,
    quorum: manifest.quorum,
    ...(manifest.order && { order: manifest.order }),
    connected: [...connected].sort((a, b) => a - b),
    linkProblems: state.linkProblems(),
    beyondReach: beyondReach ?? null,
    executed: executor.executedBatches,
    transactions: executor.executedTransactions,
    storeBytes: state.storeBytes(),
    limits: state.limits(),
    machine: {
      ...executor.machine.watch.report(),
      ...executor.queue.halt,
      lag: executor.queue.lag,
      pendingSteps: executor.runtime.pendingSteps ?? 0,
      divergence: state.results.divergence.report ?? null,
    },
    machineFiles: state.machineFiles(),
    bls: state.bls,
    suspicion: state.suspicion(),
    sinks: state.sinks(),
  }
}
