/** Says what the verdict on a valid history does not cover. */
import type { Epochs } from '../core/journal/epochs.js'
import { decodeReconfiguration } from '../core/model/reconfiguration.js'
import { describeEpochs } from '../replica/history/epoch-file.js'
import type { ValidHistory } from './history-verdict.js'

export interface Coverage extends Pick<ValidHistory, 'anchored' | 'epoch' | 'resumedEpochs' | 'transaction'> {
  epochs: Epochs
  /** The latest epoch that has a file. */
  lastFileEpoch: number
  /** The first epoch of this run that ended with a version 1 reconfiguration. */
  unclosedEpoch: number | undefined
}

export function listCaveats({
  anchored,
  epoch,
  resumedEpochs,
  epochs,
  lastFileEpoch,
  unclosedEpoch,
  transaction,
}: Coverage): string[] {
  const caveats: string[] = []
  if (!anchored)
    caveats.push(
      `No head was given, so two things are not excluded: that epochs after ${epoch} were dropped, and that holders of a past quorum’s keys have reordered or rewritten the history from their epoch on.`,
    )
  if (!anchored && unclosedEpoch !== undefined)
    caveats.push(
      `Epoch ${unclosedEpoch} ended with a version 1 reconfiguration. Such an epoch has no closing certificate, so only a head verifies that it is complete.`,
    )
  if (anchored && epochs.first.retentionSeconds === undefined)
    caveats.push('In epochs without a retention period, the head does not cover batches that have no keys.')
  if (transaction?.keys.length === 0)
    caveats.push(
      'The transaction has no keys. If several batches contain it, the order in the file chooses the one whose time and receipt are shown, and no head covers that order.',
    )
  // Nodes ignore a listed transaction that they have pruned, but the verifier runs it on the new code.
  const repaired = epochs.reconfigurations
    .map((one) => decodeReconfiguration(one.transaction))
    .flatMap(({ epoch: next, step }) => (step.type === 'repair' ? next - 1 : []))
  if (repaired.length > 0)
    caveats.push(
      `These epochs end with a repair: ${repaired.join(', ')}. The transactions that a repair lists run on its code, and only the approval of a quorum says that they had no result before.`,
    )
  if (resumedEpochs > 0)
    caveats.push(
      `An earlier run has verified ${describeEpochs(0, resumedEpochs - 1)}. Those files were not read again.`,
    )
  if (lastFileEpoch > epoch)
    caveats.push(`The files go on to epoch ${lastFileEpoch}, but those after the head were not read.`)
  return caveats
}
