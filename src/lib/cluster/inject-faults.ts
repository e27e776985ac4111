/**
 * Kills, pauses, resumes and restarts single signers and peers of a cluster. A signer that shares a
 * process with others first gets its own. Only liars that work together stay in one process.
 */
import { MusigError } from '../base/errors.js'
import type { Member } from '../node/client/client.js'
import {
  atCluster,
  type ClusterFolder,
  type ClusterRecord,
  memberName,
  memberRecord,
  type PeerRecord,
  type SignerRecord,
  typedName,
} from './cluster-folder.js'
import { seededLiars, writeAddresses } from './create.js'
import { abandon, launch, portless, processGroups } from './launch.js'
import { awaitLevel, launchPeers, peerProcessName } from './launch-peers.js'
import { logOf, otherLiars, processName } from './liars.js'
import { changeCluster } from './lock.js'
import { tellFaults } from './network.js'
import { moveOut } from './own-process.js'
import {
  type ClusterProcess,
  isPaused,
  killProcesses,
  processesOf,
  type StartedProcess,
  setPaused,
  stopProcesses,
} from './processes.js'
import { awaitReady } from './ready.js'

/** For work that is not interrupted. */
const UNENDING = new AbortController().signal

/** A process that was killed or restarted, with all its signers and peers. */
export interface Affected {
  cluster: string
  /** All signers of the process. */
  signers: number[]
  peers: number[]
  /** The process that was killed; null if none ran. */
  pid: number | null
}

/** Killed or restarted processes. `pids`: all killed processes, if there are several. */
export interface Killed extends Affected {
  pids?: number[]
}

/** Paused or resumed processes. */
export interface Pausing {
  cluster: string
  /** The members that the user named: signers by number, peers as `peer:0`. */
  asked: (number | string)[]
  /** All signers of their processes. */
  signers: number[]
  peers: number[]
  pids: number[]
}

/** What else a restart may change, for a single signer. */
export interface RestartChoices {
  /** It continues although some of its records are lost. */
  acceptsLoss?: boolean
  /** The lie that it tells from now on; `none`: it is honest. */
  lie?: string | undefined
}

/** The process of a signer or peer, whether it runs or not. */
interface Found {
  member: Member
  name: string
  signers: SignerRecord[]
  peers: PeerRecord[]
  /** The running processes with this name. */
  running: ClusterProcess[]
}

/**
 * Kills the processes of signers and peers; none of them if one does not run. Errors: `NOT_FOUND`,
 * `BAD_INPUT`, and those of a start if a signer shared its process.
 */
export function killMembers(
  home: string,
  cluster: string,
  members: readonly Member[],
  signal: AbortSignal = UNENDING,
): Promise<Killed> {
  return changeCluster(home, cluster, async (folder, record) => {
    await separate(folder, record, members, signal)
    const found = await findAll(folder, record, members)
    const pids = [...new Set(found.map((one) => mustRun(one, cluster).pid))]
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
 * Pauses signers and peers; none of them if one does not run. Errors: `NOT_FOUND`, `BAD_INPUT`, and
 * those of a start if a signer shared its process.
 */
export function pauseMembers(
  home: string,
  cluster: string,
  members: readonly Member[],
  signal: AbortSignal = UNENDING,
): Promise<Pausing> {
  return changeCluster(home, cluster, async (folder, record) => {
    await separate(folder, record, members, signal)
    const found = await findAll(folder, record, members)
    return pausing(cluster, found, true)
  })
}

/**
 * Resumes paused signers and peers; none of them if one is not paused. Errors: `NOT_FOUND`,
 * `BAD_INPUT`.
 */
export function resumeMembers(home: string, cluster: string, members: readonly Member[]): Promise<Pausing> {
  return changeCluster(home, cluster, async (folder, record) => {
    const found = await findAll(folder, record, members)
    for (const one of found)
      if (!(await isPaused(mustRun(one, cluster).pid)))
        throw new MusigError('BAD_INPUT', `${memberName(one.member)} is not paused; there is nothing to resume`)
    const resumed = await pausing(cluster, found, false)
    // The faults of the network may have changed during the pause.
    await tellFaults(folder, record, [...new Set(found.flatMap(({ signers }) => signers))])
    return resumed
  })
}

async function pausing(cluster: string, found: readonly Found[], paused: boolean): Promise<Pausing> {
  const running = [...new Map(found.flatMap((one) => one.running).map((process) => [process.pid, process])).values()]
  await setPaused(running, paused)
  return {
    cluster,
    asked: found.map(({ member }) => typedName(member)),
    ...indicesOf(found),
    pids: running.map(({ pid }) => pid),
  }
}

/**
 * Stops signers and peers that run, starts all of them at once and waits until they are ready.
 * Errors: `NOT_FOUND`, `BAD_INPUT`, `BUSY` (a port), `StartFailed`.
 */
export function restartMembers(
  home: string,
  cluster: string,
  members: readonly Member[],
  signal: AbortSignal,
  { acceptsLoss = false, lie }: RestartChoices = {},
): Promise<Killed> {
  return changeCluster(home, cluster, async (folder, record) => {
    for (const member of members) checkSeated(record, member)
    const accepting = acceptsLoss ? accepted(members) : undefined
    if (lie !== undefined) record.liars = seededLiars(otherLiars(only(members), lie, record), undefined)
    const before = await findAll(folder, record, members)
    await setApart(folder, record, before)
    const found = [...new Map((await findAll(folder, record, members)).map((one) => [one.name, one])).values()]
    await stopProcesses(
      folder,
      found.flatMap(({ running }) => running),
    )
    const groups = [found.filter(({ signers }) => signers.length > 0), found.filter(({ peers }) => peers.length > 0)]
    try {
      for (const group of groups) if (group.length > 0) await start(folder, record, group, signal, accepting)
    } catch (error) {
      if (!signal.aborted) throw error
      const again = `musig cluster restart ${members.map(typedName).join(' ')}${atCluster(cluster)}`
      const who = members.map(memberName).join(', ')
      throw new MusigError(
        'TIMED_OUT',
        `${who} ${members.length === 1 ? 'is' : 'are'} down; start again with: ${again}`,
        { cause: error },
      )
    }
    const pids = [...new Set(before.flatMap(({ running }) => running.map(({ pid }) => pid)))]
    return { cluster, ...indicesOf(found), pid: pids[0] ?? null, ...(pids.length > 1 && { pids }) }
  })
}

/** The single signer that is to lie. Errors: `BAD_INPUT`. */
function only([member, ...others]: readonly Member[]): number {
  if (typeof member === 'number' && others.length === 0) return member
  throw new MusigError('BAD_INPUT', 'one signer at a time is told to lie: name that one alone')
}

/** The single signer whose loss of records is accepted. Errors: `BAD_INPUT`. */
function accepted([member, ...others]: readonly Member[]): number {
  if (others.length > 0)
    throw new MusigError('BAD_INPUT', 'the loss of one signer is accepted at a time: name that one alone')
  if (typeof member !== 'number') throw new MusigError('BAD_INPUT', 'a peer signs nothing: it has no history to lose')
  return member
}

/**
 * Starts signers and peers whose processes do not run, and waits until they are ready. `accepting`:
 * the signer that continues although some of its records are lost.
 */
async function start(
  folder: ClusterFolder,
  record: ClusterRecord,
  found: readonly Found[],
  signal: AbortSignal,
  accepting?: number,
): Promise<void> {
  const started: StartedProcess[] = []
  const signers = found.flatMap((one) => one.signers)
  const peers = found.flatMap((one) => one.peers)
  try {
    signal.throwIfAborted()
    const [blocked] = await portless([...signers, ...peers])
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
      await awaitReady(folder, record, { started, quorum: folder.manifest(record).quorum, signal, told: () => {} })
      if (record.epochs.length > 0) await tellFaults(folder, record, signers)
    } else {
      await launchPeers(folder, record, peers, started)
      await awaitLevel(folder, record, { started, signal, told: () => {} })
    }
  } catch (error) {
    await abandon(folder, record, started)
    throw error
  }
}

/**
 * Moves signers that share a process into their own ones, so that faults affect them alone. Errors:
 * `BAD_INPUT` if one of those named does not run; those of the start.
 */
async function separate(
  folder: ClusterFolder,
  record: ClusterRecord,
  members: readonly Member[],
  signal: AbortSignal,
): Promise<void> {
  const found = await findAll(folder, record, members)
  for (const one of found) {
    mustRun(one, record.name)
    // An evicted signer keeps its process, so a fault would affect the others there.
    if (one.signers.length > 0) checkSeated(record, one.member)
  }
  const moved = await setApart(folder, record, found)
  // The start is not interrupted, because the user did not ask for any signer to be down.
  if (moved.length > 0) await start(folder, record, await findAll(folder, record, moved), UNENDING)
  signal.throwIfAborted()
}

/** Records which of them will have their own process, and stops them in the shared one. */
async function setApart(folder: ClusterFolder, record: ClusterRecord, found: readonly Found[]): Promise<number[]> {
  const moved = found.flatMap(({ member, signers, running }) => {
    const isShared = typeof member === 'number' && signers.length > 1 && running.length > 0
    return isShared && processName(member, { ...record, apart: [member] }) === String(member) ? [member] : []
  })
  if (moved.length === 0) return moved
  record.apart.push(...moved)
  for (const member of moved) memberRecord(record, member).log = logOf(member, record)
  await folder.write(record)
  await moveOut(folder, record)
  return moved
}

/** Errors: `BAD_INPUT` if the signer was evicted. */
function checkSeated(record: ClusterRecord, member: Member): void {
  const evictedIn = typeof member === 'number' ? memberRecord(record, member).evictedIn : null
  if (evictedIn !== null)
    throw new MusigError(
      'BAD_INPUT',
      `${memberName(member)} was evicted in epoch ${evictedIn} and takes no part any more`,
    )
}

async function findAll(folder: ClusterFolder, record: ClusterRecord, members: readonly Member[]): Promise<Found[]> {
  return Promise.all(members.map((member) => find(folder, record, member)))
}

async function find(folder: ClusterFolder, record: ClusterRecord, member: Member): Promise<Found> {
  const running = await processesOf(folder)
  if (typeof member !== 'number') {
    const peer = memberRecord(record, member)
    const name = peerProcessName(peer)
    return { member, name, signers: [], peers: [peer], running: running.filter((process) => process.name === name) }
  }
  const name = processName(memberRecord(record, member).index, record)
  return {
    member,
    name,
    signers: processGroups(record).get(name) ?? [],
    peers: [],
    running: running.filter((process) => process.name === name),
  }
}

function mustRun({ member, running: [first] }: Found, cluster: string): ClusterProcess {
  if (!first)
    throw new MusigError(
      'BAD_INPUT',
      `${memberName(member)} does not run; start it with: musig cluster restart ${typedName(member)}${atCluster(cluster)}`,
    )
  return first
}

function indicesOf(found: readonly Found[]): { signers: number[]; peers: number[] } {
  const ascending = (records: readonly { index: number }[]) =>
    [...new Set(records.map(({ index }) => index))].sort((a, b) => a - b)
  return {
    signers: ascending(found.flatMap(({ signers }) => signers)),
    peers: ascending(found.flatMap(({ peers }) => peers)),
  }
}
