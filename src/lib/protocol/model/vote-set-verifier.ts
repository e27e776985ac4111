/**
 * Verifies each vote set only once. A signer examines the votes in an ORDER message before it sends
 * a NOTICE, before it accepts, and again after each wait. A verification costs one pairing for each
 * distinct vote, which is most of the cost of a conflict.
 */

import type { Crypto } from '../../base/bls/backend.js'
import type { Id } from '../../base/bytes.js'
import { validateVoteSet } from './certificate.js'
import type { Manifest } from './manifest.js'
import type { VoteSet } from './vote-set.js'

export class VoteSetVerifier {
  /** For each valid vote set that is still in memory, the epoch and batch for which it is valid. */
  readonly #valid = new WeakMap<VoteSet, { epoch: number; batchId: Id }>()

  constructor(private readonly ctx: { readonly crypto: Crypto; readonly manifest: Manifest }) {}

  /** Returns the reason if the signatures of the votes are invalid, otherwise undefined. */
  validate(batchId: Id, votes: VoteSet): string | undefined {
    const { crypto, manifest } = this.ctx
    const known = this.#valid.get(votes)
    if (known?.epoch === manifest.epoch && known.batchId === batchId) return undefined
    const problem = validateVoteSet(crypto, manifest, batchId, votes)
    if (problem === undefined) this.#valid.set(votes, { epoch: manifest.epoch, batchId })
    return problem
  }
}
