/** Lets the last signer of a small cluster propose an approved reconfiguration with an expiry. */
import { present } from '../../../src/lib/base/errors.js'
import { type Batch, makeBatch, type Transaction } from '../../../src/lib/core/model/transaction.js'
import { FAKE, type SmallCluster } from '../small-cluster.js'

/** Each of `holders` supplies the batch to every other signer. */
export function supplyWithExpiry(
  cluster: SmallCluster,
  reconfiguration: Transaction,
  expiry: number,
  holders: readonly number[],
): Batch {
  const { journal } = present(cluster.signers[0], 'a running signer')
  const { clusterId, epoch, n } = journal.manifest
  const initiator = n - 1
  const batch = makeBatch(FAKE.ed25519, clusterId, present(cluster.keys[initiator], 'its keys').link, {
    ...{ epoch, initiator, sequence: journal.nextSequence(initiator), time: 1_700_000_000 },
    transactions: [{ ...reconfiguration, expiry }],
  })
  for (const from of holders)
    for (let to = 0; to < n; to++) if (to !== from) cluster.inject(from, to, { type: 'have', batch, certificate: null })
  return batch
}
