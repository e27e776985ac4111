/** Finds the batch that `inspect tree`, `inspect order` or `inspect sig` shows. */
import { MusigError } from '../../base/errors.js'
import { idPrefix } from '../../base/normalize-user-input.js'
import type { Painted, TextOptions } from '../../base/sanitize-output.js'
import type { NodeRef } from '../../client/client.js'
import type { AskedBatch, SignerFindings } from '../../inspect/batch/diagram-data.js'
import { type BatchInEpoch, signerFindings } from '../../inspect/batch/fetch-diagrams.js'
import { proofsAbout, quotesOf, sentenceLines, verdictOf } from '../../inspect/batch/verdict.js'
import { printLines, requestedBatch } from '../../inspect/drawing/terminal-formatting.js'
import { loadCrypto } from '../../system/crypto/load-crypto.js'
import { type ClusterConnection, type ClusterLocation, withCluster } from '../cluster/open-cluster-client.js'
import { latestTransaction } from '../cluster/submission/find-last-executed-transaction.js'
import { exampleSubmitCommand } from '../cluster/submission/suggest-command-for-first-transaction.js'
import type { ViewSource } from './batch-source.js'
import { ClusterInspector } from './cluster-data-source.js'

/** What the user asked for. Without `id`, it is the latest transaction. */
export interface BatchRequest extends ClusterLocation {
  id: string | undefined
  from: NodeRef | undefined
  /** Prints the proofs about a batch of which the nodes hold too little for a picture. */
  draw(drawing: (options: TextOptions) => Painted): void
}

/** A batch with what every view of it shows. */
export interface OpenBatch {
  connection: ClusterConnection
  source: ViewSource
  batch: BatchInEpoch
  asked: AskedBatch
  signers: SignerFindings
}

/** The id that a view shows if none is given. Throws `BAD_INPUT` if there is no transaction. */
export async function defaultId(connection: ClusterConnection): Promise<string> {
  const id = await latestTransaction(connection)
  if (id !== undefined) return id
  throw new MusigError(
    'BAD_INPUT',
    `no id was given, and the cluster “${connection.folder.name}” lists no executed transaction; submit one with: ${exampleSubmitCommand(connection.folder)}`,
  )
}

/** Runs `work` on a batch. Throws `NOT_FOUND` if the batch is unknown or pruned. */
export function withBatch<T>(
  { id: typed, from, draw, ...location }: BatchRequest,
  work: (open: OpenBatch) => Promise<T>,
): Promise<T> {
  const given = typed === undefined ? undefined : idPrefix(typed, 'batch or transaction')
  return withCluster(location, async (connection) => {
    const id = given ?? (await defaultId(connection))
    const source = await new ClusterInspector(location, connection, loadCrypto()).source(from)
    try {
      const batch = await source.describe(id)
      const { transactions: all } = await source.client.batch(batch.batchId, { from })
      const transactions = { first: all[0]?.txId ?? null, count: all.length }
      const asked = { ...requestedBatch(batch.batchId, id), transactions }
      return await work({ connection, source, batch, asked, signers: signerFindings(source, batch) })
    } catch (error) {
      // Evidence outlives its batches.
      const proofs = proofsAbout(source.faults, id)
      if (proofs)
        draw((options) =>
          printLines(sentenceLines([...verdictOf(proofs), ...quotesOf(proofs)], options.width), options),
        )
      throw error
    }
  })
}
