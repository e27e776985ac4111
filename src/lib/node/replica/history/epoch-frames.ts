/** Reads a closed epoch from the journal, as the messages that a peer needs to execute it. */
import { toCbor } from '../../../base/codec.js'
import { MusigError, present } from '../../../base/errors.js'
import type { KnownBatch } from '../../../protocol/core/journal/batch-state.js'
import { isFence } from '../../../protocol/model/dependency-keys.js'
import { encodeMessage, messageCodec } from '../../../protocol/model/message.js'
import { transactionCodec } from '../../../protocol/model/transaction.js'
import { type HistorySource, isClosed, startOf } from './closed-epochs.js'

/**
 * Yields the frames after the header. Throws `BUSY` if the node rolls back in between. The batches
 * have the order of the journal. The order of their confirmation can split a dependency cycle, and a
 * verifier holds only a limited number of certificates while it waits for the rest of that cycle.
 */
export function* framesOfEpoch(source: HistorySource, epoch: number): Generator<Uint8Array> {
  const { journal } = source
  const codec = messageCodec(journal.manifest.clusterId)
  const end = startOf(journal, epoch + 1)
  const batchAt = (position: number): KnownBatch => {
    const known =
      source.journal === journal && isClosed(source, epoch) && journal.get(journal.logs.idAt(position) ?? '')
    if (known && known.batch.epoch === epoch) return known
    throw new MusigError('BUSY', `this node is checking or rebuilding its log of epoch ${epoch}`)
  }
  const encodeHave = ({ batch, committed }: KnownBatch): Uint8Array =>
    encodeMessage(codec, { type: 'have', batch, certificate: present(committed, 'a certificate').certificate })

  yield toCbor(transactionCodec, present(batchAt(end - 1).batch.transactions[0], 'the reconfiguration'))
  for (let position = startOf(journal, epoch); position < end - 1; position++) yield encodeHave(batchAt(position))
  const last = batchAt(end - 1)
  if (isFence(last.batch.keys)) {
    const closed = encodeMessage(codec, { type: 'closed', closing: present(last.closing, 'the closing certificate') })
    return yield* [encodeHave(last), closed]
  }
  // A version 1 reconfiguration can be in a cycle with batches that it leaves unexecuted. A peer
  // cannot order the cycle without them.
  for (const known of journal.abandonedBatches())
    if (known.batch.epoch === epoch && known.committed) yield encodeHave(known)
  yield encodeHave(last)
}
