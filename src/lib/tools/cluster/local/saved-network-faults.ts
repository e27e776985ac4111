/**
 * Defines the injected network faults of a local cluster: partitions, and links that delay or drop
 * messages. Parses the user's signer lists, stores the faults in faults.json for signers that start
 * later, and computes the faults of each signer's links. `inject-network-faults.ts` sends them to
 * running signers.
 */
import { rm } from 'node:fs/promises'
import { type Decoded, fromJson, list, object, toJson, uint } from '../../../base/codec.js'
import { MusigError } from '../../../base/errors.js'
import { excerpt } from '../../../base/normalize-user-input.js'
import { type LinkFault, LOSS_DENOMINATOR, MAX_DELAY_MS } from '../../../protocol/contract/signer-set.js'
import type { Manifest } from '../../../protocol/model/manifest.js'
import { LIMITS } from '../../../protocol/model/protocol-limits.js'
import { signerIndexOf } from '../../../protocol/model/reconfiguration.js'
import { type ClusterFolder, type ClusterRecord, readJson, type SignerRecord, writeJson } from '../cluster-folder.js'

const signer = uint(LIMITS.signers)

const faultsCodec = object({
  /** Groups of signers that cannot reach each other; empty: no partition. */
  partition: list(list(signer, LIMITS.signers), LIMITS.signers),
  /** Faulty links, each in one direction. */
  links: list(
    object({ from: signer, to: signer, delayMs: uint(MAX_DELAY_MS), lossPerMille: uint(LOSS_DENOMINATOR) }),
    LIMITS.signers * LIMITS.signers,
  ),
})

/** The faults of a cluster's network. */
export type ClusterFaults = Decoded<typeof faultsCodec>

/** A network without faults. */
export const NO_FAULTS: ClusterFaults = { partition: [], links: [] }

/**
 * Reads the faults from the cluster's folder. Throws `BAD_INPUT` or `BAD_ENCODING` if the file is
 * damaged.
 */
export function readFaults(folder: ClusterFolder): ClusterFaults {
  const json = readJson(folder.faultsFile, () => undefined)
  if (json === undefined) return NO_FAULTS
  if (typeof json !== 'object' || json === null) return fromJson(faultsCodec, json, folder.faultsFile)
  const { schema: _, ...rest } = json as Record<string, unknown>
  return fromJson(faultsCodec, rest, folder.faultsFile)
}

/** Writes the faults; removes the file if there are none. */
export async function writeFaults(folder: ClusterFolder, faults: ClusterFaults): Promise<void> {
  if (faults.partition.length === 0 && faults.links.length === 0) await rm(folder.faultsFile, { force: true })
  else await writeJson(folder.faultsFile, { schema: 1, ...(toJson(faultsCodec, faults) as object) })
}

/** The faults of the links from signer `self` to the other n − 1. */
export function faultsOf({ partition, links }: ClusterFaults, self: number, n: number): LinkFault[] {
  const own = partition.find((group) => group.includes(self))
  const inside = new Set(own)
  const outward = new Map(links.filter(({ from }) => from === self).map((link) => [link.to, link]))
  const faults: LinkFault[] = []
  for (let other = 0; other < n; other++) {
    const { delayMs = 0, lossPerMille = 0 } = outward.get(other) ?? {}
    const cut = own !== undefined && !inside.has(other)
    if (other !== self && (cut || delayMs > 0 || lossPerMille > 0))
      faults.push({ signer: other, cut, delayMs, lossPerMille })
  }
  return faults
}

/**
 * Returns the faults of a signer's links in a later epoch. The other signers are identified by
 * their index in that epoch's manifest; signers outside the manifest are omitted.
 */
export function faultsInEpoch(
  faults: ClusterFaults,
  { index }: SignerRecord,
  { signers }: ClusterRecord,
  manifest: Manifest,
): LinkFault[] {
  return faultsOf(faults, index, signers.length).flatMap((fault) => {
    const other = signers[fault.signer]
    const manifestIndex = other ? signerIndexOf(manifest, other.publicKey) : -1
    return manifestIndex < 0 ? [] : [{ ...fault, signer: manifestIndex }]
  })
}

/** Whether a partition lets two signers reach each other. */
export function isReachable({ partition }: ClusterFaults, one: number, other: number): boolean {
  const group = partition.find((groupSigners) => groupSigners.includes(one))
  return group === undefined || group.includes(other)
}

/**
 * Parses the groups of a partition, as in `0-1/2-3`. The unnamed signers form one more group.
 * Throws `BAD_INPUT` for an invalid partition.
 */
export function parsePartition(typed: string, n: number): number[][] {
  if (n < 2) throw new MusigError('BAD_INPUT', 'a cluster with one signer cannot be partitioned')
  const groups = typed.split('/').map((group) => parseSigners(group, n))
  const seen = new Set<number>()
  for (const index of groups.flat()) {
    if (seen.has(index))
      throw new MusigError(
        'BAD_INPUT',
        `“${excerpt(typed)}” names signer ${index} in two groups; name each signer once`,
      )
    seen.add(index)
  }
  const rest = Array.from({ length: n }, (_, index) => index).filter((index) => !seen.has(index))
  const all = rest.length > 0 ? [...groups, rest] : groups
  if (all.length < 2)
    throw new MusigError(
      'BAD_INPUT',
      `“${excerpt(typed)}” is one group of all ${n} signers; give at least two groups, as in 0-1/2-${Math.max(2, n - 1)}`,
    )
  return all
}

/**
 * Parses a signer list such as `3`, `0,2` or `0-4,7` into ascending, distinct indexes. Throws
 * `BAD_INPUT` for an invalid list.
 */
export function parseSigners(typed: string, n: number): number[] {
  const found = new Set<number>()
  for (const part of typed.split(',')) {
    const [, low = '', high = low] = /^\s*(\d{1,7})(?:\s*-\s*(\d{1,7}))?\s*$/.exec(part) ?? []
    if (low === '')
      throw new MusigError(
        'BAD_INPUT',
        `“${excerpt(typed, typed.search(/[^\d\s,-]/))}” does not name signers; give numbers and ranges, as in 3 or 0-2,5`,
      )
    const [first, last] = [Number(low), Number(high)]
    if (first > last) throw new MusigError('BAD_INPUT', `“${excerpt(part)}” runs backwards; write ${last}-${first}`)
    if (last >= n) throw new MusigError('BAD_INPUT', `there is no signer ${last}; they are numbered 0 to ${n - 1}`)
    for (let index = first; index <= last; index++) found.add(index)
  }
  return [...found].sort((a, b) => a - b)
}

/** Formats signer indexes as ranges: `0-2,5`. */
export function formatSignerRanges(signers: readonly number[]): string {
  const runs: [first: number, last: number][] = []
  for (const index of [...signers].sort((a, b) => a - b)) {
    const run = runs.at(-1)
    if (run && index === run[1] + 1) run[1] = index
    else runs.push([index, index])
  }
  return runs.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`)).join(',')
}
