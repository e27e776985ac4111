/**
 * Defines what signers gossip to detect contradictions (protocol/evidence.md): digests of the
 * statements they observed, and the signed statements themselves. This file is responsible for the
 * encoding and for signature verification. `gossip.ts` decides when to send them and to whom.
 */

import type { Crypto } from '../../base/bls/backend.js'
import { type Decoded, id, list, nullable, object, tagged } from '../../base/codec.js'
import { viewCodec } from './arrival-view.js'
import { acceptsCodec, areSignedDigests, orderDigestsCodec, validateAccepts, validateVoteSet } from './certificate.js'
import { promisesCodec } from './evidence.js'
import { validateEndorsements } from './lock.js'
import type { Manifest } from './manifest.js'
import { validatePromiseSignatures } from './promise-validation.js'
import { LIMITS } from './protocol-limits.js'
import { ballotCodec, bitmapCodec } from './signed-statement-digests.js'
import { voteSetCodec } from './vote-set.js'

/**
 * Summarizes the signed statements that a signer has seen for one batch. The summary
 * holds each statement's digest and who signed it, but not the signatures.
 */
export const statementDigestsCodec = object({
  batchId: id,
  said: list(
    tagged({
      /**
       * A vote. The vote's content (`view`) is included in full unless all signers have already
       * seen it. Receivers need the content to detect a signer whose votes on different batches
       * contradict each other.
       */
      vote: object({ digest: id, view: nullable(viewCodec), signers: bitmapCodec }),
      endorse: object({ ballot: ballotCodec, valueDigest: id, signers: bitmapCodec }),
      accept: object({ ballot: ballotCodec, valueDigest: id, signers: bitmapCodec }),
      promise: object({
        ballot: ballotCodec,
        accepted: nullable(object({ ballot: ballotCodec, valueDigest: id })),
        signers: bitmapCodec,
      }),
      /** The ORDER message (accept request) sent by this ballot's coordinator. */
      order: object({ ballot: ballotCodec, valueDigest: id }),
    }),
    LIMITS.heardStatements,
  ),
})

/** Statements about one batch, together with their signatures. */
export const signedStatementCodec = tagged({
  votes: object({ batchId: id, votes: voteSetCodec }),
  endorsements: object({ batchId: id, ballot: ballotCodec, endorsements: acceptsCodec }),
  accepts: object({ batchId: id, ballot: ballotCodec, accepts: acceptsCodec }),
  promises: object({ batchId: id, promises: promisesCodec }),
  order: object({ batchId: id, ballot: ballotCodec, order: orderDigestsCodec }),
})

export type StatementDigests = Decoded<typeof statementDigestsCodec>
export type StatementDigest = StatementDigests['said'][number]
export type SignedStatement = Decoded<typeof signedStatementCodec>

/**
 * Whether a statement's signatures are valid. If the statement is an ORDER message, it must be
 * signed by `signer`. All other statements list their own signers.
 */
export function isValidSignedStatement(
  crypto: Crypto,
  manifest: Manifest,
  part: SignedStatement,
  signer: number,
): boolean {
  const { batchId } = part
  switch (part.type) {
    case 'votes':
      return validateVoteSet(crypto, manifest, batchId, part.votes) === undefined
    case 'endorsements':
      return validateEndorsements(crypto, manifest, batchId, part.ballot, part.endorsements) === undefined
    case 'accepts':
      return validateAccepts(crypto, manifest, batchId, part.ballot, part.accepts) === undefined
    case 'promises':
      return validatePromiseSignatures(crypto, manifest, batchId, part.promises) === undefined
    case 'order':
      return areSignedDigests(crypto, manifest, signer, batchId, part.ballot, part.order)
  }
}
