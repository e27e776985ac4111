/**
 * Collects the status of a cluster and its nodes from the cluster's files, the running processes
 * and the nodes' responses.
 */

import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { Client } from '../../../client/client.js'
import { Unauthorized } from '../../../client/connections/http-call.js'
import { isLongWait } from '../../../node/api/status/oldest-wait.js'
import { parseHead } from '../../../node/replica/history/history-head.js'
import type { BackstopStatus } from '../../../protocol/contract/backstop.js'
import type { MachineStatus } from '../../../protocol/contract/machine-status.js'
import type { LinkFault } from '../../../protocol/contract/signer-set.js'
import type {
  Brief,
  ClockStatus,
  HaltedPeer,
  Health,
  LimitUsage,
  PeerHealth,
  SignerStatusResponse,
  SinkStatus,
  Suspicion,
  Wait,
} from '../../../protocol/contract/status.js'
import type { StateRecoveryProgress } from '../../../protocol/core/state-loss/state-recovery.js'
import type { AwaitedBatch } from '../../../protocol/core/sync/awaited-batches.js'
import { isMachineFile } from '../../../protocol/machines/state-machine-versions.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import type { ClusterFolder, ClusterRecord, PeerRecord, SignerRecord } from '../cluster-folder.js'
import { pollCluster } from '../find-current-manifest.js'
import { attackOf, processName } from '../local/configure-byzantine-signers.js'
import { type NetworkState, networkOf } from '../local/inject-network-faults.js'
import { peerProcessName, peerStatusOf } from '../local/launch-peers.js'
import { STATUS_TIMEOUT_MS } from '../local/launch-signers.js'
import { type OrderMode, orderModeOf } from '../order-mode.js'
import { isPaused, processesOf } from '../process-control.js'
import { isRemoteCluster } from '../remote-cluster.js'
import { findUnseenNodes } from '../unseen-nodes.js'
import { readHealth, readMachineHistory, readSignerStatus } from '../validate-status-responses.js'
import { findCancelCommands } from './cancel-upgrade.js'
import { findLimitWarnings, type NodeLimitWarning, readLimits } from './capacity-limit-reports.js'
import { medianSkewMs, type SignerClock } from './clock-skew.js'
import { NO_DIGESTS, type NodeDigests, withDigests } from './collect-digests.js'
import { type ConnectionProblems, readLinkProblems, reasonOfFailure } from './connection-problems.js'
import { readHaltedPeers } from './halted-peers.js'
import { findMajorityHead } from './majority-head.js'
import { type Software, softwareOf } from './node-versions.js'
import { findDivergentOrders } from './order-divergence.js'
import { findSlowMessages, type RoundTripReport, type SlowMessages } from './slow-messages.js'
import { expiresNewTransactions, findOverdue, type Overdue, withExecution } from './stall.js'
import { type Agreement, type ComparedNode, compareMachines } from './state-machine-divergence.js'

/**
 * The states that a process cannot report itself: paused by a signal, running but unresponsive
 * (`silent`), or not running.
 */
type ProcessState = 'paused' | 'silent' | 'down'

/**
 * The state of a signer. `partitioned` means that `cluster partition` has cut it off from a quorum.
 */
type SignerState = Health | ProcessState | 'partitioned'

/** One signer, as `cluster status --json` prints it. */
export interface SignerStatus extends ConnectionProblems, Software, NodeDigests, SignerClock {
  index: number
  name: string
  publicKey: string
  url: string
  pid: number | null
  state: SignerState
  /** Whether the signer accepts this user's token. If not, it reports only its state. */
  knowsToken: boolean
  /** The signer's epoch; null if it does not respond. */
  epoch: number | null
  /** The signer's index in the current manifest; null if it was evicted. */
  seat: number | null
  evictedIn: number | null
  /**
   * What the signer is waiting for while it recovers from state loss. `awaits` lists signers by
   * index.
   */
  returning: StateRecoveryProgress | null
  /** The work that has waited longest; null if there is none, or the signer does not say. */
  oldestWait: Wait | null
  /** The batch for which the signer has waited too long; null if there is none. */
  overdueBatch?: AwaitedBatch | null
  /** The signers that this one ignores at present on its operator's order, by index. */
  ignoring?: number[]
  /** The peers that have told this signer that they are halted. */
  haltedPeers?: HaltedPeer[]
  /** The attack strategy; null for an honest signer. */
  lie: string | null
  executed: number | null
  /** The head of the signer's last closed epoch; null if it reports none. */
  head: string | null
  fullHead?: string | null
  /** Whether every program on the signer's machine may read without a token. */
  hasOpenReads?: boolean
  /** The state of the signer's sinks; empty if it does not respond. */
  sinks: SinkStatus[]
  /** The failures, slow transactions and fatal transactions of the signer's state machine. */
  machine: MachineStatus | null
  /** How much of each limit the node has used; null if it does not report limits. */
  limits: LimitUsage[] | null
}

type PeerState = PeerHealth | ProcessState

/** One peer, as `cluster status --json` prints it. */
interface PeerStatus extends ConnectionProblems, Software, NodeDigests {
  index: number
  name: string
  url: string
  pid: number | null
  /** The peer's public link key; null if it does not respond. */
  key?: string | null
  state: PeerState
  confirm: number
  executed: number | null
  /**
   * How many batches the peer is behind the signers, and for how many milliseconds it has been
   * behind.
   */
  behind: number | null
  behindMs: number | null
  machine: MachineStatus | null
  /** The suspicious behaviour of signers that the peer has observed. */
  suspicion: Suspicion[]
  /** The state of the peer's sinks; empty if the peer does not respond. */
  sinks: SinkStatus[]
  /** How much of each limit the node has used; null if it does not report limits. */
  limits: LimitUsage[] | null
}

/** A cluster, as `cluster status --json` prints it. */
export interface ClusterStatus {
  cluster: string
  id: string
  epoch: number
  /** The head of the last closed epoch, if a majority of the signers report the same one. */
  head: string | null
  /** The same for the full head, from which an audit can start. */
  fullHead?: string | null
  /** The retention period in seconds; null if the cluster has none. */
  retentionSeconds: number | null
  /** The time bound in milliseconds; null if the cluster has none. */
  timeBoundMs: number | null
  /** How the cluster orders transactions. */
  order: OrderMode
  n: number
  quorum: number
  crashBound: number
  asyncByzantineBound: number
  syncByzantineBound: number
  /** Δ of the synchrony guard in milliseconds; 0: off. */
  deltaMs: number
  /** Null unless several signers have recently seen messages take longer than Δ. */
  slowMessages?: SlowMessages | null
  /** Whether a quorum of signers can commit. */
  ready: boolean
  /** Whether the cluster is not ready only because signers have stopped executing. */
  halted: boolean
  /** Whether the cluster is not ready only because work waits too long, or expires at once. */
  stalled: boolean
  overdue: Overdue | null
  signers: SignerStatus[]
  /** The number of current signers without a known address, as when they were admitted but never started. */
  unstarted: number
  /** Their names. */
  unstartedNames?: string[]
  /** Signers whose processes exited without being stopped by a command. */
  ended: number[]
  peers: PeerStatus[]
  /**
   * If honest signers have executed the same batches in different orders, the signers of each
   * order; otherwise empty.
   */
  orders: number[][]
  /**
   * The state machine's name, and whether the state machines of all nodes agree. Built-in state
   * machines are not compared.
   */
  machine: { name: string } & Agreement
  /** The commands that cancel the upgrade at which the signers have halted, if they have. */
  cancelCommands?: string[]
  /** The injected network faults. */
  network: NetworkState
  /** The limits that nodes are about to reach. */
  limitWarnings: NodeLimitWarning[]
}

/**
 * The digests in a status. `incremental` omits the `orderDigest` if all nodes can be compared
 * without it, because its cost can grow with the number of keys.
 */
type DigestChoice = 'none' | 'incremental' | 'all'

export interface StatusOptions {
  digests?: DigestChoice
  client?: Client
  /** Receives each signer's own status. */
  onReport?: (signer: number, status: Brief<SignerStatusResponse>) => void
}

/**
 * Returns the status of a cluster. A caller that polls can pass its own `client`. Throws
 * `NOT_FOUND` for an unknown cluster, and an error for a damaged file.
 */
export async function clusterStatus(
  folder: ClusterFolder,
  { client, ...options }: StatusOptions = {},
): Promise<ClusterStatus> {
  const record = folder.read()
  if (client) return collectStatus(client, folder, record, options)
  const own = new Client({ clusterFile: folder.file })
  try {
    return await collectStatus(own, folder, record, options)
  } finally {
    own.close()
  }
}

/** Returns the manifest indexes of the signers that a signer says it has muted. It may lie. */
function mutedIn(backstop: BackstopStatus | undefined): number[] {
  const ignored = Array.isArray(backstop?.ignored) ? backstop.ignored.slice(0, LIMITS.signers) : []
  return [...new Set(ignored.flatMap((entry) => (entry?.reason === 'order' ? entry.signer : [])))]
}

async function collectStatus(
  client: Client,
  folder: ClusterFolder,
  record: ClusterRecord,
  { digests = 'all', onReport }: StatusOptions,
): Promise<ClusterStatus> {
  const seen = await processesOf(folder)
  const unseen = await findUnseenNodes(folder, seen)
  const running = new Map(seen.map(({ name, pid }) => [name, pid]))
  const isRemote = isRemoteCluster(record)
  const peerResponses = Promise.all(
    record.peers.map((peer) =>
      statusOfPeer(client, record, peer, running.get(peerProcessName(peer)) ?? null, unseen.peers.includes(peer.index)),
    ),
  )
  const clocks: { epoch: number; clock: ClockStatus }[] = []
  const roundTrips: RoundTripReport[] = []
  const injected: { index: number; epoch: number; faults: readonly LinkFault[] }[] = []
  const reported = await Promise.all(
    record.signers.map(async (signer): Promise<Omit<SignerStatus, 'seat' | 'clockSkewMs'>> => {
      const pid = running.get(processName(signer.index, record)) ?? null
      const paused = pid !== null && (await isPaused(pid))
      const runs = pid !== null || isRemote || unseen.signers.includes(signer.index)
      const { status, health, unreachable = null } = !runs || paused ? {} : await querySigner(client, signer)
      if (status) onReport?.(signer.index, status)
      if (status)
        injected.push({
          index: signer.index,
          epoch: status.epoch,
          faults: status.faults.slice(0, record.signers.length),
        })
      if (status?.clock) clocks.push({ epoch: status.epoch, clock: status.clock })
      if (signer.evictedIn === null) roundTrips.push({ index: signer.index, slowRoundTripMs: status?.slowRoundTripMs })
      return {
        index: signer.index,
        name: signer.name,
        publicKey: toHex(signer.publicKey),
        url: signer.url,
        // The process may still run other signers without the evicted one.
        pid: signer.evictedIn !== null && !status ? null : pid,
        state: health ?? stateOf(runs, paused, status, signer.evictedIn !== null),
        knowsToken: health === undefined,
        unreachable,
        linkProblems: status?.linkProblems ?? [],
        ...softwareOf(status),
        epoch: status?.epoch ?? null,
        evictedIn: signer.evictedIn,
        returning: status?.returning ?? null,
        oldestWait: status?.oldestWait ?? null,
        overdueBatch: status?.awaitedBatch ?? null,
        ignoring: mutedIn(status?.backstop),
        haltedPeers: readHaltedPeers(status?.haltedPeers),
        lie: attackOf(signer.index, record)?.strategy ?? null,
        knowsClusterTime: status?.clock?.confirmed ?? null,
        executed: status?.executed ?? null,
        head: parseHead(status?.head) ? String(status?.head) : null,
        fullHead: parseHead(status?.fullHead)?.pastDigest ? String(status?.fullHead) : null,
        // The API of a remote signer always needs a token, whatever it claims.
        hasOpenReads: !isRemote && status?.hasOpenReads === true,
        sinks: status?.sinks ?? [],
        ...NO_DIGESTS,
        machine: status?.machine ?? null,
        limits: readLimits(status?.limits),
      }
    }),
  )
  const manifest = await currentManifest(client, record, folder.manifest(record), reported)
  const { n, quorum, crashBound, asyncByzantineBound, syncByzantineBound, deltaMs, machine } = manifest
  const manifestIndexes = new Map(
    manifest.signers.map(({ publicKey }, manifestIndex) => [toHex(publicKey), manifestIndex]),
  )
  const indexes = new Map(reported.map(({ index, publicKey }) => [manifestIndexes.get(publicKey), index]))
  // The measurements of another epoch may refer to other signer indexes.
  const measured = clocks.flatMap(({ epoch, clock }) => (epoch === manifest.epoch ? clock : []))
  // Only a test cluster has injected faults, so elsewhere a signer that reports some is lying.
  const applied = new Map(
    injected
      .filter(({ epoch }) => manifest.test && epoch === manifest.epoch)
      .map(({ index, faults }) => [
        index,
        faults.flatMap((fault) => {
          const signer = indexes.get(fault.signer)
          return signer === undefined ? [] : { ...fault, signer }
        }),
      ]),
  )
  const briefSigners = reported.map((signer): SignerStatus => {
    const { returning, publicKey, overdueBatch } = signer
    const awaits = returning?.awaits.flatMap((manifestIndex) => indexes.get(manifestIndex) ?? []) ?? []
    // A signer that cannot link may still be in an earlier epoch, with other indexes.
    const known = signer.epoch === manifest.epoch ? indexes : indexesIn(folder, record, signer.epoch)
    const linkProblems = readLinkProblems(signer.linkProblems, known)
    return {
      ...signer,
      linkProblems,
      ignoring: signer.ignoring?.flatMap((manifestIndex) => known.get(manifestIndex) ?? []) ?? [],
      seat: manifestIndexes.get(publicKey) ?? null,
      clockSkewMs: medianSkewMs(measured, manifestIndexes.get(publicKey) ?? -1),
      overdueBatch: overdueBatch && isLongWait(manifest, overdueBatch) ? overdueBatch : null,
      returning: returning && { ...returning, awaits },
    }
  })
  const count = (...states: SignerState[]) => briefSigners.filter(({ state }) => states.includes(state)).length
  // A diverged signer votes, so the cluster commits as long as another signer accepts transactions.
  const hasQuorum = count('ready') > 0 && count('ready', 'diverged') >= quorum
  const { overdue, isConfirmed } = findOverdue(manifest, briefSigners)
  const isStalled = isConfirmed || expiresNewTransactions(manifest, briefSigners)
  const halted = !hasQuorum && count('halted') > 0 && count('ready', 'halted', 'diverged') >= quorum
  const bounds = { n, quorum, crashBound, asyncByzantineBound, syncByzantineBound, deltaMs }
  const briefPeers = (await peerResponses).map((peer) => ({
    ...peer,
    linkProblems: readLinkProblems(peer.linkProblems, indexes),
  }))
  const brief = { signers: briefSigners, peers: briefPeers }
  const { signers, peers } = digests === 'none' ? brief : await withDigests(client, brief, digests === 'incremental')
  const agreement = await agreementIn(client, machine, signers, peers)
  const cancelCommands = await findCancelCommands(folder, record, signers)
  return {
    cluster: record.name,
    id: record.id,
    epoch: manifest.epoch,
    head: findMajorityHead(manifest, signers),
    fullHead: findMajorityHead(
      manifest,
      signers.map(({ seat, fullHead = null }) => ({ seat, head: fullHead })),
    ),
    retentionSeconds: manifest.retentionSeconds ?? null,
    timeBoundMs: manifest.timeBoundMs ?? null,
    order: orderModeOf(manifest),
    ...bounds,
    slowMessages: findSlowMessages(roundTrips, deltaMs),
    ready: hasQuorum && !isStalled,
    halted,
    stalled: hasQuorum && isStalled,
    overdue: await withExecution(overdue, manifest, signers, (txId, from) =>
      client.show(txId, { from, timeoutMs: STATUS_TIMEOUT_MS }),
    ),
    signers,
    unstarted: n - signers.filter(({ seat: manifestIndex }) => manifestIndex !== null).length,
    unstartedNames: manifest.signers.flatMap(({ name }, seat) => (indexes.has(seat) ? [] : name)),
    ended: record.signers.flatMap(({ index, pid }) =>
      pid !== null && signers[index]?.state === 'down' ? [index] : [],
    ),
    peers,
    // A signer that is still verifying its log after a restart may yet roll back its order.
    orders: findDivergentOrders(
      signers.filter(({ lie: strategy, state }) => strategy === null && state !== 'compares'),
      !isMachineFile(machine),
    ),
    machine: { name: machine, ...agreement },
    ...(cancelCommands.length > 0 && { cancelCommands }),
    network: networkOf(folder, applied),
    limitWarnings: findLimitWarnings(signers, peers, Date.now()),
  }
}

/** Maps the indexes of an epoch's manifest to the cluster's; empty if the epoch is unknown. */
function indexesIn(folder: ClusterFolder, record: ClusterRecord, epoch: number | null): Map<number, number> {
  if (epoch === null) return new Map()
  try {
    const manifest = folder.manifest(record, epoch)
    if (manifest.epoch !== epoch) return new Map()
    const manifestIndexes = record.signers.map(
      ({ index, publicKey }) => [signerIndexOf(manifest, publicKey), index] as const,
    )
    return new Map(manifestIndexes.filter(([manifestIndex]) => manifestIndex >= 0))
  } catch (error) {
    if (error instanceof MusigError) return new Map()
    throw error
  }
}

/** Fetches a signer's status, or only its health if the signer rejects the token. */
async function querySigner(
  client: Client,
  signer: SignerRecord,
): Promise<{ status?: Brief<SignerStatusResponse>; health?: Health | undefined; unreachable?: string }> {
  const requestOptions = { from: signer.index, timeoutMs: STATUS_TIMEOUT_MS }
  try {
    const status = await readSignerStatus(client, requestOptions)
    return status.publicKey === toHex(signer.publicKey) ? { status } : { unreachable: 'another node responds there' }
  } catch (error) {
    if (!(error instanceof Unauthorized)) return { unreachable: reasonOfFailure(error) }
    return { health: await readHealth(client, requestOptions).catch(() => undefined) }
  }
}

/**
 * Returns the manifest in the cluster's folder, or a later one that most signers report. A
 * reconfiguration may have been committed after its command exited.
 */
async function currentManifest(
  client: Client,
  record: ClusterRecord,
  known: Manifest,
  signers: readonly Pick<SignerStatus, 'epoch'>[],
): Promise<Manifest> {
  if (signers.every(({ epoch }) => (epoch ?? 0) <= known.epoch)) return known
  const { manifest } = await pollCluster(client, record, known)
  return manifest && manifest.epoch > known.epoch ? manifest : known
}

async function statusOfPeer(
  client: Client,
  record: ClusterRecord,
  peer: PeerRecord,
  pid: number | null,
  isUnseen: boolean,
): Promise<PeerStatus> {
  const runs = pid !== null || isUnseen
  const { index, name, url, confirm } = peer
  const paused = pid !== null && (await isPaused(pid))
  let unreachable: string | null = null
  const failed = (error: unknown) => {
    unreachable = reasonOfFailure(error)
  }
  const status = !runs || paused ? undefined : await peerStatusOf(client, record, peer, failed)
  return {
    ...{ index, name, url, pid, confirm },
    key: status?.key ?? null,
    state: !runs ? 'down' : paused ? 'paused' : (status?.health ?? 'silent'),
    ...softwareOf(status),
    executed: status?.executed ?? null,
    behind: status?.behind ?? null,
    behindMs: status?.behindMs ?? null,
    ...NO_DIGESTS,
    machine: status?.machine ?? null,
    unreachable,
    linkProblems: status?.linkProblems ?? [],
    suspicion: status?.suspicion ?? [],
    sinks: status?.sinks ?? [],
    limits: readLimits(status?.limits),
  }
}

/** Compares the state machines of the nodes that respond. */
async function agreementIn(
  client: Client,
  machine: string,
  signers: readonly SignerStatus[],
  peers: readonly PeerStatus[],
): Promise<Agreement> {
  if (!isMachineFile(machine)) return compareMachines([])
  const nodes: ComparedNode[] = [
    // Evicted signers must not outvote the current ones.
    ...signers.flatMap(({ index, machineDigest, state }) =>
      machineDigest === null || state === 'evicted' ? [] : [{ signer: index }],
    ),
    ...peers.flatMap(({ index, machineDigest }) => (machineDigest === null ? [] : [{ peer: index }])),
  ]
  const histories = await Promise.all(
    nodes.map(async (node) => {
      // A node that has exited in the meantime is not compared.
      const history = await readMachineHistory(client, { from: 'signer' in node ? node.signer : node }).catch(
        () => undefined,
      )
      return history ? [{ node, history }] : []
    }),
  )
  return compareMachines(histories.flat())
}

function stateOf(
  runs: boolean,
  paused: boolean,
  status: Brief<SignerStatusResponse> | undefined,
  isEvicted: boolean,
): SignerState {
  // An evicted signer no longer belongs to the cluster, whether or not it is running.
  if (isEvicted) return 'evicted'
  if (!runs) return 'down'
  if (paused) return 'paused'
  if (!status) return 'silent'
  if (status.health !== 'no quorum') return status.health
  return status.faults.some(({ cut }) => cut) ? 'partitioned' : 'no quorum'
}
