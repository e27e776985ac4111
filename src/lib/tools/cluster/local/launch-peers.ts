/**
 * Starts the peers of a cluster and waits until they have caught up with its signers.
 * `launch-signers.ts` starts the signers.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { MusigError } from '../../../base/errors.js'
import type { Client } from '../../../client/client.js'
import { isPrivateFromGenesis } from '../../../node/api/access/private-nodes.js'
import type { PeerConfig } from '../../../node/peer/peer-config.js'
import type { Brief, PeerStatusResponse } from '../../../protocol/contract/status.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { type ClusterFolder, type ClusterRecord, nodeArgument, type PeerRecord } from '../cluster-folder.js'
import { type StartedProcess, unpausedProcesses } from '../process-control.js'
import { readPeerStatus } from '../validate-status-responses.js'
import {
  launchProcess,
  restoreProgress,
  STALL_MS,
  STATUS_TIMEOUT_MS,
  startFailure,
  stateSyncAllowanceMs,
  statusClientOf,
} from './launch-signers.js'

const POLL_MS = 50

/** The name of a peer's process: `peer-0`. */
export function peerProcessName({ index }: Pick<PeerRecord, 'index'>): string {
  return `peer-${index}`
}

/** Returns the records of new peers on these ports, numbered from `first`. */
export function newPeerRecords(
  ports: readonly number[],
  first: number,
  { confirm, sinks }: Pick<PeerRecord, 'confirm' | 'sinks'>,
): PeerRecord[] {
  return ports.map((port, i) => {
    const index = first + i
    const name = peerProcessName({ index })
    return {
      index,
      name,
      url: `http://127.0.0.1:${port}`,
      store: `peers/${index}`,
      log: `logs/${name}.log`,
      confirm,
      sinks,
      pid: null,
    }
  })
}

/** Throws `BAD_INPUT` if the peer settings are invalid. */
export function checkPeers(
  count: number,
  { confirm, sinks }: { confirm?: number | undefined; sinks?: readonly string[] | undefined },
  quorum: number,
): void {
  if (count > LIMITS.peers)
    throw new MusigError('BAD_INPUT', `--peers ${count}: a signer serves ${LIMITS.peers} peers at most`)
  if (count === 0 && sinks?.length)
    throw new MusigError('BAD_INPUT', '--sink applies to peers, and the cluster has none; add peers with --peers K')
  if (confirm === undefined) return
  if (count === 0)
    throw new MusigError(
      'BAD_INPUT',
      `--confirm ${confirm} applies to peers, and the cluster has none; add peers with --peers K`,
    )
  if (confirm > quorum)
    throw new MusigError(
      'BAD_INPUT',
      `--confirm ${confirm} is more than the quorum of ${quorum}, so peers could wait indefinitely; give at most ${quorum}`,
    )
}

/**
 * Starts these peers at once, adds each to `started`, and writes their process ids to the record.
 */
export async function launchPeers(
  folder: ClusterFolder,
  record: ClusterRecord,
  peers: readonly PeerRecord[],
  started: StartedProcess[],
): Promise<void> {
  const machineFiles = folder.laterMachineFiles()
  const isPrivate = record.requireToken || isPrivateFromGenesis(folder.manifest(record, 0))
  for (const peer of peers) {
    const config: PeerConfig = {
      manifest: folder.resolve(record.manifest),
      addresses: folder.resolve(record.addresses),
      store: folder.resolve(peer.store),
      api: peer.url,
      ...(isPrivate && { tokenFile: folder.resolve(record.tokenFile) }),
      machineFile: folder.machineFile() ?? null,
      ...(machineFiles.length > 0 && { machineFiles }),
      ...(record.machineWorkers !== undefined && { machineWorkers: record.machineWorkers }),
      // After evictions, more confirmations than a quorum might never arrive.
      confirm: Math.min(peer.confirm, folder.manifest(record).quorum),
      follow: null,
      // Signers cannot send pruned records to a peer.
      fromSnapshot: record.snapshotEvery > 0,
      name: String(nodeArgument({ peer: peer.index })),
      // Only the first peer sends to webhooks, because two peers would send everything twice, in
      // different orders. Each peer writes its own files and tables.
      sinks: peer.index === 0 ? peer.sinks : peer.sinks.filter((sink) => !sink.startsWith('webhook:')),
    }
    await launchProcess(folder, peerProcessName(peer), config, [peer], started)
  }
  await folder.write(record)
}

export interface CatchUpOptions {
  started: readonly StartedProcess[]
  signal: AbortSignal
  /** Called with the number of peers that have caught up. */
  onProgress: (caughtUpCount: number) => void
}

/**
 * Waits until all started peers have caught up with the signers or, if no signer is running, until
 * the peers respond. Throws `StartFailed` if a peer exits or makes no progress, and the signal's
 * reason if it aborts.
 */
export async function awaitPeersCaughtUp(
  folder: ClusterFolder,
  record: ClusterRecord,
  { started, signal, onProgress }: CatchUpOptions,
): Promise<void> {
  const names = new Map(started.map((process) => [process.name, process]))
  const waiting = new Map(
    record.peers.flatMap((peer) =>
      names.has(peerProcessName(peer)) ? [[peer, names.get(peerProcessName(peer))] as const] : [],
    ),
  )
  const total = waiting.size
  const peerNames = new Set(record.peers.map(peerProcessName))
  const hasRunningSigner = (await unpausedProcesses(folder)).some(({ name }) => !peerNames.has(name))
  const client = statusClientOf(folder, record)
  const executed = new Map<PeerRecord, number>()
  let restoring = ''
  let allowanceMs = 0
  let deadline = performance.now() + STALL_MS
  try {
    while (waiting.size > 0) {
      signal.throwIfAborted()
      const sum = [...executed.values()].reduce((all, count) => all + 1 + count, 0)
      for (const [peer, process] of waiting) {
        if (process?.ended)
          throw startFailure(folder, { peer: peer.index }, 'exited during startup', peer.log, process.logBegin)
        const status = await peerStatusOf(client, record, peer)
        allowanceMs = Math.max(allowanceMs, stateSyncAllowanceMs(status?.beginning))
        if (status)
          executed.set(peer, status.executed + (status.beginning?.bytes ?? 0) + (status.beginning?.confirmed ?? 0))
        if (status && (isCaughtUp(status) || !hasRunningSigner)) waiting.delete(peer)
      }
      onProgress(total - waiting.size)
      const restored = restoreProgress(
        folder,
        [...waiting.keys()].filter((peer) => !executed.has(peer)),
      )
      if ([...executed.values()].reduce((all, count) => all + 1 + count, 0) > sum || restored !== restoring)
        deadline = performance.now() + STALL_MS
      restoring = restored
      const [[late, process] = []] = waiting
      if (late && performance.now() > deadline + allowanceMs)
        throw startFailure(
          folder,
          { peer: late.index },
          `has not caught up with the signers, and has made no progress for ${Math.round((STALL_MS + allowanceMs) / 1000)} s`,
          late.log,
          process?.logBegin,
        )
      if (waiting.size > 0) await sleep(POLL_MS)
    }
  } finally {
    client.close()
  }
}

/**
 * Returns a peer's status, or undefined if the peer does not respond or another process responds at
 * its address.
 */
export async function peerStatusOf(
  client: Client,
  record: ClusterRecord,
  { index }: PeerRecord,
  failed: (error: unknown) => void = () => {},
): Promise<Brief<PeerStatusResponse> | undefined> {
  try {
    const status = await readPeerStatus(client, index, STATUS_TIMEOUT_MS)
    if (status.role === 'peer' && status.clusterId === record.id) return status
    failed(new Error('another node responds there'))
  } catch (error) {
    failed(error)
  }
  return undefined
}

function isCaughtUp({ behind, behindMs }: Brief<PeerStatusResponse>): boolean {
  return behind === 0 && behindMs === 0
}
