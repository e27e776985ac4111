/**
 * Starts the signer processes of a cluster. If a start fails or the user interrupts it, stops the
 * started processes and reports the reason from the log. `await-ready.ts` waits until the signers
 * are ready.
 */

import { closeSync, existsSync, fstatSync, openSync, readSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { toHex } from '../../../base/bytes.js'
import { MusigError } from '../../../base/errors.js'
import { settingsOf } from '../../../base/settings.js'
import { Client, type NodeRef } from '../../../client/client.js'
import { localTokenOf, readToken } from '../../../client/platform/cluster-file.js'
import { createAccessFile } from '../../../node/api/access/token-file.js'
import { describeReplay, RESTORING } from '../../../node/replica/checkpoints/restore-progress.js'
import { SHARED_SETTINGS } from '../../../node/replica/signer-settings.js'
import type { SignerConfig } from '../../../node/signer/signer-config.js'
import { handshakeRefusalIn } from '../../../protocol/contract/parsed-messages.js'
import type { Brief, SignerStatusResponse } from '../../../protocol/contract/status.js'
import {
  activeSigners,
  type ClusterFolder,
  type ClusterRecord,
  nodeName,
  type PeerRecord,
  type SignerRecord,
  writeJson,
} from '../cluster-folder.js'
import { type StartedProcess, startProcess, stopProcesses } from '../process-control.js'
import { readSignerStatus } from '../validate-status-responses.js'
import { attackOf, processName } from './configure-byzantine-signers.js'
import { isFree } from './find-free-ports.js'
import { passphraseSetting } from './own-keys.js'
import { type ClusterFaults, faultsOf, readFaults } from './saved-network-faults.js'

/**
 * The error for a signer or peer that did not start. The message is one line, and `lastLines` is
 * the end of the node's log.
 */
export class StartFailed extends MusigError {
  readonly log: string
  readonly lastLines: readonly string[]

  constructor(message: string, log: string, lastLines: readonly string[]) {
    super('UNREACHABLE', message)
    this.log = log
    this.lastLines = lastLines
  }
}

/**
 * A start fails after this time without progress (a first response or a new link). The timeout is
 * long because a busy machine is slow.
 */
export const STALL_MS = 60_000
export const STATUS_TIMEOUT_MS = 5_000
const ACCESS_FILE = 'access.json'
const LAST_LINES = 15
const LINE_BYTES = 1024
/** The end of the log line about an executed batch. */
const EXECUTED = '"msg":"executed"'
const TAIL_BYTES = 256 * 1024

/** Groups the cluster's signers by process name. Evicted signers are omitted. */
export function processGroups(record: ClusterRecord): Map<string, SignerRecord[]> {
  const groups = new Map<string, SignerRecord[]>()
  for (const signer of activeSigners(record)) {
    const name = processName(signer.index, record)
    groups.set(name, [...(groups.get(name) ?? []), signer])
  }
  return groups
}

/** A signer whose loss of records the operator accepts. */
export interface AcceptedLoss {
  signer: number
  acceptsForkRisk: boolean
}

/**
 * Starts the named processes and records their ids. Adds each process to `started`, so that an
 * interrupted command can stop it. `accepting` is the signer that may recover and sign again
 * although it has lost records.
 */
export async function launch(
  folder: ClusterFolder,
  record: ClusterRecord,
  names: readonly string[],
  started: StartedProcess[],
  accepting?: AcceptedLoss,
): Promise<void> {
  const groups = processGroups(record)
  const faults = readFaults(folder)
  // A signer warns if its access file is missing.
  await createAccessFile(folder.resolve(ACCESS_FILE))
  for (const name of names) {
    const signers = groups.get(name) ?? []
    const configs = signers.map((signer) => ({
      ...configOf(folder, record, signer, faults),
      ...(signer.index === accepting?.signer && { acceptLostHistory: true, acceptForkRisk: accepting.acceptsForkRisk }),
    }))
    await launchProcess(folder, name, configs, signers, started)
  }
  await folder.write(record)
}

/**
 * Starts one process for these signers, or for this peer, with `config`. Sets the process id in the
 * record, which the caller must then write.
 */
export async function launchProcess(
  folder: ClusterFolder,
  name: string,
  config: object,
  nodes: readonly (SignerRecord | PeerRecord)[],
  started: StartedProcess[],
): Promise<void> {
  await writeJson(`${folder.processesFolder}/${name}.json`, config)
  const log = folder.resolve(nodes[0]?.log ?? '')
  const process = await startProcess(folder, name, log)
  started.push(process)
  for (const node of nodes) node.pid = process.pid
}

/** Stops the processes that this command started, and clears their ids in cluster.json. */
export async function abortStart(
  folder: ClusterFolder,
  record: ClusterRecord,
  started: readonly StartedProcess[],
): Promise<void> {
  await stopProcesses(folder, started)
  const pids = new Set(started.map(({ pid }) => pid))
  for (const each of [...record.signers, ...record.peers]) if (each.pid !== null && pids.has(each.pid)) each.pid = null
  if (folder.hasRecord()) await folder.write(record)
}

/** Returns a client that asks the nodes of `record`, which may differ from cluster.json, about themselves. */
export function statusClientOf(folder: ClusterFolder, record: ClusterRecord): Client {
  const addresses = record.signers.map(({ url }) => url)
  const token = readToken(folder.resolve(record.tokenFile))
  const localToken = localTokenOf(addresses, folder.manifest(record, 0), token)
  const nodes = { addresses, peers: record.peers.map(({ url }) => url), token, localToken }
  return new Client({ ...nodes, verify: false })
}

/**
 * Returns a signer's status without digests, or undefined if the signer does not respond or another
 * process responds at its address, such as a signer of another cluster that rejects the token.
 */
export async function statusOf(client: Client, signer: SignerRecord): Promise<Brief<SignerStatusResponse> | undefined> {
  try {
    const requestOptions = { from: signer.index, timeoutMs: STATUS_TIMEOUT_MS }
    const status = await readSignerStatus(client, requestOptions)
    return status.publicKey === toHex(signer.publicKey) ? status : undefined
  } catch {
    return undefined
  }
}

const PORT_CHECKS = { attempts: 20, pauseMs: 50 }

/**
 * Returns the nodes whose ports are in use by other processes. It waits about a second for them,
 * because a killed process loses its command line before it releases its ports.
 */
export async function withPortInUse<T extends { url: string }>(nodes: readonly T[]): Promise<T[]> {
  for (let attempt = 1; ; attempt++) {
    const free = await Promise.all(nodes.map(({ url }) => isFree(Number(new URL(url).port))))
    const blocked = nodes.filter((_, i) => !free[i])
    if (blocked.length === 0 || attempt === PORT_CHECKS.attempts) return blocked
    await sleep(PORT_CHECKS.pauseMs)
  }
}

/**
 * Builds the error for a node that did not start. `what` describes the failure, and the cause is
 * taken from the node's log. `begin` is the log offset at which this start began.
 */
export function startFailure(folder: ClusterFolder, node: NodeRef, what: string, log: string, begin = 0): StartFailed {
  const path = folder.resolve(log)
  const lastLines = tailOf(path, TAIL_BYTES, begin).slice(-LAST_LINES)
  const loggedError = errorIn(lastLines)
  // A running process of another version rejects the handshake, and only the log shows that.
  const why = loggedError ?? lastLines.flatMap((line) => handshakeRefusalIn(line) ?? []).at(-1)
  const failure = `${nodeName(node)} ${what}${why ? `: ${why}` : ''}`
  // The rest of the log would only hide this cause.
  if (/EMFILE|too many open files/i.test(why ?? ''))
    return new StartFailed(`${failure}; raise the limit on open files with ulimit -n`, path, [])
  return new StartFailed(`${failure}; its log is ${path}`, path, lastLines)
}

/** Returns the error with which a process exited, from the part of its log after `begin`. */
export function errorInLog(folder: ClusterFolder, log: string, begin: number): string | undefined {
  return errorIn(tailOf(folder.resolve(log), TAIL_BYTES, begin))
}

function errorIn(lines: readonly string[]): string | undefined {
  return lines.findLast((line) => line.startsWith('Error: '))?.slice('Error: '.length) ?? fatalErrorIn(lines)
}

/** Returns the error of a node that failed after its start. The node logs it as JSON. */
function fatalErrorIn(lines: readonly string[]): string | undefined {
  try {
    const { msg } = JSON.parse(lines.findLast((line) => line.startsWith('{"level":60,')) ?? '{}') as { msg?: string }
    return msg?.split('\n')[0]
  } catch {
    // The line was cut off.
    return undefined
  }
}

/**
 * Returns the latest progress lines from the logs of nodes that do not respond, because they are
 * restoring their stores or executing a long history.
 */
export function restoreProgress(folder: ClusterFolder, unresponsive: readonly { log: string }[]): string {
  return unresponsive
    .map(({ log }) => tailOf(folder.resolve(log), LINE_BYTES).at(-1) ?? '')
    .filter((line) => [RESTORING, EXECUTED].some((text) => line.includes(text)))
    .join()
}

/** Returns a sentence for each of these signers whose log shows that it is replaying. */
export function replayLines(folder: ClusterFolder, unresponsive: readonly SignerRecord[]): string[] {
  return unresponsive.flatMap((signer) => {
    const [, remaining, transactions] =
      /"remaining":(\d+),"transactions":(\d+)/.exec(restoreProgress(folder, [signer])) ?? []
    const progress = { remaining: Number(remaining), transactions: Number(transactions) }
    return remaining === undefined ? [] : `Signer ${signer.index} ${describeReplay(progress)}.`
  })
}

/**
 * Returns the lines in the last `maxBytes` of a log, but not before the offset `begin`. The log may
 * be large, or may be removed while its process starts.
 */
function tailOf(path: string, maxBytes: number, begin = 0): string[] {
  if (!existsSync(path)) return []
  const end = Buffer.alloc(maxBytes)
  const file = openSync(path, 'r')
  try {
    const read = readSync(file, end, 0, maxBytes, Math.max(begin, fstatSync(file).size - maxBytes))
    return end.toString('utf8', 0, read).trimEnd().split('\n')
  } finally {
    closeSync(file)
  }
}

function configOf(
  folder: ClusterFolder,
  record: ClusterRecord,
  { index, key, store, joinedIn }: SignerRecord,
  faults: ClusterFaults,
): SignerConfig {
  const at = (path: string) => folder.resolve(path)
  // A starting signer interprets the faults by the indexes of the genesis manifest. In later epochs
  // the faults are sent to the signer once it runs.
  const own = record.epochs.length > 0 ? [] : faultsOf(faults, index, record.n)
  const [machineFile, machineFiles] = [folder.machineFile(), folder.laterMachineFiles()]
  const strategy = attackOf(index, record)
  const { snapshotEvery, ...shared } = settingsOf(SHARED_SETTINGS, record)
  return {
    manifest: at(record.manifest),
    key: at(key),
    ...passphraseSetting(folder),
    store: at(store),
    addresses: at(record.addresses),
    tokenFile: at(record.tokenFile),
    access: at(ACCESS_FILE),
    ...(joinedIn !== null && { joins: true, number: index }),
    ...(machineFile !== undefined && { machineFile }),
    ...(machineFiles.length > 0 && { machineFiles }),
    ...(own.length > 0 && { faults: own }),
    ...shared,
    // Byzantine signers never prune.
    ...(strategy
      ? { lie: { strategy: strategy.strategy, seed: strategy.seed } }
      : record.archive.includes(index)
        ? { archive: true }
        : { snapshotEvery }),
  }
}

/**
 * How much longer a node in state sync may show no progress: the signers first prepare the
 * snapshot, and the node loads it after the download.
 */
export function stateSyncAllowanceMs(progress: { ofBytes: number } | null | undefined): number {
  return progress ? 2 * STALL_MS + (1000 * progress.ofBytes) / 2 ** 20 : 0
}
