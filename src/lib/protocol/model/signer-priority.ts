/**
 * Decides who coordinates a ballot and which batch wins a tie (protocol/batches.md, *Priority*).
 * Both follow one shuffle of the signers for each epoch. Without the manifest field `priority`,
 * both follow the batch id, which a root signer can choose by varying its batch.
 */

import type { Id } from '../../base/bytes.js'
import { object, toCbor } from '../../base/codec.js'
import { getOrAdd } from '../../base/collections.js'
import { present } from '../../base/errors.js'
import { statementDigest } from '../../base/hash.js'
import { shuffledSigners, type TreeParameters, treeOf } from './aggregation-tree.js'
import type { Manifest } from './manifest.js'
import { epochCodec } from './signed-statement-digests.js'
import type { Batch } from './transaction.js'

/** A batch's priority in a tie. The lower rank goes first, and then the lower sequence number. */
export interface BatchPriority {
  /** The position of the batch's root signer in the priority list of the epoch. */
  rank: number
  /** The number of the batch among those of its root signer. */
  sequence: number
}

/** A batch in a tie. It has no priority if the manifest has none. */
export interface TiedBatch {
  id: Id
  priority?: BatchPriority | undefined
}

/** The signers of an epoch in the order of their priority, and each signer's position in it. */
interface PriorityList {
  signers: readonly number[]
  ranks: readonly number[]
}

const lists = new WeakMap<TreeParameters, PriorityList>()

function priorityListOf(manifest: TreeParameters): PriorityList {
  return getOrAdd(lists, manifest, () => {
    const { clusterId, epoch = 0, n } = manifest
    const seed = statementDigest('musig/v1/priority', clusterId, toCbor(object({ epoch: epochCodec }), { epoch }))
    const signers = shuffledSigners(seed, n)
    const ranks = new Array<number>(n)
    for (const [rank, signer] of signers.entries()) ranks[signer] = rank
    return { signers, ranks }
  })
}

/** Returns the coordinator of a ballot. Any n consecutive ballots have n different coordinators. */
export function coordinatorOf(
  manifest: TreeParameters,
  { id, initiator }: Pick<Batch, 'id' | 'initiator'>,
  ballot: number,
): number {
  if (manifest.priority === undefined)
    return present(treeOf(id, initiator, manifest).permutation[ballot % manifest.n], 'a coordinator')
  const { signers, ranks } = priorityListOf(manifest)
  return present(signers[((ranks[initiator] ?? 0) + ballot) % manifest.n], 'a coordinator')
}

/** Returns the coordinators of the ballots 0 to n − 1. Later ballots repeat them. */
export function coordinatorsOf(manifest: TreeParameters, batch: Pick<Batch, 'id' | 'initiator'>): number[] {
  return Array.from({ length: manifest.n }, (_, ballot) => coordinatorOf(manifest, batch, ballot))
}

/** Returns the priority of a batch of the manifest's epoch, or undefined if ids break ties. */
export function priorityOf(
  manifest: Manifest,
  { initiator, sequence }: Pick<Batch, 'initiator' | 'sequence'>,
): BatchPriority | undefined {
  return manifest.priority && { rank: priorityListOf(manifest).ranks[initiator] ?? 0, sequence }
}

/**
 * Sorts batches of one epoch so that the winner of a tie comes first. With priorities, the id
 * decides only between two batches to which one root signer gave the same sequence number.
 */
export function compareInTie(a: TiedBatch, b: TiedBatch): number {
  const [x, y] = [a.priority, b.priority]
  return (x && y && (x.rank - y.rank || x.sequence - y.sequence)) || (a.id < b.id ? -1 : a.id > b.id ? 1 : 0)
}
