/** Lets the last signer of a small cluster add an expiry to an approved reconfiguration. */
import { present } from '../../../../src/lib/base/errors.js'
import { type Batch, makeBatch, type Transaction } from '../../../../src/lib/protocol/model/transaction.js'
import { FAKE, type SmallCluster } from '../small-cluster.js'

/** Returns that signer's next batch, which nobody has received yet. */
export function withExpiry(cluster: SmallCluster, reconfiguration: Transaction, expiry: number): Batch {
  const { journal } = present(cluster.signers[0], 'a running signer')
  const { clusterId, epoch, n } = journal.manifest
  const initiator = n - 1
  return makeBatch(FAKE.ed25519, clusterId, present(cluster.keys[initiator], 'its keys').link, {
    ...{ epoch, initiator, sequence: journal.nextSequence(initiator), time: 1_700_000_000 },
    transactions: [{ ...reconfiguration, expiry }],
  })
}
