/** The schemas of the status of a signer and of a peer. */

import type { DivergenceReport, FatalTransaction, MachineStatus } from '../../../src/lib/contract/machine-status.js'
import { MACHINE_CALLS } from '../../../src/lib/contract/machine-status.js'
import type {
  Brief,
  ClockStatus,
  EvidenceSummary,
  Health,
  LimitUsage,
  LinkProblem,
  NodeStatus,
  PeerHealth,
  PeerStatusResponse,
  SignerStatusResponse,
  SinkStatus,
  Suspicion,
  Wait,
} from '../../../src/lib/contract/status.js'
import { AWAITED } from '../../../src/lib/node/api/oldest-wait.js'
import { HEALTH_LOG_MESSAGES } from '../../../src/lib/node/api/signer-status.js'
import type { StateSyncProgress } from '../../../src/lib/protocols/state-sync/state-sync.js'
import { evidenceKind } from './protocol-schemas.js'
import {
  anyOf,
  boolean,
  component,
  count,
  dateTime,
  type Fields,
  hex,
  id,
  integer,
  list,
  mapOf,
  named,
  nullable,
  number,
  object,
  oneOf,
  optional,
  text,
  untypedComponent,
} from './schema.js'
import { linkFault } from './signer-set-schemas.js'

const STATES = '[state](docs/operating/monitoring.md#node-states)'

const signerHealth = named<Health>(
  'SignerHealth',
  `The ${STATES} of a signer. Only a signer that is \`ready\` can commit.`,
  oneOf(...(Object.keys(HEALTH_LOG_MESSAGES) as Health[])),
)

const peerHealth = named<PeerHealth>(
  'PeerHealth',
  `The ${STATES} of a peer. \`level\` means that it is caught up.`,
  oneOf('level', 'behind', 'no signer', 'left behind', 'begins', 'halted', 'diverged'),
)

/** The response to `GET /healthz`. */
export const healthResponse = untypedComponent('HealthResponse', 'Whether a node is ready.', {
  status: [anyOf(signerHealth, peerHealth), 'The state of the node.'],
  connected: [count, 'The number of signers to which the node has a link.'],
})

const divergence = component<DivergenceReport>('Divergence', 'How a node’s results differ from certified ones.', {
  batchId: [nullable(id), 'The batch. Null if the node found the difference by reading a key.'],
  txId: [nullable(id), 'The transaction, once it is known.'],
  key: [nullable(text), 'The key whose value differs. Null if a receipt differs.'],
  since: [dateTime, 'When the node found the difference.'],
})

const machineStatus = component<MachineStatus>('MachineStatus', 'A report on a node’s state machine.', {
  name: [text, 'The name of the state machine, without its version.'],
  failures: [mapOf(count), 'The number of failures of each method that has failed.'],
  lastFailure: [
    nullable(
      object<NonNullable<MachineStatus['lastFailure']>>({
        call: [oneOf(...MACHINE_CALLS), 'The method.'],
        txId: [nullable(id), 'The transaction, if the call was about one.'],
        error: [text, 'The error.'],
      }),
    ),
    'The latest failure.',
  ],
  slow: [
    nullable(
      object<NonNullable<MachineStatus['slow']>>({
        count: [count, 'Their number.'],
        txId: [id, 'The slowest one.'],
        ms: [number, 'Its duration.'],
      }),
    ),
    'The transactions that took over 250 ms. Null after ten minutes without one.',
  ],
  fatal: optional(
    list(object<FatalTransaction>({ txId: [id, 'Its id.'], reason: [text, 'What it did to the state machine.'] })),
    'Up to 256 transactions that have [halted the node](docs/operating/monitoring.md#a-node-is-halted).',
  ),
  blocked: optional(nullable(text), 'What else execution waits for, such as the file of an upgrade.'),
  lag: optional(count, 'The number of ordered batches whose execution has not finished.'),
  pendingSteps: optional(count, 'The number of upgrades and repairs among these batches.'),
  divergence: optional(nullable(divergence), 'Null unless the node has diverged.'),
})

const limitUsage = component<LimitUsage>('LimitUsage', 'How much of one limit a node has used.', {
  name: [text, 'The [limit](docs/reference/limits.md#limits-that-a-running-cluster-can-reach).'],
  subject: [nullable(text), 'The sink or signer that blocks pruning, and otherwise null.'],
  used: [number, 'The usage, in the unit of the limit.'],
  max: [number, 'The value of the limit.'],
})

const suspicion = component<Suspicion>('Suspicion', 'Behaviour that a node observed, but cannot prove.', {
  signer: [count, 'The suspected signer.'],
  kind: [oneOf('late', 'invalid', 'flood', 'other-history', 'two-processes', 'outlier'), 'The kind of behaviour.'],
  reason: [text, 'The observation, for people.'],
  count: [count, 'The number of observations.'],
  since: [dateTime, 'The time of the first one.'],
  last: [dateTime, 'The time of the latest one.'],
  batchIds: [list(id), 'The latest batches that were affected.'],
})

const sinkStatus = component<SinkStatus>('SinkStatus', 'The progress of a [sink](docs/sinks.md).', {
  name: [text, 'The name of the sink.'],
  type: [text, 'The kind of sink.'],
  target: [text, 'The destination, without credentials.'],
  state: [oneOf('connecting', 'ready', 'waiting', 'failing', 'stopped'), 'The state of the sink.'],
  position: [nullable(count), 'The number of transactions in the sink. Null until it has been opened.'],
  behind: [nullable(count), 'The number of executed transactions that the sink lacks.'],
  lastError: [nullable(text), 'The latest error. Null once the sink is ready.'],
  since: [dateTime, 'When the sink entered this state.'],
})

const stateSync = component<StateSyncProgress>('StateSyncProgress', 'The progress of a start from a snapshot.', {
  phase: [oneOf('choosing', 'asking', 'fetching', 'rehearsing', 'over'), 'The phase. `rehearsing` is verification.'],
  signer: [nullable(count), 'The signer that provides the snapshot.'],
  bytes: [count, 'The bytes downloaded so far.'],
  ofBytes: [count, 'The size of the snapshot.'],
  confirmed: [count, 'The number of signers that have confirmed the snapshot.'],
  needed: [count, 'The number of confirmations required.'],
})

const nodeFields: Fields<Brief<NodeStatus> & Pick<PeerStatusResponse, 'beginning'>> = {
  clusterId: [id, 'The id of the cluster, which every transaction id covers.'],
  cluster: [text, 'The name of the cluster.'],
  version: [text, 'The node’s version of musig.'],
  capabilities: [list(text), 'The node’s [capabilities](docs/api.md#versions-and-capabilities).'],
  pid: [count, 'The id of the node’s process.'],
  uptimeMs: [count, 'The time since the node started.'],
  n: [count, 'The number of signers.'],
  quorum: [count, 'The number of signers that a decision needs.'],
  order: optional(oneOf('fair'), 'Present in a cluster with fair order.'),
  connected: [list(count), 'The signers to which the node has a link.'],
  linkProblems: optional(
    list(object<LinkProblem>({ signer: [count, 'The signer.'], reason: [text, 'The latest reason, for people.'] })),
    'Why links to signers are missing.',
  ),
  beyondReach: [nullable(id), 'A batch that the node lacks and all connected signers have pruned.'],
  beginning: [nullable(stateSync), 'Null unless the node is starting from a snapshot.'],
  executed: [count, 'The number of executed batches.'],
  transactions: [count, 'The number of executed transactions.'],
  storeBytes: [count, 'The size of the store on disk.'],
  limits: optional(list(limitUsage), 'The usage of each limit.'),
  executedDigest: optional(nullable(id), 'A digest of the set of executed batches. Null while execution lags.'),
  epochOrderDigest: optional(id, 'A digest of the order of the current epoch’s batches.'),
  orderDigest: optional(id, 'A [digest](docs/operating/monitoring.md#comparing-nodes) of the order on every key.'),
  machineDigest: optional(id, 'A digest of the state.'),
  machine: [machineStatus, 'A report on the state machine.'],
  machineFiles: optional(list(text), 'The digests of the state machine files in the store.'),
  bls: [text, 'The implementation of BLS signatures.'],
  suspicion: [list(suspicion), 'The node’s suspicions.'],
  sinks: [list(sinkStatus), 'The node’s sinks.'],
}

const evidenceSummary = component<EvidenceSummary>('EvidenceSummary', 'Evidence that a signer has stored.', {
  kind: [evidenceKind, 'The kind of violation.'],
  signers: [list(count), 'The provably faulty signers.'],
  batchIds: [list(id), 'The batches that the evidence is about.'],
  file: [text, 'The path in the store. `GET /api/evidence/{file}` takes its last segment.'],
  since: [dateTime, 'When the evidence was found.'],
})

const clock = component<ClockStatus>('ClockStatus', '[Cluster time](docs/operating/clocks.md) at one signer.', {
  timeMs: [number, 'The estimate of cluster time, as a Unix time.'],
  confirmed: [boolean, 'Whether the clocks of a quorum have confirmed the estimate.'],
  skewMs: [list(nullable(number)), 'For each signer, how far its clock is ahead. Null if it was not measured.'],
})

const signerStatus = component<Brief<SignerStatusResponse>>('SignerStatus', 'The status of a signer.', {
  index: [integer, 'The signer’s index, or −1 outside the signer set.'],
  name: [text, 'The signer’s name.'],
  publicKey: [hex(48), 'The signer’s BLS public key.'],
  health: [signerHealth, 'Whether the signer can commit now, and if not, why.'],
  ...nodeFields,
  epoch: [count, 'The current epoch.'],
  evictedIn: [nullable(count), 'The epoch in which the signer was evicted.'],
  peers: [count, 'The number of connected peers.'],
  nonVoting: [list(count), 'The connected signers that do not vote.'],
  lost: [nullable(text), 'Why the signer believes that it has lost records.'],
  returning: [
    nullable(
      object<NonNullable<SignerStatusResponse['returning']>>({
        awaits: [list(count), 'The signers whose response is incomplete.'],
        lacks: [count, 'How many more signers with intact records are needed.'],
      }),
    ),
    'Null unless the signer is recovering from state loss.',
  ],
  undecided: [count, 'The number of batches that are received, but not committed.'],
  oldestWait: optional(
    nullable(
      object<Wait>({
        txId: [id, 'The transaction, or the first transaction of the batch.'],
        awaits: [oneOf(...(Object.keys(AWAITED) as Wait['awaits'][])), 'What it waits for.'],
        waitedMs: [count, 'How long it has waited at this signer.'],
      }),
    ),
    'The accepted work that has waited longest. Null if nothing waits.',
  ),
  pruned: [count, 'The number of pruned batches.'],
  evidence: [list(evidenceSummary), 'The evidence against provably faulty signers.'],
  faults: [list(linkFault), 'The faults that were injected into the signer’s links.'],
  clock: optional(clock, 'Cluster time, and the skew of each clock.'),
})

const peerStatus = component<Brief<PeerStatusResponse>>('PeerStatus', 'The status of a peer (a non-voting node).', {
  role: [oneOf('peer'), 'Only a peer’s status has this field.'],
  key: [hex(32), 'The peer’s public link key.'],
  health: [peerHealth, 'Whether the peer keeps up with the signers.'],
  ...nodeFields,
  confirm: [count, 'How many signers must report the same log before the peer executes a batch.'],
  follows: [list(count), 'The signers that the peer follows.'],
  distrusted: [list(count), 'The signers that sent invalid data, and are ignored for a while.'],
  signers: [
    list(
      object<PeerStatusResponse['signers'][number]>({
        index: [count, 'The signer.'],
        executed: [nullable(count), 'The number of executed batches that it has reported.'],
      }),
    ),
    'The progress of the followed signers.',
  ],
  waiting: [count, 'The number of batches that wait for earlier batches or for confirmation.'],
  behind: [nullable(count), 'By how many batches the peer trails. Null if too few signers have reported.'],
  behindMs: [nullable(number), 'The time since the peer was last caught up. Null if it never was.'],
})

/** The response to `GET /api/status`. */
export const nodeStatus = anyOf(signerStatus, peerStatus)
