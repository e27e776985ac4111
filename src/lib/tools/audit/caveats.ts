/** Says what the verdict on a valid history does not cover. */

import { describeEpochs } from '../../node/replica/history/epoch-file.js'
import type { Epochs } from '../../protocol/core/journal/epochs.js'
import { isKeyedMachine, isMachineFile } from '../../protocol/machines/state-machine-versions.js'
import { decodeReconfiguration } from '../../protocol/model/reconfiguration.js'
import type { ValidHistory } from './history-verdict.js'
import type { TransactionList } from './transaction-list.js'

export interface Coverage
  extends Pick<ValidHistory, 'anchored' | 'firstEpoch' | 'epoch' | 'resumedEpochs' | 'transaction'> {
  epochs: Epochs
  /** The latest epoch that has a file. */
  lastFileEpoch: number
  /** The first epoch of this run that ended with a version 1 reconfiguration. */
  unclosedEpoch: number | undefined
  /** Whether an answer has a time that is only a lower bound. */
  hasLowerBound: boolean
  list: Pick<TransactionList, 'omittedKeyless'> | undefined
}

export function listCaveats({
  anchored,
  firstEpoch,
  hasLowerBound,
  epoch,
  resumedEpochs,
  epochs,
  lastFileEpoch,
  unclosedEpoch,
  transaction,
  list,
}: Coverage): string[] {
  const caveats: string[] = []
  if (firstEpoch > 0)
    caveats.push(
      `The audit does not cover ${describeEpochs(0, firstEpoch - 1)}. It takes the state after that from a base, which matches the starting head.`,
    )
  const { machine } = epochs.manifestOf(firstEpoch) ?? epochs.first
  if (firstEpoch > 0 && isMachineFile(machine) && !isKeyedMachine(machine))
    caveats.push(
      'The application computes its own digest, so the base’s state is checked only as far as that digest covers it.',
    )
  if (hasLowerBound)
    caveats.push(
      'The time of a reconfiguration, such as a migration, or of a batch without keys is only a lower bound: it is that of an earlier transaction.',
    )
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
  if (list)
    caveats.push(
      'In the list, the order of transactions that share no key, and the fields index, path, ballot and logDigest, depend on the node that wrote the files. No head covers them.',
    )
  if (list?.omittedKeyless)
    caveats.push(
      `Transactions without keys that the list leaves out because of their time: ${list.omittedKeyless}. Only the signer that proposed such a transaction vouches for that time.`,
    )
  // Nodes ignore a listed transaction that they have pruned, but the verifier runs it on the new code.
  const repaired = epochs.reconfigurations
    .map((one) => decodeReconfiguration(one.transaction))
    .flatMap(({ epoch: next, step }) => (step.type === 'repair' && next > firstEpoch ? next - 1 : []))
  if (repaired.length > 0)
    caveats.push(
      `These epochs end with a repair: ${repaired.join(', ')}. The transactions that a repair lists run on its code, and only the approval of a quorum says that they had no result before.`,
    )
  if (resumedEpochs > 0)
    caveats.push(
      `An earlier run has verified ${describeEpochs(firstEpoch, firstEpoch + resumedEpochs - 1)}. Those files were not read again.`,
    )
  if (lastFileEpoch > epoch)
    caveats.push(`The files go on to epoch ${lastFileEpoch}, but those after the head were not read.`)
  return caveats
}
