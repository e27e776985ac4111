/**
 * Defines sums of responses to a coordinator (protocol/recovery.md, *Large clusters*). A sum stands
 * for the equal TIMEOUT, PROMISE or ACCEPT messages of several signers. It contains only signed
 * content, so a signer that passes it on cannot change anything without invalidating it.
 */
import { type Decoded, id, nullable, object, tagged } from '../../base/codec.js'
import { viewCodec } from './arrival-view.js'
import { ballotCodec, bitmapCodec, blsSignatureCodec } from './signed-statement-digests.js'
import { valueCodec } from './vote-tally.js'

/** The only ballot whose messages travel along a tree. Later ballots use direct messages. */
export const TREE_BALLOT = 1

const summed = { signers: bitmapCodec, signature: blsSignatureCodec }

/** Encodes a sum. A summed promise has no blockers, because their justifications are not signed. */
export const responseSumCodec = tagged({
  timeout: object(summed),
  promise: object({
    ...summed,
    view: viewCodec,
    voteSignature: blsSignatureCodec,
    accepted: nullable(object({ ballot: ballotCodec, value: valueCodec })),
  }),
  endorse: object({ ...summed, valueDigest: id }),
  accept: object({ ...summed, valueDigest: id }),
})

/** The equal responses of several signers, with their signatures added up. */
export type ResponseSum = Decoded<typeof responseSumCodec>
