/** Defines the messages that only a cluster with fair order sends (protocol/fair-order.md). */
import { id, list, nullable, object, uint } from '../../base/codec.js'
import { reportCodec } from './arrival-report.js'
import { LIMITS } from './protocol-limits.js'
import { epochCodec } from './signed-statement-digests.js'
import { transactionsCodec } from './transaction.js'

/** Identifies one attempt of a root signer to build a batch. The responses repeat it. */
const attempt = { epoch: epochCodec, attempt: uint() }

export const fairOrderMessages = {
  /**
   * Asks for the receiver's arrival report. `after` is the latest batch that the sender has
   * executed. The receiver waits briefly for it, so that the report omits its transactions.
   */
  'report-request': object({ ...attempt, after: nullable(id) }),
  report: object({ ...attempt, report: reportCodec }),
  /** Asks for transactions that the receiver has reported and that the sender lacks. */
  'bodies-request': object({ ...attempt, txIds: list(id, LIMITS.transactionsPerBatch) }),
  bodies: object({ ...attempt, transactions: transactionsCodec }),
  /** Passes on transactions that other signers may not have received from their clients. */
  relay: object({ transactions: transactionsCodec }),
}
