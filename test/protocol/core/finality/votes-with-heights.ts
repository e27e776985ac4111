/** Steps of an attack in which votes name batches by their heights. */
import type { ArrivalView } from '../../../../src/lib/protocol/model/arrival-view.js'
import type { Certificate } from '../../../../src/lib/protocol/model/certificate.js'
import type { Batch } from '../../../../src/lib/protocol/model/transaction.js'
import { Liars } from '../../model/evidence-samples.js'
import type { Attack } from '../attack.js'
import { FAKE } from '../small-cluster.js'

/** Sends PROPOSE with a reference view, which the signers imitate as far as they can. */
export function propose({ cluster }: Attack, batch: Batch, signers: readonly number[], reference: ArrivalView): void {
  for (const signer of signers) cluster.inject(batch.initiator, signer, { type: 'propose', batch, reference })
}

/** Returns the view that an honest signer has signed for a batch. */
export function voteOf({ cluster }: Attack, signer: number, { id }: Batch): ArrivalView | undefined {
  return cluster.recordsOf(signer, 'vote').find(({ batchId }) => batchId === id)?.view
}

/** Builds a fast certificate in which the Byzantine signers among `signers` vote with `view`. */
export function fastWith(story: Attack, batch: Batch, signers: readonly number[], view: ArrivalView): Certificate {
  const views = signers.map((signer): [number, ArrivalView] => {
    const signed = story.honest.includes(signer) ? voteOf(story, signer, batch) : view
    if (!signed) throw new Error(`signer ${signer} has not voted`)
    return [signer, signed]
  })
  return { type: 'fast', epoch: 0, batchId: batch.id, votes: new Liars(FAKE, story.cluster).votes(batch.id, views) }
}

/** Whether all honest signers execute a new batch on the key `k`. */
export function executesOnKey({ cluster, honest }: Attack): boolean {
  const { id } = cluster.propose(1, ['k'])
  return cluster.runUntil(() => honest.every((signer) => cluster.signers[signer]?.journal.isExecuted(id)))
}
