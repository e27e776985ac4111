/**
 * Injects network faults into a running cluster: partitions, and links that delay or drop messages.
 * Writes the faults to disk first, so that signers that start later apply them too, and then sends
 * them to the running signers. Paused signers receive them when they resume.
 * `saved-network-faults.ts` defines the faults.
 */
import { MusigError } from '../../../base/errors.js'
import { Client } from '../../../client/client.js'
import { localTokenOf, readToken } from '../../../client/platform/cluster-file.js'
import { requireTestCluster } from '../../../node/links/link-fault-injection.js'
import { type LinkFault, LOSS_DENOMINATOR } from '../../../protocol/contract/signer-set.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { type ClusterFolder, type ClusterRecord, clusterFlagSuffix, type SignerRecord } from '../cluster-folder.js'
import { withLockedCluster } from '../cluster-lock.js'
import { processesOf, unpausedProcesses } from '../process-control.js'
import { processGroups } from './launch-signers.js'
import {
  type ClusterFaults,
  faultsInEpoch,
  formatSignerRanges,
  isReachable,
  NO_FAULTS,
  parsePartition,
  readFaults,
  writeFaults,
} from './saved-network-faults.js'

/** The faults of the network, as commands print them. */
export interface NetworkState {
  /** Groups of signers that cannot reach each other; empty: no partition. */
  partition: number[][]
  /** Links that delay or drop messages, each in one direction. `loss` is a fraction from 0 to 1. */
  links: { from: number; to: number; delayMs: number; loss: number }[]
}

/** The faults after a change. */
export interface NetworkChange extends NetworkState {
  cluster: string
  /** Running signers that did not acknowledge the new faults. */
  unreached: number[]
  /** Paused signers, which receive the new faults when they resume. */
  paused: number[]
}

/** The new faults of a link. Omitted values stay unchanged. */
export interface LinkChange {
  from: number
  to: number
  delayMs?: number | undefined
  /** The fraction of messages to drop, from 0 to 1. */
  loss?: number | undefined
  oneWay: boolean
}

/** The timeout for sending the faults to a signer. It is long because a busy machine is slow. */
const SEND_TIMEOUT_MS = 10_000

/**
 * Partitions the signers into groups, such as `0-1/2-3`, and replaces any earlier partition. Throws
 * `BAD_INPUT`, `NOT_FOUND`, `BUSY`, or `UNREACHABLE` if the cluster is down.
 */
export function partitionCluster(home: string, name: string, typed: string): Promise<NetworkChange> {
  return updateFaults(home, name, (faults, { signers }) => ({
    ...faults,
    partition: parsePartition(typed, signers.length),
  }))
}

/**
 * Makes a link delay or drop messages, in both directions unless `oneWay` is set. Throws the errors
 * of `partitionCluster`.
 */
export function changeLink(
  home: string,
  name: string,
  { from, to, delayMs, loss, oneWay }: LinkChange,
): Promise<NetworkChange> {
  return updateFaults(home, name, (faults, { signers: { length: n } }) => {
    for (const index of [from, to])
      if (index >= n) throw new MusigError('BAD_INPUT', `there is no signer ${index}; they are numbered 0 to ${n - 1}`)
    if (from === to) throw new MusigError('BAD_INPUT', `signer ${from} has no link to itself; name two signers`)
    let links = faults.links
    for (const [one, other] of oneWay ? [[from, to] as const] : [[from, to] as const, [to, from] as const]) {
      const before = links.find((link) => link.from === one && link.to === other)
      const lossPerMille = loss === undefined ? (before?.lossPerMille ?? 0) : Math.round(loss * LOSS_DENOMINATOR)
      const changed = { from: one, to: other, delayMs: delayMs ?? before?.delayMs ?? 0, lossPerMille }
      links = [...links.filter((link) => link !== before), changed]
    }
    return { ...faults, links: links.filter((link) => link.delayMs > 0 || link.lossPerMille > 0) }
  })
}

/**
 * Replaces all link faults with the latencies between the signers' regions. `distanceMs` returns
 * the one-way latency between two regions. Throws the errors of `partitionCluster`.
 */
export function applyRegionLatencies(
  home: string,
  name: string,
  distanceMs: (one: string, other: string) => number,
): Promise<NetworkChange> {
  return updateFaults(home, name, (faults, { signers }, manifest) => {
    const regions = signers.map(({ publicKey }) => manifest.signers[signerIndexOf(manifest, publicKey)]?.region ?? '')
    const links = regions.flatMap((one, from) =>
      regions.flatMap((other, to) => {
        const delayMs = from === to ? 0 : distanceMs(one, other)
        return delayMs > 0 ? [{ from, to, delayMs, lossPerMille: 0 }] : []
      }),
    )
    return { ...faults, links }
  })
}

/** Removes all network faults, even if the cluster is down. Throws `NOT_FOUND` or `BUSY`. */
export function healCluster(home: string, name: string): Promise<NetworkChange> {
  return updateFaults(home, name, () => NO_FAULTS, true)
}

/**
 * Returns a cluster's network faults. `applied` has those that signers say they apply, by the cluster's
 * signer numbers. They replace the stored links of these signers, because `cluster provoke` stores
 * nothing, and a signer can miss a change. Throws if faults.json is damaged.
 */
export function networkOf(
  folder: ClusterFolder,
  applied: ReadonlyMap<number, readonly LinkFault[]> = new Map(),
): NetworkState {
  const stored = readFaults(folder)
  const reported = [...applied].flatMap(([from, faults]) =>
    faults.map(({ signer: to, cut, delayMs, lossPerMille }) => {
      const isCutOutsidePartition = cut && isReachable(stored, from, to)
      return { from, to, delayMs, lossPerMille: isCutOutsidePartition ? LOSS_DENOMINATOR : lossPerMille }
    }),
  )
  const links = [...stored.links.filter(({ from }) => !applied.has(from)), ...reported]
  return stateOf({ ...stored, links: links.filter((link) => link.delayMs > 0 || link.lossPerMille > 0) })
}

/** The maximum number of links that are listed individually. */
const MAX_LISTED_LINKS = 12

/** Describes the faults for the user, one per line. */
export function networkLines({ partition, links }: NetworkState): string[] {
  const parts = partition.length > 0 ? [`partitioned: ${partition.map(formatSignerRanges).join(' / ')}`] : []
  if (links.length > MAX_LISTED_LINKS) {
    const delays = links.map(({ delayMs }) => delayMs)
    const lossy = links.filter(({ loss }) => loss > 0).length
    const late = `${links.length} links are ${Math.min(...delays)} to ${Math.max(...delays)} ms late`
    return [...parts, lossy > 0 ? `${late}, ${lossy} lose messages` : late]
  }
  const slow = links.map(({ from, to, delayMs, loss }) => {
    const faults = [
      delayMs > 0 ? `${delayMs} ms late` : '',
      loss > 0 ? `${Math.round(loss * LOSS_DENOMINATOR) / 10} % lost` : '',
    ]
    return `link ${from} → ${to}: ${faults.filter((text) => text !== '').join(', ')}`
  })
  return [...parts, ...slow]
}

/** Warnings after a change, one per line. */
export function changeWarnings({ cluster, unreached, paused }: NetworkChange): string[] {
  return [
    ...(unreached.length > 0
      ? [
          `signers ${formatSignerRanges(unreached)} did not respond, and keep their previous network faults until they are restarted`,
        ]
      : []),
    ...(paused.length > 0
      ? [
          `${paused.length === 1 ? 'signer' : 'signers'} ${formatSignerRanges(paused)} ${paused.length === 1 ? 'is paused, and will apply the change' : 'are paused, and will apply the change'} after: musig cluster resume ${paused.join(' ')}${clusterFlagSuffix(cluster)}`,
        ]
      : []),
  ]
}

/** Sends each signer the faults of its links. Returns the signers that did not respond. */
export async function sendFaults(
  folder: ClusterFolder,
  record: ClusterRecord,
  signers: readonly SignerRecord[],
): Promise<number[]> {
  const faults = readFaults(folder)
  const manifest = folder.manifest(record)
  const token = readToken(folder.resolve(record.tokenFile))
  const addresses = record.signers.map(({ url }) => url)
  const nodes = { addresses, token, localToken: localTokenOf(addresses, manifest, token) }
  const client = new Client({ ...nodes, verify: false })
  try {
    const delivered = await Promise.all(
      signers.map((signer) =>
        client.setFaults(signer.index, faultsInEpoch(faults, signer, record, manifest), SEND_TIMEOUT_MS).then(
          () => true,
          (error: unknown) => {
            if (!(error instanceof MusigError)) throw error
            return false
          },
        ),
      ),
    )
    return signers.filter((_, i) => !delivered[i]).map(({ index }) => index)
  } finally {
    client.close()
  }
}

async function updateFaults(
  home: string,
  name: string,
  changed: (faults: ClusterFaults, record: ClusterRecord, manifest: Manifest) => ClusterFaults,
  alsoDown = false,
): Promise<NetworkChange> {
  return withLockedCluster(home, name, async (folder, record) => {
    const manifest = folder.manifest(record)
    const faults = changed(readFaults(folder), record, manifest)
    if (!alsoDown) requireTestCluster(manifest)
    const processes = await processesOf(folder)
    if (processes.length === 0 && !alsoDown)
      throw new MusigError(
        'UNREACHABLE',
        `the cluster “${name}” is down; start it with: musig cluster up${clusterFlagSuffix(name)}`,
      )
    await writeFaults(folder, faults)
    const awake = new Set((await unpausedProcesses(folder)).map(({ pid }) => pid))
    const groups = processGroups(record)
    const signersOf = (isAwake: boolean) =>
      processes.filter(({ pid }) => awake.has(pid) === isAwake).flatMap((process) => groups.get(process.name) ?? [])
    const unreached = await sendFaults(folder, record, signersOf(true))
    return { cluster: name, ...stateOf(faults), unreached, paused: signersOf(false).map(({ index }) => index) }
  })
}

function stateOf({ partition, links }: ClusterFaults): NetworkState {
  const shares = links.map(({ from, to, delayMs, lossPerMille }) => ({
    from,
    to,
    delayMs,
    loss: lossPerMille / LOSS_DENOMINATOR,
  }))
  return { partition, links: shares.sort((a, b) => a.from - b.from || a.to - b.to) }
}
