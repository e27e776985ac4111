/**
 * Builds the status fields that signers and peers share: the process, the cluster, the progress of
 * execution, and suspicious behaviour of other nodes.
 */

import type { Id } from '../../../base/bytes.js'
import { OWN_CAPABILITIES } from '../../../protocol/contract/capabilities.js'
import type { ExportedCode } from '../../../protocol/contract/state-export.js'
import type { Brief, LimitUsage, LinkProblem, NodeStatus, Suspicion } from '../../../protocol/contract/status.js'
import type { NodeResults } from '../../replica/results/node-results.js'
import type { NodeState } from '../reads/response-builders.js'

/** The state of a running signer or peer from which its status is built. */
export interface NodeStatusSource extends NodeState {
  readonly results: Pick<NodeResults, 'certify' | 'isPaged' | 'values' | 'divergence' | 'counts'>
  storeBytes: () => number
  diskWaitMs?: () => number
  machineFiles: () => string[]
  codeOf: (machine: string) => Promise<ExportedCode | undefined>
  head?: () => string | null
  fullHead?: () => string | null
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
  const preparation = executor.runtime.preparer?.report()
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
    diskWaitMs: state.diskWaitMs?.() ?? 0,
    limits: state.limits(),
    head: state.head?.() ?? null,
    fullHead: state.fullHead?.() ?? null,
    machine: {
      ...executor.machine.watch.report(),
      ...executor.queue.halt,
      lag: executor.queue.lag,
      pendingSteps: executor.runtime.pendingSteps ?? 0,
      ...(executor.runtime.data && { data: executor.runtime.data }),
      ...(executor.runtime.upgrade && { upgrade: executor.runtime.upgrade }),
      ...(preparation && { preparation }),
      divergence: state.results.divergence.report ?? null,
    },
    machineFiles: state.machineFiles(),
    bls: state.bls,
    suspicion: state.suspicion(),
    sinks: state.sinks(),
  }
}
