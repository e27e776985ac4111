/**
 * Kills, pauses, resumes and restarts individual signers and peers of a local cluster. A signer
 * that shares a process is first moved to its own process. Only colluding Byzantine signers stay in
 * one process.
 */
import { MusigError } from '../../../base/errors.js'
import type { NodeRef } from '../../../client/client.js'
import {
  type ClusterFolder,
  type ClusterRecord,
  clusterFlagSuffix,
  nodeArgument,
  nodeName,
  nodeRecord,
  type PeerRecord,
  type SignerRecord,
} from '../cluster-folder.js'
import { withLockedCluster } from '../cluster-lock.js'
import {
  type ClusterProcess,
  isPaused,
  killProcesses,
  processesOf,
  type StartedProcess,
  setPaused,
  stopProcesses,
} from '../process-control.js'
import { awaitReady } from './await-ready.js'
import { logOf, processName, withChangedAttack } from './configure-byzantine-signers.js'
import { withAttackSeeds, writeAddresses } from './create-cluster.js'
import { sendFaults } from './inject-network-faults.js'
import { awaitPeersCaughtUp, launchPeers, peerProcessName } from './launch-peers.js'
import { type AcceptedLoss, abortStart, launch, processGroups, withPortInUse } from './launch-signers.js'
import { stopIsolatedSigners } from './move-signer-to-own-process.js'

/** A signal for work that must not be interrupted. */
const NEVER_ABORTED = new AbortController().signal

/** A process that was killed or restarted, with all its signers and peers. */
export interface Affected {
  cluster: string
  /** All signers of the process. */
  signers: number[]
  peers: number[]
  /** The id of the killed process; null if no process was running. */
  pid: number | null
}

/** Killed or restarted processes. `pids`: all killed processes, if there are several. */
export interface Killed extends Affected {
  pids?: number[]
}

/** Paused or resumed processes. */
export interface PauseResult {
  cluster: string
  /** The nodes that the user named: signers by number, peers as `peer:0`. */
  asked: (number | string)[]
  /** All signers in the affected processes. */
  signers: number[]
  peers: number[]
  pids: number[]
}

/** Options that apply to the restart of a single signer. */
export interface RestartOptions {
  /** Lets the signer recover and sign again although it has lost records. */
  acceptsLoss?: boolean
  /** With `acceptsLoss`: lets the signer sign again before the epoch has ended. */
  acceptsForkRisk?: boolean | undefined
  /** The signer's attack strategy from now on; `none` makes the signer honest. */
  lie?: string | undefined
  /** Receives the progress of signers that take a while to catch up. */
  onCatchingUp?: (line: string) => void
}

/** The process that a signer or peer belongs to, whether or not it is running. */
interface NodeProcess {
  node: NodeRef
  name: string
  signers: SignerRecord[]
  peers: PeerRecord[]
  /** The running processes with this name. */
  running: ClusterProcess[]
}

/**
 * Kills the processes of signers and peers. Kills nothing if one of the nodes is not running.
 * Throws `NOT_FOUND`, `BAD_INPUT`, or a start error if moving a signer to its own process fails.
 */
export function killNodes(
  home: string,
  cluster: string,
  nodes: readonly NodeRef[],
  signal: AbortSignal = NEVER_ABORTED,
): Promise<Killed> {
  return withLockedCluster(home, cluster, async (folder, record) => {
    await isolateSigners(folder, record, nodes, signal)
    const found = await findAll(folder, record, nodes)
    const pids = [...new Set(found.map((one) => requireRunning(one, cluster).pid))]
    await killProcesses(
      folder,
      found.flatMap(({ running }) => running),
    )
    for (const each of found.flatMap(({ signers, peers }) => [...signers, ...peers])) each.pid = null
    await folder.write(record)
    return { cluster, ...indicesOf(found), pid: pids[0] ?? null, ...(pids.length > 1 && { pids }) }
  })
}

/**
 * Pauses signers and peers. Pauses nothing if one of the nodes is not running. Throws `NOT_FOUND`,
 * `BAD_INPUT`, or a start error if moving a signer to its own process fails.
 */
export function pauseNodes(
  home: string,
  cluster: string,
  nodes: readonly NodeRef[],
  signal: AbortSignal = NEVER_ABORTED,
): Promise<PauseResult> {
  return withLockedCluster(home, cluster, async (folder, record) => {
    await isolateSigners(folder, record, nodes, signal)
    const found = await findAll(folder, record, nodes)
    return applyPause(cluster, found, true)
  })
}

/**
 * Resumes paused signers and peers. Resumes nothing if one of the nodes is not paused. Throws
 * `NOT_FOUND` or `BAD_INPUT`.
 */
export function resumeNodes(home: string, cluster: string, nodes: readonly NodeRef[]): Promise<PauseResult> {
  return withLockedCluster(home, cluster, async (folder, record) => {
    const found = await findAll(folder, record, nodes)
    for (const one of found)
      if (!(await isPaused(requireRunning(one, cluster).pid)))
        throw new MusigError('BAD_INPUT', `${nodeName(one.node)} is not paused; there is nothing to resume`)
    const resumed = await applyPause(cluster, found, false)
    // The injected network faults may have changed during the pause.
    await sendFaults(folder, record, [...new Set(found.flatMap(({ signers }) => signers))])
    return resumed
  })
}

async function applyPause(cluster: string, found: readonly NodeProcess[], paused: boolean): Promise<PauseResult> {
  const running = [...new Map(found.flatMap((one) => one.running).map((process) => [process.pid, process])).values()]
  await setPaused(running, paused)
  return {
    cluster,
    asked: found.map(({ node }) => nodeArgument(node)),
    ...indicesOf(found),
    pids: running.map(({ pid }) => pid),
  }
}

/**
 * Stops the named nodes if they are running, starts them together, and waits until they are ready.
 * Throws `NOT_FOUND`, `BAD_INPUT`, `StartFailed`, or `BUSY` if a port is in use.
 */
export function restartNodes(
  home: string,
  cluster: string,
  nodes: readonly NodeRef[],
  signal: AbortSignal,
  { acceptsLoss = false, acceptsForkRisk = false, lie: strategy, onCatchingUp }: RestartOptions = {},
): Promise<Killed> {
  return withLockedCluster(home, cluster, async (folder, record) => {
    for (const node of nodes) checkNotEvicted(record, node)
    const accepting = acceptsLoss ? { signer: signerAcceptingLoss(nodes), acceptsForkRisk } : undefined
    if (strategy !== undefined)
      record.liars = withAttackSeeds(withChangedAttack(requireSingleSigner(nodes), strategy, record), undefined)
    const before = await findAll(folder, record, nodes)
    await stopInSharedProcess(folder, record, before)
    const found = [...new Map((await findAll(folder, record, nodes)).map((one) => [one.name, one])).values()]
    await stopProcesses(
      folder,
      found.flatMap(({ running }) => running),
    )
    const groups = [found.filter(({ signers }) => signers.length > 0), found.filter(({ peers }) => peers.length > 0)]
    try {
      for (const group of groups)
        if (group.length > 0) await start(folder, record, group, signal, accepting, onCatchingUp)
    } catch (error) {
      if (!signal.aborted) throw error
      const again = `musig cluster restart ${nodes.map(nodeArgument).join(' ')}${clusterFlagSuffix(cluster)}`
      const who = nodes.map(nodeName).join(', ')
      throw new MusigError(
        'TIMED_OUT',
        `${who} ${nodes.length === 1 ? 'is' : 'are'} down; start again with: ${again}`,
        { cause: error },
      )
    }
    const pids = [...new Set(before.flatMap(({ running }) => running.map(({ pid }) => pid)))]
    return { cluster, ...indicesOf(found), pid: pids[0] ?? null, ...(pids.length > 1 && { pids }) }
  })
}

/**
 * Returns the signer that `--byzantine` applies to. Throws `BAD_INPUT` unless exactly one signer is
 * named.
 */
function requireSingleSigner([node, ...others]: readonly NodeRef[]): number {
  if (typeof node === 'number' && others.length === 0) return node
  throw new MusigError('BAD_INPUT', '--byzantine applies to one signer at a time: name exactly one signer')
}

/**
 * Returns the signer that `--accept-lost-history` applies to. Throws `BAD_INPUT` unless exactly one
 * signer is named.
 */
function signerAcceptingLoss([node, ...others]: readonly NodeRef[]): number {
  if (others.length > 0)
    throw new MusigError('BAD_INPUT', '--accept-lost-history applies to one signer at a time: name exactly one signer')
  if (typeof node !== 'number') throw new MusigError('BAD_INPUT', 'a peer signs nothing: it has no history to lose')
  return node
}

/**
 * Starts stopped signers or peers and waits until they are ready. `accepting` is the signer that
 * may recover and sign again although it has lost records.
 */
async function start(
  folder: ClusterFolder,
  record: ClusterRecord,
  found: readonly NodeProcess[],
  signal: AbortSignal,
  accepting?: AcceptedLoss,
  onCatchingUp?: RestartOptions['onCatchingUp'],
): Promise<void> {
  const started: StartedProcess[] = []
  const signers = found.flatMap((one) => one.signers)
  const peers = found.flatMap((one) => one.peers)
  try {
    signal.throwIfAborted()
    const [blocked] = await withPortInUse([...signers, ...peers])
    if (blocked)
      throw new MusigError(
        'BUSY',
        `${blocked.url} of ${blocked.name} is in use by another process; free it and try again`,
      )
    await writeAddresses(folder, record)
    if (signers.length > 0) {
      await launch(
        folder,
        record,
        found.map(({ name }) => name),
        started,
        accepting,
      )
      await awaitReady(folder, record, {
        started,
        quorum: folder.manifest(record).quorum,
        signal,
        onProgress: () => {},
        onCatchingUp,
      })
      if (record.epochs.length > 0) await sendFaults(folder, record, signers)
    } else {
      await launchPeers(folder, record, peers, started)
      await awaitPeersCaughtUp(folder, record, { started, signal, onProgress: () => {} })
    }
  } catch (error) {
    await abortStart(folder, record, started)
    throw error
  }
}

/**
 * Moves the named signers out of shared processes, so that a fault affects only them. Throws
 * `BAD_INPUT` if a named node is not running, and the errors of `start`.
 */
async function isolateSigners(
  folder: ClusterFolder,
  record: ClusterRecord,
  nodes: readonly NodeRef[],
  signal: AbortSignal,
): Promise<void> {
  const found = await findAll(folder, record, nodes)
  for (const one of found) {
    requireRunning(one, record.name)
    // An evicted signer cannot be moved, so a fault would also affect the other signers in its
    // process.
    if (one.signers.length > 0) checkNotEvicted(record, one.node)
  }
  const moved = await stopInSharedProcess(folder, record, found)
  // The start is not interrupted, because the user did not ask for any signer to be down.
  if (moved.length > 0) await start(folder, record, await findAll(folder, record, moved), NEVER_ABORTED)
  signal.throwIfAborted()
}

/**
 * Records which of the signers get their own process, and stops them in the shared process. Returns
 * their indexes.
 */
async function stopInSharedProcess(
  folder: ClusterFolder,
  record: ClusterRecord,
  found: readonly NodeProcess[],
): Promise<number[]> {
  const moved = found.flatMap(({ node, signers, running }) => {
    const isShared = typeof node === 'number' && signers.length > 1 && running.length > 0
    return isShared && processName(node, { ...record, apart: [node] }) === String(node) ? [node] : []
  })
  if (moved.length === 0) return moved
  record.apart.push(...moved)
  for (const node of moved) nodeRecord(record, node).log = logOf(node, record)
  await folder.write(record)
  await stopIsolatedSigners(folder, record)
  return moved
}

/** Throws `BAD_INPUT` if the signer was evicted. */
function checkNotEvicted(record: ClusterRecord, node: NodeRef): void {
  const evictedIn = typeof node === 'number' ? nodeRecord(record, node).evictedIn : null
  if (evictedIn !== null)
    throw new MusigError('BAD_INPUT', `${nodeName(node)} was evicted in epoch ${evictedIn} and no longer participates`)
}

async function findAll(
  folder: ClusterFolder,
  record: ClusterRecord,
  nodes: readonly NodeRef[],
): Promise<NodeProcess[]> {
  return Promise.all(nodes.map((node) => find(folder, record, node)))
}

async function find(folder: ClusterFolder, record: ClusterRecord, node: NodeRef): Promise<NodeProcess> {
  const running = await processesOf(folder)
  if (typeof node !== 'number') {
    const peer = nodeRecord(record, node)
    const name = peerProcessName(peer)
    return { node, name, signers: [], peers: [peer], running: running.filter((process) => process.name === name) }
  }
  const name = processName(nodeRecord(record, node).index, record)
  return {
    node,
    name,
    signers: processGroups(record).get(name) ?? [],
    peers: [],
    running: running.filter((process) => process.name === name),
  }
}

function requireRunning({ node, running: [first] }: NodeProcess, cluster: string): ClusterProcess {
  if (!first)
    throw new MusigError(
      'BAD_INPUT',
      `${nodeName(node)} does not run; start it with: musig cluster restart ${nodeArgument(node)}${clusterFlagSuffix(cluster)}`,
    )
  return first
}

function indicesOf(found: readonly NodeProcess[]): { signers: number[]; peers: number[] } {
  const ascending = (records: readonly { index: number }[]) =>
    [...new Set(records.map(({ index }) => index))].sort((a, b) => a - b)
  return {
    signers: ascending(found.flatMap(({ signers }) => signers)),
    peers: ascending(found.flatMap(({ peers }) => peers)),
  }
}
