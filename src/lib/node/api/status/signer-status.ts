/**
 * Builds a signer's status: which signers it reaches, whether it can commit now, how much it has
 * executed, and the evidence that it holds. `response-builders.ts` builds the responses about
 * transactions and batches.
 */

import { type Id, toHex } from '../../../base/bytes.js'
import type { LinkFault } from '../../../protocol/contract/signer-set.js'
import type {
  Brief,
  ClockStatus,
  EvidenceSummary,
  HaltedPeer,
  Health,
  SignerStatusResponse,
  Wait,
} from '../../../protocol/contract/status.js'
import type { StateRecoveryProgress } from '../../../protocol/core/state-loss/state-recovery.js'
import type { AwaitedBatch } from '../../../protocol/core/sync/awaited-batches.js'
import type { StateSyncProgress } from '../../../protocol/state-sync/state-sync.js'
import type { ReplicaState } from '../../replica/life-cycle.js'
import type { Lag } from '../../replica/voting/lag.js'
import { type NodeStatusSource, nodeStatusOf } from './node-status.js'
import { isLongWait } from './oldest-wait.js'

/** The state of a running signer from which its status is built. */
export interface SignerStatusSource extends NodeStatusSource {
  /** This signer's index, or −1 if it is not in the current signer set. */
  readonly self: number
  publicKey: Uint8Array
  readonly connected: ReadonlySet<number>
  /** Whether another signer is connected and votes. */
  isVoting: (signer: number) => boolean
  /** Returns the number of peers that are connected to this signer. */
  peers: () => number
  haltedPeers?: () => HaltedPeer[]
  /** Returns why this signer believes that it has lost records, or undefined if it has not. */
  lost: () => string | undefined
  /** Returns the progress of recovery from state loss, or undefined if it is not recovering. */
  stateRecoveryProgress: () => StateRecoveryProgress | undefined
  lifeCycle: () => ReplicaState
  lag: Pick<Lag, 'batches' | 'isLevel'>
  /**
   * Whether the signer had a quorum a moment ago, and is only replacing its links for a new epoch.
   */
  isRelinking?: () => boolean
  evictedIn: () => number | undefined
  beyondReach: () => Id | undefined
  /** Returns the progress of state sync, or undefined if no state sync is running. */
  stateSyncProgress: () => StateSyncProgress | undefined
  /** The faults that were injected into this signer's links for testing. */
  faults: readonly LinkFault[]
  evidence: readonly EvidenceSummary[]
  clock: () => ClockStatus
  slowRoundTripMs?: () => number | null
  oldestWait: () => Wait | null
  awaitedBatch: () => AwaitedBatch | undefined
  /** Returns what the signer knows about stalls, and about the cost of each root signer. */
  disruption?: () => Pick<SignerStatusResponse, 'backstop' | 'rootUsage'>
}

export function signerStatusResponse(state: SignerStatusSource): Brief<SignerStatusResponse> {
  const { self, manifest, journal, connected } = state
  const signer = manifest.signers[self]
  return {
    index: self,
    name: signer?.name ?? '',
    publicKey: toHex(state.publicKey),
    ...nodeStatusOf(state, connected, state.beyondReach()),
    epoch: manifest.epoch,
    evictedIn: state.evictedIn() ?? null,
    peers: state.peers(),
    haltedPeers: state.haltedPeers?.() ?? [],
    health: healthOf(state),
    nonVoting: [...connected].filter((signer) => !state.isVoting(signer)).sort((a, b) => a - b),
    lost: state.lost() ?? null,
    returning: state.stateRecoveryProgress() ?? null,
    beginning: state.stateSyncProgress() ?? null,
    behind: state.lag.batches ?? null,
    undecided: journal.undecided.size,
    oldestWait: state.oldestWait(),
    awaitedBatch: state.awaitedBatch() ?? null,
    ...state.disruption?.(),
    pruned: journal.pruned,
    evidence: [...state.evidence],
    faults: [...state.faults],
    clock: state.clock(),
    slowRoundTripMs: state.slowRoundTripMs?.() ?? null,
  }
}

/** Returns whether this signer can commit now, and if not, why. */
export function healthOf(state: SignerStatusSource): Health {
  const own = ownHealthOf(state)
  if (own !== 'ready' && own !== 'behind' && own !== 'halted' && own !== 'diverged') return own
  return hasVotingQuorum(state) || state.isRelinking?.() ? own : 'no quorum'
}

export function hasVotingQuorum({ connected, isVoting, manifest }: SignerStatusSource): boolean {
  return 1 + [...connected].filter(isVoting).length >= manifest.quorum
}

/** Like `healthOf`, but in constant time, because it assumes that every connected signer votes. */
export function ownHealthOf(source: SignerStatusSource): Health {
  const { lifeCycle, lag, lost, connected, manifest, isRelinking } = source
  const state = lifeCycle()
  if (state === 'evicted' || state === 'joining') return state
  if (state === 'state-sync') return 'begins'
  if (state === 'left-behind') return 'left behind'
  if (state === 'lost-records') return lost() === undefined ? 'returns' : 'follows'
  if (state === 'starting' || state === 'stopped') return 'no quorum'
  if (connected.size + 1 < manifest.quorum && !isRelinking?.()) return 'no quorum'
  if (state === 'verifying-log') return 'compares'
  if (state === 'upgrading') return 'halted'
  if (state === 'halted' || state === 'diverged') return state
  // The lag counts only executed batches, and the others may be unable to execute without this signer.
  const awaited = source.awaitedBatch()
  if (awaited?.isMissing && isLongWait(manifest, awaited)) return 'behind'
  return lag.isLevel ? 'ready' : 'behind'
}

/** The message that a signer logs when it enters each health state. */
export const HEALTH_LOG_MESSAGES: Record<Health, string> = {
  ready: 'ready: a quorum is reachable',
  behind: 'catching up: this signer is not ready until it has caught up with the others',
  halted: 'halted: this signer keeps voting, but accepts only reconfigurations until execution resumes',
  diverged: 'diverged: this signer keeps voting, but accepts no transactions and serves no results',
  'no quorum': 'no quorum',
  compares: 'verifying its log against the other signers before it signs again',
  follows: 'non-voting: this signer follows the others and signs nothing',
  returns:
    'recovering from state loss: this signer signs nothing until it has caught up and the next epoch has begun, or, with --accept-fork-risk, until all others have sent its earlier statements',
  evicted: 'evicted: this node is no longer in the signer set',
  joining: 'joining: this node follows the signers until it reaches the epoch in which it becomes a signer',
  'left behind':
    'left behind: this signer lacks batches that every reachable signer has pruned, so it executes nothing more. Connect an archive node (--archive), or accept the loss (--accept-lost-history) to start from a snapshot. Under retention, a signer with an intact store starts from a snapshot by itself, unless it runs with --archive',
  begins:
    'starting from a snapshot, because the batches that this signer lacks are pruned or too many to execute, or its state needs a repair',
}

/**
 * Returns why a signer in this health state cannot serve current state, or undefined if it can. Its
 * clients must then use another signer.
 */
export function staleReason(health: Health): string | undefined {
  if (health === 'evicted') return 'this signer was evicted, and executes nothing more; use another signer'
  if (health === 'begins') return 'this signer is starting from a snapshot and has no state yet; use another signer'
  return health === 'left behind'
    ? 'this signer was left behind (it lacks pruned batches), and executes nothing more; use another signer'
    : undefined
}
