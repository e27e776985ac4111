/**
 * Checks invariant E1: every epoch ends at the same position of the order at all nodes. All nodes
 * that executed a reconfiguration have executed the same batches before it, no batch of the old
 * epoch after it and none of a later epoch before it. All nodes end an epoch with the same
 * reconfiguration. No node has executed any other batch of that epoch, even if the node crashed or
 * never reached the reconfiguration.
 */
import type { Id } from '../base/bytes.js'
import type { History, SignerHistory, Violation } from './history-of-simulated-run.js'
import { hostName, shortId } from './queries-on-simulation-history.js'

/** The dependency key of reconfigurations, repeated here to stay independent of the core. */
const EPOCH_KEY = 'musig:epoch'

/** Returns the violations of invariant E1 in a run. */
export function epochViolations(history: History): Violation[] {
  const ends = new Map<number, EpochEnd>()
  const texts = [...history.signers, ...history.peers].flatMap((node) =>
    completedEpochs(history, node).flatMap(({ epoch, reconfigurationId, before, behind, early }) => {
      const name = hostName(node.signer, history.n)
      const faults = [
        ...behind.map(
          (id) => `${name} executed ${shortId(id)} of epoch ${epoch} after the reconfiguration that ends this epoch`,
        ),
        ...early.map((id) => `${name} executed ${shortId(id)} of a later epoch before the end of epoch ${epoch}`),
      ]
      const known = ends.get(epoch)
      if (!known) ends.set(epoch, { reconfigurationId, before, who: node.signer })
      else if (known.reconfigurationId !== reconfigurationId)
        faults.push(
          `${name} ended epoch ${epoch} with ${shortId(reconfigurationId)}, ${hostName(known.who, history.n)} with ${shortId(known.reconfigurationId)}`,
        )
      else {
        const missing =
          [...known.before].find((id) => !before.has(id)) ?? [...before].find((id) => !known.before.has(id))
        if (missing !== undefined)
          faults.push(
            `only one of ${name} and ${hostName(known.who, history.n)} executed ${shortId(missing)} before the end of epoch ${epoch}`,
          )
      }
      return faults
    }),
  )
  return [...texts, ...findLostBatches(history, ends)].map((text) => ({ id: 'E1', text }))
}

/** The end of an epoch at the first node that reached it. `before` holds the epoch's batches. */
interface EpochEnd {
  reconfigurationId: Id
  before: ReadonlySet<Id>
  who: number
}

/** Describes the batches that a node executed in an epoch, and that the end of the epoch omits. */
function findLostBatches(history: History, ends: ReadonlyMap<number, EpochEnd>): string[] {
  const { n, batches, isGuarded } = history
  return [...history.signers, ...history.peers].flatMap(({ signer, executed, executedBeforeLoss }) => {
    // With the synchrony guard, a signer that loses its records is faulty, and the others may
    // replace a decision that was final only there (protocol/guard.md).
    const ids = [...executed.map(({ batchId }) => batchId), ...(isGuarded ? [] : executedBeforeLoss)]
    return ids.flatMap((id) => {
      const epoch = batches.get(id)?.epoch ?? -1
      const end = ends.get(epoch)
      if (!end || id === end.reconfigurationId || end.before.has(id)) return []
      return [
        `${hostName(signer, n)} executed ${shortId(id)}, and ${hostName(end.who, n)} ended epoch ${epoch} without it`,
      ]
    })
  })
}

interface CompletedEpoch {
  epoch: number
  reconfigurationId: Id
  /** The batches of this epoch that were executed before and after the reconfiguration. */
  before: Set<Id>
  behind: Id[]
  /** The batches of later epochs that were executed before the reconfiguration. */
  early: Id[]
}

/** Returns the epochs whose closing reconfiguration a node has executed. */
function completedEpochs({ batches }: History, { executed }: SignerHistory): CompletedEpoch[] {
  return executed.flatMap(({ batchId }, position) => {
    const batch = batches.get(batchId)
    if (!batch?.keys.includes(EPOCH_KEY)) return []
    const isInEpoch = ({ batchId: id }: { batchId: Id }): boolean => batches.get(id)?.epoch === batch.epoch
    const before = executed.slice(0, position).filter(isInEpoch)
    const behind = executed.slice(position + 1).filter(isInEpoch)
    return [
      {
        epoch: batch.epoch,
        reconfigurationId: batchId,
        before: new Set(before.map((one) => one.batchId)),
        behind: behind.map((one) => one.batchId),
        early: executed
          .slice(0, position)
          .map((one) => one.batchId)
          .filter((id) => (batches.get(id)?.epoch ?? 0) > batch.epoch),
      },
    ]
  })
}
