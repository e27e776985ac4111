/**
 * Defines vote sets (protocol/votes.md, *From votes to a value*). A vote set is a multi-signature
 * over votes, with the full arrival views so that any node can count the votes.
 */

import { countBits } from '../../base/bitmap.js'
import type { MultiSignature } from '../../base/bls/multi-signature.js'
import { compareBytes, type Id, toHex } from '../../base/bytes.js'
import { type Decoded, list, object } from '../../base/codec.js'
import { type ArrivalView, viewCodec } from './arrival-view.js'
import { LIMITS } from './protocol-limits.js'
import { bitmapCodec, blsSignatureCodec, type SigningDomain, voteDigest } from './signed-statement-digests.js'
import type { CountedView } from './vote-tally.js'

export const voteEntriesCodec = list(object({ view: viewCodec, signers: bitmapCodec }), LIMITS.signers)

/**
 * Encodes a set of votes with one aggregate signature. Each entry is a distinct vote and the
 * signers that cast it. Entries are sorted by vote digest, and no signer appears in more than one
 * entry.
 */
export const voteSetCodec = object({
  entries: voteEntriesCodec,
  signature: blsSignatureCodec,
})

export type VoteSet = Decoded<typeof voteSetCodec>

/** Converts a vote set to the multi-signature that must be verified for it. */
export function multiSignatureOf(domain: SigningDomain, batchId: Id, votes: VoteSet): MultiSignature {
  return {
    entries: votes.entries.map(({ view, signers }) => ({ message: voteDigest(domain, batchId, view), signers })),
    signature: votes.signature,
  }
}

/** Converts a multi-signature to a vote set. `views` maps each vote digest to its arrival view. */
export function voteSetOf(multiSignature: MultiSignature, views: ReadonlyMap<Id, ArrivalView>): VoteSet {
  const entries = [...multiSignature.entries].sort((a, b) => compareBytes(a.message, b.message))
  return {
    entries: entries.flatMap(({ message, signers }) => {
      const view = views.get(toHex(message))
      return view ? [{ view, signers }] : []
    }),
    signature: multiSignature.signature,
  }
}

/** Returns each arrival view in a vote set with the number of signers that voted with it. */
export function countedViews(votes: VoteSet): CountedView[] {
  return votes.entries.map(({ view, signers }) => ({ view, count: countBits(signers) }))
}
