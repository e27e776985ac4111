/**
 * What signers tell one another to find contradictions (protocol/evidence.md): digests of the
 * statements that they heard, and the signed statements themselves. Owns the shapes, and
 * whether the signatures hold; `gossip.ts` decides when they are sent, and to whom.
 */
import { type Decoded, id, list, nullable, object, tagged } from '../../base/codec.js'
import type { Crypto } from '../../bls/backend.js'
import { acceptsCodec, acceptsFault, areSignedDigests, orderDigestsCodec, voteSetFault } from './certificate.js'
import { promisesCodec } from './evidence.js'
import { LIMITS } from './limits.js'
import type { Manifest } from './manifest.js'
import { promisesFault } from './promises.js'
import { ballotCodec, bitmapCodec } from './statement.js'
import { viewCodec } from './view.js'
import { voteSetCodec } from './vote-set.js'

/** Statements about one batch without their signatures, and the signers of each. */
export const heardCodec = object({
  batchId: id,
  said: list(
    tagged({
      /**
       * `view`: in full where not everyone was shown it, for it may contradict votes for other
       * batches.
       */
      vote: object({ digest: id, view: nullable(viewCodec), signers: bitmapCodec }),
      accept: object({ ballot: ballotCodec, valueDigest: id, signers: bitmapCodec }),
      promise: object({
        ballot: ballotCodec,
        accepted: nullable(object({ ballot: ballotCodec, valueDigest: id })),
        signers: bitmapCodec,
      }),
      /** The order of this ballot's coordinator. */
      order: object({ ballot: ballotCodec, valueDigest: id }),
    }),
    LIMITS.heardStatements,
  ),
})

/** Statements about one batch with the signatures under them. */
export const signedPartCodec = tagged({
  votes: object({ batchId: id, votes: voteSetCodec }),
  accepts: object({ batchId: id, ballot: ballotCodec, accepts: acceptsCodec }),
  promises: object({ batchId: id, promises: promisesCodec }),
  order: object({ batchId: id, ballot: ballotCodec, order: orderDigestsCodec }),
})

export type Heard = Decoded<typeof heardCodec>
export type HeardStatement = Heard['said'][number]
export type SignedPart = Decoded<typeof signedPartCodec>

/** Whether the signatures of a part hold. `signer`: who must have signed it, if it is an order. */
export function isSoundPart(crypto: Crypto, manifest: Manifest, part: SignedPart, signer: number): boolean {
  const { batchId } = part
  switch (part.type) {
    case 'votes':
      return voteSetFault(crypto, manifest, batchId, part.votes) === undefined
    case 'accepts':
      return acceptsFault(crypto, manifest, batchId, part.ballot, part.accepts) === undefined
    case 'promises':
      return promisesFault(crypto, manifest, batchId, part.promises) === undefined
    case 'order':
      return areSignedDigests(crypto, manifest, signer, batchId, part.ballot, part.order)
  }
}
