/**
 * Splits multi-signatures into the individual statements that they cover, without verifying any
 * signature. `find-contradictory-statements.ts` decides which statements contradict each other.
 */
import { bitmapOf } from '../../../base/bitmap.js'
import { type Id, toHex } from '../../../base/bytes.js'
import type { ArrivalView } from '../../model/arrival-view.js'
import { areDisjointBitmaps } from '../../model/evidence.js'
import type { SignedStatement } from '../../model/evidence-gossip-messages.js'
import { type PromiseStatement, promiseDigest, voteDigest } from '../../model/signed-statement-digests.js'
import type { SignerContext } from '../shared-signer-state.js'

/**
 * A statement that one or more signers made about a batch. Equal statements have the same `name`.
 */
export type Statement = { name: string; signers: Uint8Array } & (
  | { type: 'vote'; digest: Id; view: ArrivalView }
  | { type: 'endorse' | 'accept' | 'order'; ballot: number; valueDigest: Id }
  | { type: 'promise'; ballot: number; accepted: PromiseStatement['accepted'] }
)

export function orderName(ballot: number, valueDigest: Id): string {
  return `order ${ballot} ${valueDigest}`
}

/**
 * Yields the individual statements that a signature or multi-signature covers. Yields nothing if
 * the signer bitmaps are malformed. Also yields nothing for an ORDER message whose batch has not
 * arrived, because the batch is needed to determine which coordinator signed the message.
 */
export function* statementsIn(ctx: SignerContext, part: SignedStatement): Generator<Statement> {
  const { manifest, journal } = ctx
  const { batchId } = part
  switch (part.type) {
    case 'votes':
      if (!areDisjointBitmaps(manifest, part.votes.entries)) return
      for (const { view, signers } of part.votes.entries) {
        const digest = toHex(voteDigest(manifest, batchId, view))
        yield { type: 'vote', name: `vote ${digest}`, signers, digest, view }
      }
      return
    case 'endorsements': {
      const { ballot, endorsements } = part
      const { valueDigest, signers } = endorsements
      if (manifest.hasLockRound && areDisjointBitmaps(manifest, [endorsements]))
        yield { type: 'endorse', name: `endorse ${ballot} ${valueDigest}`, signers, ballot, valueDigest }
      return
    }
    case 'accepts': {
      const { ballot, accepts } = part
      const { valueDigest, signers } = accepts
      if (areDisjointBitmaps(manifest, [accepts]))
        yield { type: 'accept', name: `accept ${ballot} ${valueDigest}`, signers, ballot, valueDigest }
      return
    }
    case 'promises': {
      const { ballot, statements } = part.promises
      if (!areDisjointBitmaps(manifest, statements)) return
      for (const statement of statements) {
        const { signers, accepted } = statement
        const name = `promise ${toHex(promiseDigest(manifest, batchId, ballot, statement))}`
        yield { type: 'promise', name, signers, ballot, accepted }
      }
      return
    }
    case 'order': {
      const { ballot, order } = part
      const { valueDigest } = order
      const batch = journal.summaryOf(batchId)
      // The root signer of an earlier epoch's batch may have an index that this epoch lacks.
      if (!batch || batch.initiator >= manifest.n) return
      const signers = bitmapOf(manifest.n, [ctx.coordinatorOf(batch, ballot)])
      yield { type: 'order', name: orderName(ballot, valueDigest), signers, ballot, valueDigest }
    }
  }
}
