/** Describes a cluster's manifest for a terminal. */

import { toHex } from '../../base/bytes.js'
import { typedText } from '../../base/normalize-user-input.js'
import { retentionText } from '../../base/retention-period.js'
import { timeBoundText } from '../../base/time.js'
import { describeBudgets } from '../../protocol/machines/sandbox-budgets.js'
import { displayName, engineIn, isMachineFile, sandboxOf } from '../../protocol/machines/state-machine-versions.js'
import { isAlwaysFlat } from '../../protocol/model/aggregation-tree.js'
import type { Manifest } from '../../protocol/model/manifest.js'
import { boundsText } from './format-fault-bounds.js'

/** States what fair order means for a cluster's transactions. */
export const FAIR_ORDER_LINE = 'Fair order: transactions are ordered by when a majority of the signers received them'

function treeShapeLines(manifest: Manifest): string[] {
  if (isAlwaysFlat(manifest)) return [`Every tree is flat while there are at most ${manifest.flatTreeSigners} signers`]
  return manifest.treeBytes ? ['The larger a batch is, the narrower and deeper is its tree'] : []
}

/** Summarizes a manifest: its identity, signer count, fault bounds, state machine and timing. */
export function manifestLines(manifest: Manifest): string[] {
  const { name, clusterId, epoch, n, quorum, machine, tree, timing, test, genesisState } = manifest
  const trees = tree.strategy === 'regional' ? 'trees that follow the regions' : 'random trees'
  return [
    `“${name}”${epoch > 0 ? `, epoch ${epoch}` : ''}, cluster id ${clusterId}`,
    `${n} ${n === 1 ? 'signer' : 'signers'}, ${quorum} are a quorum`,
    boundsText(manifest),
    `They run the state machine ${displayName(machine)}, in ${trees} with up to ${tree.fanout} children`,
    ...treeShapeLines(manifest),
    ...sandboxLines('Its code', machine),
    ...(genesisState
      ? [`They start from the genesis state with digest ${genesisState.digest} and checksum ${genesisState.checksum}`]
      : []),
    `If a batch makes no progress for ${timing.recoveryTimeoutMs} ms, another signer takes it over`,
    retentionLine(manifest.retentionSeconds),
    timeBoundLine(manifest.timeBoundMs),
    ...(manifest.priority ? ['Coordinators and ties follow a priority list that changes with each epoch'] : []),
    ...(manifest.order === 'fair' ? [FAIR_ORDER_LINE] : []),
    ...(test ? ['This is a test cluster: it allows Byzantine signers and injected link faults'] : []),
  ]
}

/** States what a cluster's time bound means for its batches. */
export function timeBoundLine(ms: number | undefined): string {
  const effect = ms ? 'no signer can move the time of a batch further' : 'nobody checks the time of a batch'
  return `Time bound ${timeBoundText(ms)}: ${effect}`
}

/** States what a cluster's retention period means for its signers. */
export function retentionLine(seconds: number | undefined): string {
  const effect = seconds ? 'signers discard older history by themselves' : 'signers discard no history by themselves'
  return `Retention ${retentionText(seconds)}: ${effect}`
}

/**
 * Returns a warning if a name in the manifest is not normalized, because a manifest that looks
 * identical could then have a different cluster id. Newly created manifests have only normalized
 * names.
 */
export function spellingWarning({ name, signers }: Manifest): string | undefined {
  const odd = [name, ...signers.flatMap((signer) => [signer.name, signer.region])].find((text) => !isNormalized(text))
  return odd === undefined
    ? undefined
    : `“${odd}” has decomposed letters, outer spaces or invisible characters; a manifest that looks the same may have another cluster id`
}

function isNormalized(text: string): boolean {
  try {
    return typedText(text, 'the name') === text
  } catch {
    return false
  }
}

/** Returns one table row per signer: index, name, region and public key. */
export function signerRows({ signers }: Manifest): (string | number)[][] {
  return signers.map(({ name, region, publicKey }, index) => [index, name, region || '-', toHex(publicKey)])
}

/** Says whether a user's file is sandboxed. A built-in state machine gets no line. */
export function sandboxLines(subject: string, machine: string): string[] {
  const budgets = sandboxOf(machine)
  if (budgets)
    return [
      `${subject} is sandboxed, with ${describeBudgets(budgets)} for each call, in the engine ${engineIn(machine)}`,
    ]
  return isMachineFile(machine) ? [`${subject} is not sandboxed: it can read the files and the key of each node`] : []
}
