/**
 * Aggregates the promises of a ballot into the proof that the coordinator attaches to its ORDER
 * message (protocol/recovery.md, *Recovery*).
 */
import { type Id, toHex } from '../../base/bytes.js'
import type { Crypto } from '../../bls/backend.js'
import { mergeMultiSignatures } from '../../bls/multi-signature.js'
import type { ArrivalView } from '../model/arrival-view.js'
import { type Justification, justifiedBatchId, type PromiseSet, stripJustification } from '../model/certificate.js'
import type { Manifest } from '../model/manifest.js'
import type { SignedPromise } from '../model/message.js'
import { type PromiseStatement, promiseDigest, voteDigest } from '../model/signed-statement-digests.js'
import { voteSetOf } from '../model/vote-set.js'
import { distinctShares, type Share } from './share-verifier.js'

/**
 * Aggregates promises into a promise set, in which identical statements share one entry.
 * Returns undefined if a signature is malformed.
 */
export function promiseSetOf(
  { manifest, crypto }: { manifest: Manifest; crypto: Crypto },
  batchId: Id,
  ballot: number,
  promises: ReadonlyMap<number, SignedPromise & Share>,
  certificate: PromiseSet['certificate'],
): PromiseSet | undefined {
  const views = new Map<Id, ArrivalView>()
  const values = new Map<Id, SignedPromise['value']>()
  const justifications = new Map<Id, Justification>()
  const statements = new Map<Id, PromiseStatement>()
  const votes = []
  const shares = []
  for (const [promise, signers] of distinctShares(manifest.n, promises)) {
    const message = promiseDigest(manifest, batchId, ballot, promise)
    views.set(promise.voteDigest, promise.view)
    if (promise.accepted) values.set(promise.accepted.valueDigest, promise.value)
    for (const justification of promise.backings) {
      // For each conflicting batch that must be ordered first, keep one proof (justification).
      // Prefer a certificate, because every signer accepts it. Otherwise keep any ORDER message for
      // that batch. Remove the proofs nested inside that message, because the nesting depth of
      // messages is limited.
      if (justification.type === 'certificate' || !justifications.has(justifiedBatchId(justification)))
        justifications.set(justifiedBatchId(justification), stripJustification(justification))
    }
    statements.set(toHex(message), {
      voteDigest: promise.voteDigest,
      accepted: promise.accepted,
      blockers: promise.blockers,
    })
    const vote = voteDigest(manifest, batchId, promise.view)
    votes.push({ entries: [{ message: vote, signers }], signature: promise.voteSignature })
    shares.push({ entries: [{ message, signers }], signature: promise.signature })
  }
  const voteSignature = mergeMultiSignatures(crypto.bls, votes)
  const merged = mergeMultiSignatures(crypto.bls, shares)
  if (!voteSignature || !merged) return undefined
  return {
    votes: voteSetOf(voteSignature, views),
    statements: merged.entries.flatMap(({ message, signers }) => {
      const statement = statements.get(toHex(message))
      return statement ? [{ ...statement, signers }] : []
    }),
    signature: merged.signature,
    values: [...values.values()].filter((value) => value !== null),
    backings: [...justifications.values()],
    certificate,
  }
}
